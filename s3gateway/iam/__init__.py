"""Implements the query protocol of IAM and STS. `dataplane.ports.Accounts` performs the operations."""
