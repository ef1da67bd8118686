"""The directory of one store: its identity, its health and its shard files, with blocking I/O."""
