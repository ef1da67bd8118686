"""Access to bucket state in the regional database."""
