"""Serves MinIO's monitoring interfaces: its Prometheus metrics, traces, logs and healing status."""
