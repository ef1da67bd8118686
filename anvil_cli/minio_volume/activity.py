"""Detects that MinIO has used a volume. Every start of `anvil server` imports this, so it loads no parser."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Final

SYSTEM_DIRECTORY: Final = ".minio.sys"
REMOVAL_FILE: Final = "anvil-removal.json"
"""The file in that directory which shows that a removal has begun. It names the files that are being deleted."""


def last_activity(paths: Sequence[Path]) -> int:
    """Return a time in nanoseconds that advances whenever MinIO starts or writes an object."""
    times = [0]
    for path in paths:
        try:
            times.append((path / SYSTEM_DIRECTORY / "tmp").stat().st_mtime_ns)
        except OSError:
            continue
    return max(times)
