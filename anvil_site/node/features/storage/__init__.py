"""Connects backups and the jobs that maintain stored data to the node's stores."""
