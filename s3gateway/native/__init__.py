"""Applies the S3 gateway's authorization, ownership and encryption rules to calls of the native API."""
