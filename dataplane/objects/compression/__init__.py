"""Compresses bodies above the blob layer. docs/decisions/compression.md gives the reasons."""
