"""Reads, writes and locks the folder or S3 bucket that holds the backups."""
