"""Records on the store itself when it was last swept for orphan shard files, with blocking I/O.

This detects a database rollback, because a database that has no record of that sweep must be an outdated copy.
"""

from __future__ import annotations

import json
import os
from pathlib import Path

from dataplane.shards.store.durable_directory import sync_directory

MARK_FILE = "swept.json"


def read_mark(store: Path) -> float | None:
    """Return the time of the last sweep in Unix seconds, or None if there is no valid mark. Raises OSError."""
    try:
        document = json.loads((store / MARK_FILE).read_bytes())
        return float(document["ended"])
    except FileNotFoundError:
        return None
    except (ValueError, KeyError, TypeError, RecursionError):
        return None


def advance_mark(store: Path, ended: float) -> None:
    """Durably record a sweep's end time, unless the existing mark is at least as recent. Raises OSError."""
    known = read_mark(store)
    if known is not None and known >= ended:
        return
    temporary = store / f"{MARK_FILE}.new"
    with open(temporary, "wb") as file:
        file.write(json.dumps({"ended": ended}).encode() + b"\n")
        file.flush()
        os.fsync(file.fileno())
    os.rename(temporary, store / MARK_FILE)
    sync_directory(store)
