"""Enforces bucket and tenant quotas and collects live request traces."""
