"""Tracks which nodes belong to the cluster and which of them are alive, independently of storage."""
