"""Connection pooling, batching and statement execution for the regional database."""
