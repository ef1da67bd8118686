"""The `anvil recover` command, which rebuilds empty databases from a metadata snapshot and the stored shards."""
