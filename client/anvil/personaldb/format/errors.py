"""The error for files, schemas and changes that cannot be shared."""

from __future__ import annotations


class NotShareable(ValueError):
    """A file, schema or change cannot be synced. The message names it and explains what to do."""
