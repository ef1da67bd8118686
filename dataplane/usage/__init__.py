"""Enforces bucket and tenant quotas."""
