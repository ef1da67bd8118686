"""Admits clients to the local server only while it is certain that Patroni has not chosen another primary.

Synchronous replication keeps a deposed primary from acknowledging writes, but not from answering reads. The gate
elects nobody: it follows the lease of Patroni's leader key, and closes before that lease can expire.
"""

from __future__ import annotations

import contextlib
import logging
import threading
import time
from pathlib import Path
from typing import Any

import psycopg

from anvil_durability.cluster.database.clients import EtcdClient, ServiceError
from anvil_durability.databases.postgres import socket_url

logger = logging.getLogger(__name__)

_GRANT_SECONDS = 8.0
"""This is less than Patroni's `retry_timeout`, so the gate closes before a demotion interrupts waiting commits."""
_MARGIN_SECONDS = 2.0
_OPEN_POLL_SECONDS = 1.0
_CLOSED_POLL_SECONDS = 0.25


class LocalSession:
    """A session on this node's server that reconnects when necessary. Only one thread may use it."""

    def __init__(self, sockets: Path) -> None:
        self._url = socket_url(sockets, "postgres")
        self._connection: psycopg.Connection[Any] | None = None

    def query(self, statement: bytes) -> list[Any]:
        """Run a statement and return its rows. Raises psycopg.Error."""
        if self._connection is None or self._connection.closed:
            self._connection = psycopg.connect(self._url, autocommit=True, connect_timeout=5)
        return self._connection.execute(statement).fetchall()


class PrimaryGate:
    def __init__(self, name: str, sockets: Path, etcd: EtcdClient) -> None:
        self.is_suspended = False
        """Set this to close the gate before a planned stop of the server."""
        self._name = name
        self._etcd = etcd
        self._session = LocalSession(sockets)
        self._open_until = 0.0

    def start(self) -> None:
        threading.Thread(target=self._run, name="primary-gate", daemon=True).start()

    def is_open(self) -> bool:
        return _now() < self._open_until and not self.is_suspended

    def _run(self) -> None:
        while True:
            try:
                with contextlib.suppress(ServiceError):  # The current grant remains valid until it expires.
                    self._open_until = self._renew()
            except psycopg.Error:
                self._open_until = 0.0
            except Exception:  # The node could never be primary again if this thread ended.
                logger.exception("Cannot check the leader lease")
            time.sleep(_OPEN_POLL_SECONDS if self.is_open() else _CLOSED_POLL_SECONDS)

    def _renew(self) -> float:
        """Return the time until which the server may serve clients."""
        statement = b"SELECT pg_is_in_recovery(), current_setting('synchronous_standby_names')"
        [(is_standby, standby_names)] = self._session.query(statement)
        # After a restart, Patroni can run a strict primary without requiring a standby until one connects.
        if is_standby or (not standby_names and self._etcd.get_document("config").get("synchronous_mode_strict")):
            return 0.0
        if not self.is_open():
            # A restart publishes commits that no standby has confirmed. This commit waits until they are replicated.
            self._session.query(b"SELECT pg_logical_emit_message(true, 'anvil', '')")
        asked_at = _now()
        leader, lease = self._etcd.get("leader")
        if leader != self._name:
            return 0.0
        return asked_at + min(self._etcd.remaining_seconds(lease) - _MARGIN_SECONDS, _GRANT_SECONDS)


def _now() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)  # This clock also advances while the machine is suspended.
