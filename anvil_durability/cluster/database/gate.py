"""Admits clients to the local server only while it is certain that Patroni has not chosen another primary.

Synchronous replication keeps a deposed primary from acknowledging writes, but not from answering reads. The gate
elects nobody: it holds a short grant that depends on Patroni's leader key, and closes before either can expire.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import psycopg

from anvil_durability.cluster.database.clients import ServiceError
from anvil_durability.cluster.database.grants import Grant, GrantStore
from anvil_durability.cluster.database.routing.gate_state import GateState, now
from anvil_durability.cluster.database.timelines import TimelineFiles
from anvil_durability.databases.postgres import socket_url

logger = logging.getLogger("anvil_durability.cluster.database.gate")

_MIN_GRANT_SECONDS = 1.2
_MAX_GRANT_SECONDS = 8.0
"""This is less than Patroni's `retry_timeout`, so the gate closes before a demotion interrupts waiting commits."""
_CLOCK_MARGIN = 0.98
_LEASE_MARGIN_SECONDS = 2.0
RENEW_SECONDS = 0.3
_RETRY_SECONDS = 0.05
_SETTLE_SECONDS = 0.5
_HISTORY_SECONDS = 5.0
"""This exceeds two of Patroni's cycles."""

_SERVER_STATE = b"""
    SELECT current_setting('synchronous_standby_names'), CASE WHEN NOT pg_is_in_recovery()
        THEN (pg_split_walfile_name(pg_walfile_name(pg_current_wal_lsn()))).timeline_id END,
        (coalesce(pg_last_wal_replay_lsn(), '0/0') - '0/0')::bigint
    """
_REPLICATED_COMMIT = b"SELECT pg_logical_emit_message(true, 'anvil', '')"
_RUNNING_WRITES = b"""
    SELECT 1 FROM pg_stat_activity WHERE backend_type = 'client backend' AND state = 'active'
        AND backend_xid IS NOT NULL AND wait_event_type IS DISTINCT FROM 'Lock'
    """


class LocalSession:
    """A session on this node's server that reconnects when necessary. Only one thread may use it."""

    def __init__(self, sockets: Path) -> None:
        self._url = socket_url(sockets, "postgres")
        self._connection: psycopg.Connection[Any] | None = None

    def query(self, statement: bytes) -> list[Any]:
        """Run a statement and return its rows. Raises psycopg.Error."""
        if self._connection is None or self._connection.closed:
            self._connection = psycopg.connect(self._url, autocommit=True, connect_timeout=5)
        cursor = self._connection.execute(statement)
        return cursor.fetchall() if cursor.description else []


