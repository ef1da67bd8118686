"""Maps requests to S3 operations."""
