"""Stores, reads and checks relationships in the global database. `dataplane/relations` evaluates permissions.

As in SpiceDB, a relationship is a tuple of an object, a relation and a subject, from which permissions are derived.
"""
