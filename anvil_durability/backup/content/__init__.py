"""Copies the blobs of a backup, and checks the files that hold them."""
