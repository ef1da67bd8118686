"""Connects bucket replication to destinations in this cluster and on external S3 endpoints."""
