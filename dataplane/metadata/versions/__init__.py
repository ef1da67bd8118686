"""Writes, looks up, updates and deletes the rows of object versions."""
