"""The authenticated protocol that carries shard operations between nodes."""
