"""Implements the S3 protocol as a plain ASGI application on top of the storage engine, independently of Django."""
