"""Reads the directories of a stopped MinIO, without changing them.

`source.py` presents a volume to the import. docs/decisions/moving-in-and-out.md gives the reasons.
"""
