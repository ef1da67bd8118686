"""Stores, reads and checks relationships in the global database. `dataplane/relations` evaluates permissions."""
