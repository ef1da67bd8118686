"""Writes, updates and deletes the rows of object versions."""
