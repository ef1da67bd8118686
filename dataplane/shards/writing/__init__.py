"""Chooses the stores for a new blob, and writes its shards to a quorum of them."""
