"""Reads a blob from any k of its shards."""
