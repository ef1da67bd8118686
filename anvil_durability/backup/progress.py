"""Progress counters for creating, verifying or restoring a backup."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(slots=True)
class BackupProgress:
    rows: int = 0
    blobs: int = 0
    bytes: int = 0
