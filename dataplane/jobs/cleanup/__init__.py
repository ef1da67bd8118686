"""Jobs that remove objects, uploads, buckets and temporary files that are no longer needed."""
