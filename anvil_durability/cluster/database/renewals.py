"""Lets a standby stop polling etcd while a watch shows that the primary renews its grant.

The watch only postpones reads. Every decision still rests on a read with a quorum, and the polling resumes whenever a
renewal is late, whether the primary or the watch has failed.
"""

from __future__ import annotations

import contextlib
import logging
import threading
from collections.abc import Callable

from anvil_durability.cluster.database.clients import ServiceError
from anvil_durability.cluster.database.gate import RENEW_SECONDS
from anvil_durability.cluster.database.grants import GrantStore
from anvil_durability.cluster.database.routing.gate_state import GateState, now
from anvil_durability.cluster.database.standby import POLL_SECONDS

logger = logging.getLogger("anvil_durability.cluster.database.renewals")

_LATE_SECONDS = RENEW_SECONDS + POLL_SECONDS
"""With this limit, a renewal that the watch misses is read no later than by polling alone."""
_MAX_REST_SECONDS = 3.0
_RECONNECT_SECONDS = 5.0


class RenewalWatch:
    def __init__(self, name: str, store: GrantStore, gate: GateState, on_change: Callable[[], None]) -> None:
        """The watch's thread calls `on_change` when a grant has ended early or belongs to another leader."""
        self._name = name
        self._store = store
        self._gate = gate
        self._on_change = on_change
        self._thread: threading.Thread | None = None
        self._connect_at = self._late_at = 0.0

    def rest_seconds(self) -> float:
        """Return the time for which the store need not be read, and start watching if another node serves."""
        store, view = self._store, self._store.view
        is_following = view.is_grant_of_leader and view.grant.node != self._name and not store.has_grant_expired
        if not is_following or self._gate.is_suspended:
            return 0.0
        if now() >= self._connect_at and not (self._thread and self._thread.is_alive()):
            self._connect_at = now() + _RECONNECT_SECONDS
            self._thread = threading.Thread(target=self._watch, args=(view.grant.term,), name="renewals", daemon=True)
            with contextlib.suppress(RuntimeError):  # Without a thread, the polling continues.
                self._thread.start()
        return max(0.0, min(self._late_at, store.asked_at + _MAX_REST_SECONDS) - now())

    def _watch(self, term: int) -> None:
        try:
            with contextlib.closing(self._store.watch_grant()) as grants:
                for grant in grants:
                    # An open watch would delay the graceful stop of etcd.
                    if grant.term != term or not grant.seconds or self._gate.is_suspended:
                        break
                    self._late_at = now() + _LATE_SECONDS
        except ServiceError as error:
            logger.debug("Cannot watch the serving grant", extra={"reason": str(error)})
        self._late_at = 0.0
        self._on_change()
