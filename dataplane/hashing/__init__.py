"""Computes the MD5 and SHA-256 digests of concurrent uploads together."""
