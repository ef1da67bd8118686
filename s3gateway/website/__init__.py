"""Serves buckets as static websites, with index documents, error documents and redirects."""
