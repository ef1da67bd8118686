"""`anvil recover`: rebuilds empty databases from a metadata snapshot and the shards that are in the stores."""
