"""Database queries for repair, re-encoding, backup and replication."""
