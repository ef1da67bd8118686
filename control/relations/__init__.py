"""Stores, reads and checks relationships in the global database. `dataplane/authz` evaluates permissions."""
