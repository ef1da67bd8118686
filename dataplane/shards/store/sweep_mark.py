"""Records on the store itself how far the removal of files has advanced, with blocking I/O.

This detects a database rollback, because a database that has no record of that progress must be an outdated copy.
"""

from __future__ import annotations

import json
import os
from pathlib import Path

from dataplane.shards.store.durable_directory import sync_name

MARK_FILE = "swept.json"
"""The end of the last sweep for orphan shard files."""
REMOVAL_MARK_FILE = "removed.json"
"""The latest release of a blob whose shards the node has removed."""


def read_mark(store: Path, name: str = MARK_FILE) -> float | None:
    """Return the time of a mark in Unix seconds, or None if there is no valid mark. Raises OSError."""
    try:
        document = json.loads((store / name).read_bytes())
        return float(document["ended"])
    except FileNotFoundError:
        return None
    except ValueError, KeyError, TypeError, RecursionError:
        return None


def advance_mark(store: Path, ended: float, name: str = MARK_FILE) -> None:
    """Durably record a time, unless the existing mark is at least as recent. Raises OSError."""
    known = read_mark(store, name)
    if known is None or known < ended:
        write_mark(store, ended, name)


def write_mark(store: Path, ended: float, name: str = MARK_FILE) -> None:
    """Durably record a time. Raises OSError."""
    temporary = store / f"{name}.new"
    with open(temporary, "wb") as file:
        file.write(json.dumps({"ended": ended}).encode() + b"\n")
        file.flush()
        os.fsync(file.fileno())
    os.rename(temporary, store / name)
    sync_name(store / name)
