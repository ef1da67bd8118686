"""The transport that carries shard operations to local and remote stores."""
