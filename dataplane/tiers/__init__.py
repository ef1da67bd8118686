"""Stores the content of blobs in other S3 stores. docs/decisions/tiers.md gives the reasons for the design."""
