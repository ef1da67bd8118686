"""Measures a node's copy of the database, and limits the WAL that it keeps for absent standbys."""

from __future__ import annotations

import contextlib
import os
import re
import time
from concurrent.futures import Future
from pathlib import Path

import psycopg

from anvil_durability.cluster.database.gate import LocalSession
from anvil_durability.drive_calls import free_bytes
from anvil_durability.durable_files import write_private
from dataplane.runtime.daemon_thread import start_in_daemon

_UNITS = {"B": 1, "kB": 1 << 10, "": 1 << 20, "MB": 1 << 20, "GB": 1 << 30, "TB": 1 << 40}
_STORED_LIMIT = re.compile(rb"^max_slot_wal_keep_size\b.*\n", re.MULTILINE)
_DROP_SECONDS = 5.0
_DROP_LOST_SLOTS = b"""
    SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE wal_status = 'lost' AND NOT active
    """


def directory_bytes(directory: Path) -> int:
    """Return the size of the files below a directory, which may be absent or changing. Raises OSError."""
    total = 0
    for parent, _, names in os.walk(directory):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                total += os.lstat(f"{parent}/{name}").st_size
    return total


def room_for_wal(data: Path, min_free_bytes: int) -> int:
    """Return the size to which the WAL could grow before the drive counts as full. Raises OSError."""
    return free_bytes(data.parent) + directory_bytes(data / "pg_wal") - min_free_bytes


def retained_wal(max_wal_size: str, database_bytes: int, room_bytes: int) -> str:
    """Return `max_slot_wal_keep_size`, which is never below `max_wal_size`.

    A larger database takes longer to copy, so more WAL arrives meanwhile. A power of two rarely needs a reload.
    """
    limit_bytes = 1 << max(min(2 * database_bytes, room_bytes // 2), 1).bit_length() - 1
    least = re.fullmatch(r"(\d+(?:\.\d+)?)([kMGT]?B|)", max_wal_size)
    return f"{limit_bytes >> 20}MB" if least and limit_bytes > float(least[1]) * _UNITS[least[2]] else max_wal_size


def remove_stored_limit(data: Path) -> bool:
    """Remove the limit that a standalone database has stored for its mirrors, because it overrides Patroni's.

    Return whether there was one. Raises OSError.
    """
    path = data / "postgresql.auto.conf"
    content, count = _STORED_LIMIT.subn(b"", path.read_bytes() if path.exists() else b"")
    if count:
        write_private(path, content, inherit_owner=True)
    return bool(count)


class LostSlots:
    """Drops the slots that have exceeded the limit, because no standby can use them. Patroni creates them again.

    Every node does this, since a new primary cannot begin to serve while its only standby has a lost slot.
    """

    def __init__(self, sockets: Path) -> None:
        self._session = LocalSession(sockets)
        self._call: Future[None] | None = None
        self._drop_at = 0.0

    def drop_if_due(self) -> None:
        if time.monotonic() >= self._drop_at and (self._call is None or self._call.done()):
            self._drop_at = time.monotonic() + _DROP_SECONDS
            self._call = start_in_daemon("lost-slots", self._drop)

    def _drop(self) -> None:
        with contextlib.suppress(psycopg.Error):  # The server may be stopped.
            self._session.query(_DROP_LOST_SLOTS)
