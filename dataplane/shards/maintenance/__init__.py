"""Verifies, rebuilds, re-encodes and copies the shards of existing blobs, without decrypting them."""
