"""Runs background reads and writes on behalf of a principal, with the same checks as S3 requests."""
