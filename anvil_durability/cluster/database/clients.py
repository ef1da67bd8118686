"""Blocking clients for the JSON APIs of etcd and Patroni. An instance must be used by only one thread."""

from __future__ import annotations

import base64
import dataclasses
import http.client
import json
from collections.abc import Callable, Sequence
from typing import Any

from anvil_durability.cluster.database.tunnel import TlsContexts
from anvil_durability.cluster.membership import Member

_TIMEOUT_SECONDS = 1.5
"""This allows several attempts during an election in etcd before the primary's gate closes."""


class ServiceError(Exception):
    """etcd or Patroni is unreachable or has refused a request."""


class HttpsClient:
    def __init__(self, tls: TlsContexts, address: str, port: int, timeout_seconds: float = _TIMEOUT_SECONDS) -> None:
        self._connect: Callable[[], http.client.HTTPSConnection] = lambda: http.client.HTTPSConnection(
            address, port, timeout=timeout_seconds, context=tls.client
        )
        self._connection: http.client.HTTPSConnection | None = None

    def call(self, path: str, document: object = None) -> bytes:
        """Send a GET, or a POST if there is a document, and return the response body. Raises `ServiceError`."""
        if self._connection is None or self._connection.sock is None:
            self._connection = self._connect()
        body = None if document is None else json.dumps(document).encode()
        try:
            self._connection.request("GET" if body is None else "POST", path, body)
            response = self._connection.getresponse()
            content = response.read()
        except (OSError, http.client.HTTPException) as error:
            self._connection.close()
            raise ServiceError(f"{self._connection.host}:{self._connection.port}{path}: {error}") from error
        if response.status != http.client.OK:
            raise ServiceError(f"{path}: HTTP {response.status} {content[:200].decode(errors='replace')}")
        return content


@dataclasses.dataclass(frozen=True, slots=True)
class EtcdMember:
    id: str
    name: str
    """The member's name, or an empty string if it has never started."""
    peer_url: str
    is_learner: bool


def peer_url(member: Member) -> str:
    return f"https://{member.endpoint(member.etcd_peer_port)}"


class EtcdClient:
    """A client that keeps to one server and moves to the next after a failure. Methods raise `ServiceError`."""

    def __init__(self, tls: TlsContexts, servers: Callable[[], Sequence[Member]], scope: str) -> None:
        self._tls = tls
        self._servers = servers
        self._prefix = f"/service/{scope}/"
        self._server: Member | None = None
        self._current: HttpsClient | None = None

    def get(self, name: str) -> tuple[str, str]:
        """Read one of Patroni's keys with a quorum. Return its value and lease ID, which are empty if it is absent."""
        found = self._find_server(name).get("kvs", [{}])[0]
        return base64.b64decode(found.get("value", "")).decode(), found.get("lease", "")

    def find_working_server(self) -> Member:
        """Return the first server that has a quorum."""
        self._current = None
        self.get("leader")
        assert self._server is not None
        return self._server

    def get_document(self, name: str) -> dict[str, Any]:
        return dict(json.loads(self.get(name)[0] or "{}"))

    def put_document(self, name: str, document: object) -> None:
        self._call("kv/put", key=_encode(self._prefix + name), value=_encode(json.dumps(document)))

    def remaining_seconds(self, lease: str) -> int:
        return int(self._call("lease/timetolive", ID=lease).get("TTL", 0))

    def members(self) -> list[EtcdMember]:
        self.get("leader")  # The list is served without a quorum, so first make sure that the server is up to date.
        return _members(self._call("cluster/member/list"))

    def add_learner(self, member: Member) -> list[EtcdMember]:
        return _members(self._call("cluster/member/add", peerURLs=[peer_url(member)], isLearner=True))

    def promote(self, member: EtcdMember) -> None:
        self._call("cluster/member/promote", ID=member.id)

    def remove(self, member: EtcdMember) -> None:
        self._call("cluster/member/remove", ID=member.id)

    def leader_id(self) -> str:
        return str(self._call("maintenance/status").get("leader", ""))

    def transfer_leadership(self, target: EtcdMember) -> None:
        self._call("maintenance/transfer-leadership", targetID=target.id)

    def _find_server(self, name: str) -> dict[str, Any]:
        failure = ServiceError("no etcd server is known")
        for server in filter(None, (self._server if self._current else None, *self._servers())):
            self._server = server
            self._current = self._current or HttpsClient(self._tls, server.address, server.etcd_client_port)
            try:
                return self._call("kv/range", key=_encode(self._prefix + name))
            except ServiceError as error:
                self._current, failure = None, error
        raise ServiceError(f"no etcd server with a quorum responds (last error: {failure})")

    def _call(self, path: str, **document: object) -> dict[str, Any]:
        if self._current is None:
            self._find_server("leader")
        assert self._current is not None
        return dict(json.loads(self._current.call(f"/v3/{path}", document)))


def _members(response: dict[str, Any]) -> list[EtcdMember]:
    return [
        EtcdMember(each["ID"], each.get("name", ""), each["peerURLs"][0], each.get("isLearner", False))
        for each in response["members"]
    ]


def _encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()
