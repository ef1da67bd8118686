"""Relationship-based authorization: evaluates permissions from a SpiceDB schema and relationships between objects.

The package performs no I/O. Callers supply the relationships and the time.
"""

from __future__ import annotations

from typing import Final

ELLIPSIS: Final = "..."
"""The relation of a subject that is a single object rather than a set.

It is defined here to be cheap to import, because every command loads the models.
"""
