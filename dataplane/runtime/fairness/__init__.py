"""Lets tenants and their apps take turns for the resources of a worker. See docs/design/decisions.md."""
