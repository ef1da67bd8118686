"""Restores a single bucket from a backup into an existing deployment."""
