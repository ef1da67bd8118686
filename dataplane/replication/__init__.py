"""Bucket replication: its rules, its database state, and the jobs that copy versions."""
