"""Checks the running database for corruption, on a schedule and after any checksum failure."""

from __future__ import annotations

import logging
import time
from concurrent.futures import Future

import psycopg

from anvil_durability.databases.data_directory import CHECKED_MARKER
from anvil_durability.databases.mirrors.primary import PrimaryDamaged, PrimaryServer, reports_damage
from anvil_durability.databases.programs import ProgramFailed
from dataplane.runtime.daemon_thread import start_in_daemon

logger = logging.getLogger("anvil_durability.databases.mirrors.primary_check")

_RETRY_SECONDS = 30.0


class PrimaryCheck:
    def __init__(self, primary: PrimaryServer) -> None:
        self.damage = ""
        """A description of the known damage, or "" if there is none."""
        self._primary = primary
        self._marker = primary.directory / CHECKED_MARKER
        self._checked_at: float | None = None
        self._job: Future[None] | None = None
        self._checked_failures = 0
        self._retry_at = 0.0

    def run(self, checksum_failures: int, interval_seconds: float) -> None:
        """Start a check if one is due, or collect the result of a finished one. May raise OSError."""
        if self._job is not None and self._job.done():
            job, self._job = self._job, None
            try:
                job.result()
            except PrimaryDamaged as error:
                self.damage = str(error)
            except (ProgramFailed, psycopg.Error, OSError) as error:
                logger.warning("Cannot check the embedded database", extra={"reason": str(error)})
                self._retry_at, self._checked_failures = time.monotonic() + _RETRY_SECONDS, -1
            else:
                self._checked_at = time.time()
                self._marker.touch()
        elif self._job is None and not self.damage and time.monotonic() >= self._retry_at:
            if self._checked_at is None:
                if not self._marker.exists():
                    self._marker.touch()  # The first base backup checks everything.
                self._checked_at = self._marker.stat().st_mtime
            is_due = time.time() - self._checked_at >= interval_seconds
            if is_due or checksum_failures != self._checked_failures:
                self._job, self._checked_failures = (
                    start_in_daemon("mirror-job", self._primary.check),
                    checksum_failures,
                )

    def note_error(self, error: psycopg.Error) -> None:
        """Record damage that a failed statement reveals. With corrupt catalogs, the server cannot run any query."""
        if reports_damage(str(error)):
            self.damage = " ".join(str(error).split())
