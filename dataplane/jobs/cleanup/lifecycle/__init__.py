"""Applies lifecycle rules. A periodic pass queues the buckets in which something may be due, and tasks scan them."""
