"""Lets a standby answer reads and start Patroni's election early once the primary's grant has expired.

A standby's response is held until the grant has expired, every standby has replayed all its WAL, and none has more than
this one. Either all must have the same WAL, or half of them must have recorded this position before the election began.
With the primary they are a majority, so the election keeps that WAL. WAL that arrives later may be lost, and is not
shown.

No standby can answer before the expiry. If it has flushed a commit and the primary is then cut off, it cannot know
whether the write was acknowledged and must be shown, or whether the primary still serves the old value.
"""

from __future__ import annotations

import asyncio
import dataclasses
import logging
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor

import psycopg

from anvil_durability.cluster.database.clients import ServiceError
from anvil_durability.cluster.database.gate import LocalSession
from anvil_durability.cluster.database.grants import GrantStore, Observation
from anvil_durability.cluster.database.routing.tunnel import ReadState

logger = logging.getLogger("anvil_durability.cluster.database.standby")

DEPOSE_AFTER_SECONDS = 0.75
"""The shortest time from the expiry of a grant to the election. A silent primary first makes a probe time out."""
POLL_SECONDS = 0.2
_URGENT_POLL_SECONDS = 0.05
_URGENT_SECONDS = 10.0

# After a restart, the receiver begins at the start of a segment, so only the replayed position is the end of the WAL.
_REPLAYED_END = b"""
    SELECT CASE WHEN replayed >= pg_last_wal_receive_lsn() THEN (replayed - '0/0')::bigint ELSE 0 END
    FROM pg_last_wal_replay_lsn() AS replayed
    """


class GrantWatch:
    def __init__(self, name: str, session: LocalSession, store: GrantStore, is_primary: Callable[[str], bool]) -> None:
        """`is_primary` asks the Patroni of the named node, and may block."""
        self.offers_reads = False
        """A hint for routers. `ReadCheck` decides for each response."""
        self._name = name
        self._session = session
        self._store = store
        self._is_primary = is_primary
        self._prober = ThreadPoolExecutor(1, "primary-probe")
        self._probe: tuple[int, Future[bool]] | None = None

    def step(self) -> float:
        """Act on the store's view, and return the pause until the next step. Raises `ServiceError` or psycopg.Error."""
        store, view = self._store, self._store.view
        overdue_seconds = store.unchanged_seconds("grant") - view.grant.seconds
        if overdue_seconds < 0 or view.grant.node in ("", self._name):
            self.offers_reads = False
            return min(POLL_SECONDS, -overdue_seconds) if overdue_seconds < 0 else POLL_SECONDS
        [(position,)] = self._session.query(_REPLAYED_END)
        seen = known = view.observation(self._name)
        # Once there is a new leader, the position stays, so that the others can still answer reads at theirs.
        if (view.is_grant_of_leader or not known.position) and (position != known.position or not known.revision):
            seen = Observation(view.revision("grant"), position, known.finds_primary, view.awaits_majority_election)
        if view.is_grant_of_leader and (found := self._probe_result()) is not None:
            seen = dataclasses.replace(seen, finds_primary=found)
        if seen != known:
            store.observe(self._name, seen)
            logger.info("The primary's grant has expired", extra=dataclasses.asdict(seen))
        self.offers_reads = store.view.may_read(self._name, position)
        is_due = overdue_seconds >= DEPOSE_AFTER_SECONDS and not store.is_deposal_recent
        if is_due and store.view.may_depose() and store.depose():
            logger.warning("Starting an election, because the primary is silent", extra={"primary": view.grant.node})
        return _URGENT_POLL_SECONDS if overdue_seconds < _URGENT_SECONDS else POLL_SECONDS

    def _probe_result(self) -> bool | None:
        """Return whether a probe that has just ended found the primary, and otherwise keep one running."""
        view = self._store.view
        if self._probe is None:
            self._probe = view.revision("grant"), self._prober.submit(self._is_primary, view.grant.node)
        revision, result = self._probe
        if not result.done():
            return None
        self._probe = None
        return result.result() if revision == view.revision("grant") else None


class ReadCheck:
    """Confirms responses of the local server while no primary serves. Concurrent callers share a check."""

    def __init__(self, name: str, session: LocalSession, store: GrantStore) -> None:
        self._name = name
        self._session = session
        self._store = store
        self._thread = ThreadPoolExecutor(1, "read-check")
        self._next: Future[ReadState | None] | None = None

    async def current_state(self) -> ReadState | None:
        """Return the state that the server may show, by a check that starts after this call, or None."""
        if self._next is None or self._next.running() or self._next.done():
            self._next = self._thread.submit(self._check)
        return await asyncio.shield(asyncio.wrap_future(self._next))

    def _check(self) -> ReadState | None:
        try:
            [(position,)] = self._session.query(_REPLAYED_END)
            view = self._store.read()
        except ServiceError, psycopg.Error:
            return None
        return (view.revision("grant"), position) if view.may_read(self._name, position) else None
