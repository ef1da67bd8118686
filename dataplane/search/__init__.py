"""Searches buckets, and returns pages of the matching objects that the caller may read."""
