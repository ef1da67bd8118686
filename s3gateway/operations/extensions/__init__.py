"""The operations that Anvil adds to the S3 API."""
