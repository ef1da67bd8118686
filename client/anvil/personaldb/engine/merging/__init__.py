"""Merges the row changes of other devices with the local ones, and resolves conflicts."""
