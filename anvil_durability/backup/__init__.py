"""Implements `anvil backup`, which saves a snapshot of both databases and their blobs to a folder or an S3 bucket.

The format is described in docs/reference/formats.md.
"""
