"""Admission control, which limits concurrent requests, each tenant's share of them, and their memory."""
