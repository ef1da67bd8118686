"""Authorizes requests against policies, their conditions, and ACLs."""
