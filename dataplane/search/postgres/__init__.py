"""Stores and searches the text indexes of buckets in the metadata database."""
