"""Forwards requests for buckets in other regions."""
