"""Implements S3 Select, which runs SQL over one object.

The gateway uses `queries` to run each query in its own process.
"""
