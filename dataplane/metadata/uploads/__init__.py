"""Database access for multipart uploads."""