class PrimaryGate:
    def __init__(
        self,
        name: str,
        session: LocalSession,
        store: GrantStore,
        others: Callable[[], set[str]],
        state: GateState,
        *,
        promotion_request: Path,
        timelines: TimelineFiles,
    ) -> None:
        """Control the gate that has `state`. `others` returns the names of the other database nodes."""
        self.state = state
        self._name = name
        self._session = session
        self._store = store
        self._others = others
        self._promotion_request = promotion_request
        self._timelines = timelines
        self._last_failure = ""
        self._lease_until = 0.0
        self._grant_seconds = _MIN_GRANT_SECONDS

    @property
    def is_adapting(self) -> bool:
        """Whether grants and timeouts are longer than usual. Each further step shortens them."""
        return self._grant_seconds > _MIN_GRANT_SECONDS

    def step(self) -> float | None:
        """Renew the grant and return the pause until the next step, or return None if the node is not the leader.

        Raises `ServiceError` or psycopg.Error.
        """
        self._store.etcd.timeout_seconds = self._grant_seconds * 0.6
        began = now()
        try:
            view = self._store.view if self.state.is_open() else self._store.read()
            if view.leader.revision != self.state.leader_revision:
                self._close()
            if view.leader.text != self._name:
                self._adapt(0.0)
                return None
            self._renew()
        except psycopg.Error:
            self._close()
            self._store.end_grant(self._name)  # The standbys need not wait for its expiry.
            raise
        except ServiceError:
            self._adapt(min(now() - began, self._grant_seconds / 2))
            raise
        return RENEW_SECONDS if self.state.is_open() else _RETRY_SECONDS

    def _close(self) -> None:
        self.state.open_until, self.state.leader_revision, self._lease_until = 0.0, 0, 0.0

    def _adapt(self, step_seconds: float) -> None:
        """Lengthen the grants while etcd or this machine is slow, so that load delays a failover but no request."""
        self._grant_seconds = min(
            max(_MIN_GRANT_SECONDS, self._grant_seconds * 0.95, 3 * step_seconds), _MAX_GRANT_SECONDS
        )

    def _renew(self) -> None:
        store, view = self._store, self._store.view
        [(standby_names, timeline, promoted_at)] = self._session.query(_SERVER_STATE)
        if timeline is None:
            self._confirm_promotion()
        # After a restart, Patroni can run a strict primary without requiring a standby until one connects.
        if timeline is None or (view.is_strict and not standby_names):
            self._close()
            return
        # Nothing is acknowledged on a timeline before the older ones are excluded from elections.
        history = view.corrected_history(self._name, timeline, promoted_at)
        if not self.state.is_open():
            is_free = view.grant.node == self._name or store.has_grant_expired
            if not is_free or not view.is_promotion_recorded(self._name) or self._awaits_history(timeline, history):
                return
            self._session.query(_REPLICATED_COMMIT)  # A restart publishes commits that no standby has confirmed.
        asked_at = now()
        if self._lease_until < asked_at + _MAX_GRANT_SECONDS:
            self._lease_until = asked_at + store.etcd.remaining_seconds(view.leader.lease) - _LEASE_MARGIN_SECONDS
        # If the response is lost, the previous deadline stays in force, so the new grant must cover it.
        seconds = max(self._grant_seconds, (self.state.open_until - asked_at) / _CLOCK_MARGIN)
        others = self._others()
        standbys = sorted(others) if view.synchronous_standbys(self._name) == others else []
        grant = Grant(self._name, view.leader.revision, seconds, standbys)
        if self._lease_until > asked_at and store.renew(grant, history):
            if not self.state.is_open():
                self._publish_waiting_commits()
            self.state.leader_revision = view.leader.revision
            self.state.open_until = min(asked_at + seconds * _CLOCK_MARGIN, self._lease_until)
        elif store.view.leader.revision != self.state.leader_revision:
            self._close()
        self._adapt(now() - asked_at)

    def _confirm_promotion(self) -> None:
        """Let Patroni promote the server if it waits for that. A deposed one may believe that it still leads."""
        try:
            request = self._promotion_request
            if request.exists() and (timeline := self._store.reserve_timeline(self._timelines.newest())):
                self._timelines.skip_to(timeline)
                request.unlink(missing_ok=True)
        except OSError as error:
            if error.strerror != self._last_failure:
                logger.error("Cannot prepare the promotion of the database", extra={"reason": str(error)})
            self._last_failure = error.strerror or ""
        else:
            self._last_failure = ""

    def _awaits_history(self, timeline: int, history: list[Any] | None) -> bool:
        """After skipped timelines, record `history` early, and return True while Patroni may still overwrite it."""
        try:
            if not self._timelines.follows_gap(timeline):
                return False
        except OSError:  # The agent reports a failed drive.
            return True
        if history is not None:
            self._store.record_history(history)
        return history is not None or self._store.unchanged_seconds("history") < _HISTORY_SECONDS

    def _publish_waiting_commits(self) -> None:
        """Let the commits finish that this server still hides, because standbys may have shown them meanwhile."""
        self._session.query(_REPLICATED_COMMIT)
        deadline = now() + _SETTLE_SECONDS
        while self._session.query(_RUNNING_WRITES) and now() < deadline:
            time.sleep(_RETRY_SECONDS)
