"""Index-based listings of keys, versions and multipart uploads."""
