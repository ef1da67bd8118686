"""The wire protocol of MinIO's admin API. Its operations are in `control/iam/minio/`."""
