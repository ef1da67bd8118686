"""A node's processes: the supervisor, the workers that serve requests, and the steward that runs background jobs."""
