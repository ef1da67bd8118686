"""Provides a token that changes with every commit in either database. See `dataplane.tasks.changes`."""

from __future__ import annotations

from django.db import connections

from anvil_durability.databases.db_router import GLOBAL_ALIAS
from anvil_durability.databases.in_thread import in_thread
from anvil_durability.databases.wal_activity import WalActivity
from dataplane.metadata.database.pool import MetadataPool
from dataplane.tasks.changes import SNAPSHOT

_SHARED_LOOKS = 30
"""The number of looks after which it is checked again that one server has both databases. A pooler could move one."""


class DatabaseChangeToken:
    def __init__(self, regional: MetadataPool, embedded_log: WalActivity | None) -> None:
        """Set up change detection for both databases.

        `embedded_log` monitors the WAL of the embedded server, which hosts both. If it is given, the server is queried
        only after it has written to its WAL.
        """
        self._regional = regional
        self._log = embedded_log
        self._shared_looks = 0
        self._token = ""

    async def look(self) -> str:
        if self._token and self._log is not None and self._log.is_untouched():
            return self._token
        self._token = ""
        [(snapshot,)] = await self._regional.read(SNAPSHOT.encode(), {})
        other = snapshot  # One snapshot covers all databases on a server.
        if self._shared_looks:
            self._shared_looks -= 1
        elif self._log is None and (other := await in_thread(_global_snapshot)) == snapshot:
            self._shared_looks = _SHARED_LOOKS  # Snapshots include the server's start time, so the server is the same.
        self._token = f"{snapshot} {other}"
        return self._token


def _global_snapshot() -> str:
    with connections[GLOBAL_ALIAS].cursor() as cursor:
        cursor.execute(SNAPSHOT)
        [snapshot] = cursor.fetchone()
        return str(snapshot)
