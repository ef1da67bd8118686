"""The node's health checks, its AuthZEN endpoint, and the middleware around the console."""
