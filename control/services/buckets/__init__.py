"""Services that create and delete buckets in the global and regional databases and manage their configuration."""
