"""The queries of buckets with a standby."""
