"""Implements `anvil import s3`, which copies buckets from another S3 store and can be repeated until the cut-over.

`buckets.py` is the entry point. docs/reference/minio-import.md describes the guarantees of an import.
"""
