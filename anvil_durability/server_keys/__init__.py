"""Keeps server keys below their usage limit, and rewraps stored keys and secrets after a key is replaced."""
