"""Leads a guest's connections to the global database, and follows the failovers and changes of its home."""

from __future__ import annotations

import logging
import threading
import time
from pathlib import Path

from anvil_durability.cluster.database.routing.router import Router
from anvil_durability.cluster.database.routing.tunnel import TlsContexts
from anvil_durability.cluster.database.state import DatabaseFiles
from anvil_durability.cluster.home import HomeRecord, refresh_home
from anvil_durability.cluster.membership import ClusterError, HomeFiles
from anvil_durability.storage_layout import StorageError, StorageLayout
from dataplane.runtime.periodic_thread import PeriodicThread, RunOutcome

logger = logging.getLogger("anvil_durability.cluster.database.home_route")

_ROUND_SECONDS = 0.5
_RETRY_SECONDS = 3.0
_REFRESH_SECONDS = 60.0


def open_home_router(layout: StorageLayout, directory: Path, tls: TlsContexts) -> Router:
    """Listen in `directory`. Raises OSError or `StorageError`."""
    record = HomeRecord.load(layout)
    router = Router(tls, directory, record.generation, is_distant=True)
    router.configure(record.hosts, {})
    return router


class HomeRoute:
    """The database agent's route. It has a thread of its own, so that a cut never delays the region's own failover."""

    def __init__(self, layout: StorageLayout, cluster: str) -> None:
        self.cluster = cluster
        self._layout, files = layout, DatabaseFiles(layout)
        self._tls = TlsContexts(HomeFiles(layout))
        self._router = open_home_router(layout, files.sockets, self._tls)
        self._followed: object = None
        """The home's certificates, database nodes and generations at the last refresh that has succeeded."""
        self._asked_at, self._problem = float("-inf"), ""
        self._lock, self._is_closed = threading.Lock(), False
        self._thread = PeriodicThread(
            "home-route",
            self._round,
            _ROUND_SECONDS,
            logger=logger,
            failure_message="Cannot follow the region that has the global database",
            count=lambda *_: None,
        )
        self._thread.start(immediately=True)

    def close(self) -> None:
        """End the connections to a home that has been superseded."""
        self._thread.stop()
        with self._lock:
            self._is_closed = True
            self._router.close()

    def _round(self) -> RunOutcome:
        reports = self._router.reports
        seen = {(member, report.tls_digest, report.hosts, report.generation) for member, report in reports.items()}
        is_settled = self._router.primary is not None and seen == self._followed
        if time.monotonic() - self._asked_at < (_REFRESH_SECONDS if is_settled else _RETRY_SECONDS):
            return RunOutcome.SKIPPED
        self._asked_at = time.monotonic()
        try:
            refresh_home(self._layout, self.cluster, self._router.generation)
            with self._lock:
                if not self._is_closed:
                    self._tls.reload()
                    self._router.configure(HomeRecord.load(self._layout).hosts, {})
        except (ClusterError, StorageError, OSError) as error:
            if str(error) != self._problem:
                logger.warning("The region that has the global database cannot be asked", extra={"reason": str(error)})
            self._followed, self._problem = None, str(error)
            return RunOutcome.FAILED
        self._followed, self._problem = seen, ""
        return RunOutcome.DONE
