"""Moves small objects into packs, and returns the space of deleted ones."""
