"""Lets one database node at a time give up its copy, and only while the primary can deliver a new one."""

from __future__ import annotations

import time
from collections.abc import Sequence
from concurrent.futures import Future
from functools import partial
from pathlib import Path

import psycopg

from anvil_durability.cluster.database.clients import EtcdClient, EtcdValue
from anvil_durability.cluster.database.state import peer_ports
from anvil_durability.cluster.membership import Member
from anvil_durability.databases.postgres import socket_url
from dataplane.runtime.daemon_thread import start_in_daemon

_KEY = "/database-copy"
_ABANDONED_SECONDS = 120.0
"""The time after which the turn of a silent node passes on. Without any standby, the cluster could not remove it."""
_PROBE = b"SELECT repeat('x', 1 << 20) WHERE NOT pg_is_in_recovery()"
_PROBE_VALID_SECONDS = 30.0


class CopyTurn:
    """A key in etcd that names the node which is replacing its copy. Methods raise `ServiceError`."""

    def __init__(self, name: str, etcd: EtcdClient) -> None:
        self._name = name
        self._etcd = etcd
        self._seen = 0, 0.0
        """The key's revision, and the monotonic time at which this node first saw it."""
        self._may_hold = True
        """This is true at first, because the turn outlasts a restart of the agent."""

    def take(self, now: float) -> bool:
        """Take the turn unless another node holds it, and return whether this node has it."""
        turn = self._read()
        if turn.revision != self._seen[0]:
            self._seen = turn.revision, now
        if turn.text not in ("", self._name) and now - self._seen[1] < _ABANDONED_SECONDS:
            return False
        self._may_hold = True
        return self._write(turn, self._name)

    def update(self, *, is_finished: bool) -> None:
        """Renew or release the turn, if this node holds it."""
        if self._may_hold:
            turn = self._read()
            self._may_hold = turn.text == self._name
            if self._may_hold:
                self._write(turn, None if is_finished else self._name)

    def _read(self) -> EtcdValue:
        return self._etcd.transact({}, {}, [_KEY])[1].get(_KEY, EtcdValue())

    def _write(self, previous: EtcdValue, holder: str | None) -> bool:
        return self._etcd.transact({_KEY: previous.revision}, {_KEY: holder}, [_KEY])[0]


class SourceProbe:
    """Fetches data from Patroni's leader, because small reports also pass a link that drops large packets."""

    def __init__(self, name: str, sockets: Path, etcd: EtcdClient) -> None:
        self._name = name
        self._url = socket_url(sockets, "postgres")
        self._etcd = etcd
        self._probe: tuple[Member, float, Future[bool]] | None = None

    def working_source(self, hosts: Sequence[Member]) -> Member | None:
        """Return the leader if it has just delivered, and keep a probe running. Raises `ServiceError`."""
        name = self._etcd.leader_name()
        leader = next((host for host in hosts if host.name == name != self._name), None)
        if leader is None:
            return None
        has_delivered = False
        if self._probe is not None and self._probe[0] == leader:
            _, began, result = self._probe
            if not result.done():
                return None
            has_delivered = result.result() and time.monotonic() - began < _PROBE_VALID_SECONDS
        fetch = partial(self._fetch, peer_ports(hosts)[leader])
        self._probe = leader, time.monotonic(), start_in_daemon("source-probe", fetch)
        return leader if has_delivered else None

    def _fetch(self, port: int) -> bool:
        try:
            with psycopg.connect(self._url, port=port, autocommit=True, connect_timeout=10) as connection:
                return bool(connection.execute(_PROBE).rowcount)
        except psycopg.Error:
            return False
