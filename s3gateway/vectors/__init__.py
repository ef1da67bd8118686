"""Implements the JSON protocol of S3 Vectors on top of `dataplane.search.vectors`."""
