"""`anvil import s3`: copies buckets from another store through the S3 API, and can be repeated until the cut-over.

`buckets.py` is the entry point. docs/start/from-minio.md states what an import promises.
"""
