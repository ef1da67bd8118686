"""Finds the primary store: the one that holds the node's identity, its secrets and the embedded database."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from anvil_site.layout import Layout


def find_layout(paths: Sequence[Path]) -> Layout:
    """Return the layout of the primary store among the storage paths."""
    return Layout(paths[0])
