"""Implements `anvil import minio`, which adds identities, quotas and a final report to the import of buckets.

`migration.py` is the entry point. docs/reference/minio-import.md describes the guarantees.
"""
