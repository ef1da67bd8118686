"""Parses and evaluates bucket and identity policies written in the IAM policy language."""
