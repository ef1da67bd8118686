"""Database access for the task queue and for leases."""
