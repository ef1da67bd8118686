"""Stores and searches text indexes in OpenSearch."""
