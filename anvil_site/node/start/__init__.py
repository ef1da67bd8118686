"""Provisions a node's databases, secrets and credentials at startup, and prints its banner."""
