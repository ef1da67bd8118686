"""Background scans of whole stores that find corrupt shards, orphan files and missing shards."""
