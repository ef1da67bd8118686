"""Enforces bucket and tenant quotas, and counts requests for usage reports."""
