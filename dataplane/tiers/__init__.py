"""Stores the content of blobs in other S3 stores. docs/design/decisions.md gives the reasons for the design."""
