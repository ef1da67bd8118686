"""Configures, connects to and migrates the databases, and runs the embedded PostgreSQL server."""
