"""Compresses bodies above the blob layer. docs/design/decisions.md gives the reasons."""
