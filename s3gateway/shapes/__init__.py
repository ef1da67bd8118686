"""Parses S3 request documents and serializes response documents, with one module per group of operations."""
