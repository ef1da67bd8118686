"""Opens a node's stores, secrets and embedded database from its options, for the supervisor and for commands."""
