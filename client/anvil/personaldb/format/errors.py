"""The error for files, schemas and changes that cannot be shared."""

from __future__ import annotations


class NotShareable(ValueError):
    """Something that cannot be synced. The message names it and says what to do."""
