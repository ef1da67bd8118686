"""Extracts the searchable text from the bytes of a file."""
