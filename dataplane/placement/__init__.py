"""Chooses the stores that hold the shards of a blob."""
