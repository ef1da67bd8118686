"""Streams the changes of a bucket as they happen, starting at a position that the client supplies."""
