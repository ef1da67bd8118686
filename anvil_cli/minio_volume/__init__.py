"""Reads the directories of a stopped MinIO, without changing them.

`source.py` presents a volume to the import. docs/design/decisions.md gives the reasons.
"""
