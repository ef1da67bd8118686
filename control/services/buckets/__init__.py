"""Services that create and delete buckets across both databases and manage their configuration documents."""
