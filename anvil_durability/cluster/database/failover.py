"""Runs the gate and the standby's watch of a database node, in a thread that waits for none of the agent's work."""

from __future__ import annotations

import json
import logging
import threading
import time
from collections.abc import Callable, Sequence

import psycopg

from anvil_durability.cluster.database.clients import EtcdClient, HttpsClient, ServiceError
from anvil_durability.cluster.database.gate import LocalSession, PrimaryGate
from anvil_durability.cluster.database.grants import GrantStore, GrantView
from anvil_durability.cluster.database.renewals import RenewalWatch
from anvil_durability.cluster.database.routing.gate_state import GateState
from anvil_durability.cluster.database.routing.tunnel import TlsContexts
from anvil_durability.cluster.database.standby import GrantWatch, ReadCheck
from anvil_durability.cluster.database.state import DatabaseFiles
from anvil_durability.cluster.database.timelines import TimelineFiles
from anvil_durability.cluster.membership import Member

logger = logging.getLogger("anvil_durability.cluster.database.failover")

_RETRY_SECONDS = 0.1
_SUSPENDED_SECONDS = 1.0
_PROBE_SECONDS = 1.5
_PROBE_PAUSE_SECONDS = 0.5


class Failover:
    def __init__(
        self,
        hosts: Callable[[], Sequence[Member]],
        files: DatabaseFiles,
        tls: TlsContexts,
        scope: str,
        state: GateState,
    ) -> None:
        """`hosts` returns the database nodes, starting with this one."""
        sockets = files.sockets
        name, session, store = hosts()[0].name, LocalSession(sockets), GrantStore(EtcdClient(tls, hosts, scope))
        self._gate = PrimaryGate(
            name,
            session,
            store,
            lambda: {host.name for host in hosts()[1:]},
            state,
            promotion_request=files.promotion_request,
            timelines=TimelineFiles(files.wal),
        )
        self.watch = GrantWatch(name, session, store, self._is_primary)
        self.reads = ReadCheck(name, LocalSession(sockets), GrantStore(EtcdClient(tls, hosts, scope)))
        self._hosts = hosts
        self._store = store
        self._tls = tls
        self._may_rest = False
        self._wake = threading.Event()
        self._renewals = RenewalWatch(name, store, state, self.check_now)

    def start(self, on_change: Callable[[], None]) -> None:
        """Start the thread, which calls `on_change` when the node starts or ceases to serve."""
        threading.Thread(target=self._run, args=(on_change,), name="failover", daemon=True).start()

    def last_keys(self) -> GrantView:
        return self._store.view

    def leader_seconds(self) -> float:
        """Return the time for which the leader is known to have had its role."""
        return self._store.unchanged_seconds("leader")

    def check_now(self) -> None:
        self._wake.set()

    def _run(self, on_change: Callable[[], None]) -> None:
        previous = 0, False
        while True:
            pause_seconds = self._step()
            if (state := (self._gate.state.term(), self.watch.offers_reads)) != previous:
                previous = state
                on_change()
            self._pause(pause_seconds)

    def _pause(self, seconds: float) -> None:
        """Wait for `seconds` and then for as long as another node keeps renewing its grant, or until `check_now`."""
        while not self._wake.wait(seconds):
            if not self._may_rest or not (seconds := self._renewals.rest_seconds()):
                return
        self._wake.clear()

    def _step(self) -> float:
        self._may_rest = False
        if not self._gate.state.is_suspended:
            try:
                gate_seconds, watch_seconds = self._gate.step(), self.watch.step()
                self._may_rest = gate_seconds is None and not self._gate.is_adapting
                return gate_seconds or watch_seconds
            except (ServiceError, psycopg.Error) as error:
                logger.debug("Cannot check the serving grant", extra={"reason": str(error)})
            except Exception:  # The node could never be primary again if this thread ended.
                logger.exception("Cannot check the serving grant")
        self.watch.offers_reads = False
        return _SUSPENDED_SECONDS if self._gate.state.is_suspended else _RETRY_SECONDS

    def _is_primary(self, name: str) -> bool:
        host = next((host for host in self._hosts() if host.name == name), None)
        if host is None:
            return False
        patroni = HttpsClient(self._tls, host.address, host.patroni_port, _PROBE_SECONDS)
        try:
            status = json.loads(patroni.call("/patroni"))
        except ServiceError, ValueError:
            return False
        finally:
            patroni.close()
        time.sleep(_PROBE_PAUSE_SECONDS)  # A primary that is merely overloaded must not be flooded with probes.
        return bool(status.get("state") == "running" and status.get("role") == "primary")
