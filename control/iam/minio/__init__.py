"""The operations of MinIO's admin API, which act on the IAM entities of the caller's tenant."""
