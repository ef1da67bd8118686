"""Blocking clients for the JSON APIs of etcd and Patroni. An instance must be used by only one thread."""

from __future__ import annotations

import base64
import contextlib
import dataclasses
import http.client
import json
import time
from collections.abc import Callable, Generator, Mapping, Sequence
from typing import Any

from anvil_durability.cluster.database.routing.tunnel import TlsContexts
from anvil_durability.cluster.membership import Member

_TIMEOUT_SECONDS = 1.5
_MAX_DETOUR_SECONDS = 30.0
_DEFRAGMENT_BYTES = 32 << 20
"""The unused space in etcd's file from which it is rewritten."""


class ServiceError(Exception):
    """etcd or Patroni is unreachable or has refused a request."""


class HttpsClient:
    def __init__(self, tls: TlsContexts, address: str, port: int, timeout_seconds: float = _TIMEOUT_SECONDS) -> None:
        self.timeout_seconds = timeout_seconds
        self.headers: dict[str, str] = {}
        self.peer_certificate: bytes | None = None
        """The server's certificate at the last request, in DER format."""
        self._connect: Callable[[], http.client.HTTPSConnection] = lambda: http.client.HTTPSConnection(
            address, port, timeout=self.timeout_seconds, context=tls.client
        )
        self._connection: http.client.HTTPSConnection | None = None

    def close(self) -> None:
        if self._connection is not None:
            self._connection.close()

    def call(self, path: str, document: object = None) -> bytes:
        """Send a GET, or a POST if there is a document, and return the response body. Raises `ServiceError`."""
        if self._connection is None or self._connection.sock is None:
            self._connection = self._connect()
        else:
            self._connection.sock.settimeout(self.timeout_seconds)
        body = None if document is None else json.dumps(document).encode()
        try:
            self._connection.request("GET" if body is None else "POST", path, body, self.headers)
            self.peer_certificate = self._connection.sock.getpeercert(binary_form=True)
            response = self._connection.getresponse()
            content = response.read()
        except (OSError, http.client.HTTPException) as error:
            self._connection.close()
            raise ServiceError(f"{self._connection.host}:{self._connection.port}{path}: {error}") from error
        if response.status != http.client.OK:
            raise ServiceError(f"{path}: HTTP {response.status} {content[:200].decode(errors='replace')}")
        return content

    def stream(self, path: str, document: object) -> Generator[bytes]:
        """Send a POST on a connection of its own, and yield the lines of the response. Raises `ServiceError`."""
        with contextlib.closing(self._connect()) as connection:
            try:
                connection.request("POST", path, json.dumps(document).encode(), self.headers)
                with connection.getresponse() as response:
                    if response.status != http.client.OK:
                        raise ServiceError(f"{path}: HTTP {response.status}")
                    yield from response
            except (OSError, http.client.HTTPException) as error:
                raise ServiceError(f"{connection.host}:{connection.port}{path}: {error}") from error


@dataclasses.dataclass(frozen=True, slots=True)
class EtcdMember:
    id: str
    name: str
    """The member's name, or an empty string if it has never started."""
    peer_url: str
    is_learner: bool


@dataclasses.dataclass(frozen=True, slots=True)
class EtcdValue:
    text: str = ""
    revision: int = 0
    """The revision of the key's last change, or 0 if it is absent."""
    lease: str = ""


def peer_url(member: Member) -> str:
    return f"https://{member.endpoint(member.etcd_peer_port)}"


class EtcdClient:
    """A client that prefers the first server, and uses the others while that fails. Methods raise `ServiceError`."""

    def __init__(self, tls: TlsContexts, servers: Callable[[], Sequence[Member]], scope: str) -> None:
        self.scope = scope
        self.prefix = f"/service/{scope}/"
        """The prefix of Patroni's keys."""
        self.timeout_seconds = _TIMEOUT_SECONDS
        self._tls = tls
        self._servers = servers
        self._clients: dict[Member, HttpsClient] = {}
        self._failures = 0
        self._return_at = 0.0

    def close(self) -> None:
        for client in self._clients.values():
            client.close()

    def only(self, server: Member) -> contextlib.closing[EtcdClient]:
        """Return a temporary client that uses no other server."""
        return contextlib.closing(EtcdClient(self._tls, lambda: [server], self.scope))

    def transact(
        self, revisions: Mapping[str, int], changes: Mapping[str, str | None], keys: Sequence[str]
    ) -> tuple[bool, dict[str, EtcdValue]]:
        """Apply the changes if the keys have the given revisions, in one attempt. None deletes a key.

        Return whether they were applied, and the resulting values of `keys`. A key that ends with a slash is a prefix.
        """
        reads = [{"request_range": _range(key)} for key in keys]
        writes = [
            {"request_delete_range": {"key": _encode(key)}}
            if text is None
            else {"request_put": {"key": _encode(key), "value": _encode(text)}}
            for key, text in changes.items()
        ]
        compare = [{"key": _encode(key), "target": "MOD", "mod_revision": number} for key, number in revisions.items()]
        # Each server receives the whole request of a change. Nesting saves listing the reads for both outcomes.
        change = [{"request_txn": {"compare": compare, "success": writes}}] if compare or writes else []
        responses = self._call_or_move_on("kv/txn", success=[*change, *reads])["responses"]
        found = {
            _decode(each["key"]): _value(each)
            for response in responses
            for each in response.get("response_range", {}).get("kvs", ())
        }
        return not change or bool(responses[0]["response_txn"].get("succeeded")), found

    def watch(self, key: str) -> Generator[EtcdValue]:
        """Yield the key's new values from the first server, until that falls silent. Any thread may call this."""
        server = self._servers()[0]
        client = HttpsClient(self._tls, server.address, server.etcd_client_port)
        with contextlib.closing(client.stream("/v3/watch", {"create_request": {"key": _encode(key)}})) as lines:
            for line in lines:
                try:
                    events = json.loads(line)["result"].get("events", ())
                except (ValueError, KeyError) as error:
                    raise ServiceError(f"the watch has ended with {line[:200]!r}") from error
                yield from (_value(event["kv"]) for event in events)

    def find_working_server(self) -> Member:
        """Return the first server that has a quorum."""
        self._failures = 0
        self._get("leader")
        return self._server

    def leader_name(self) -> str:
        """Return the name of Patroni's leader, or "" if there is none."""
        return self._get("leader")[0]

    def versions(self) -> tuple[str, str]:
        """Return the versions of the cluster and of the server."""
        found = json.loads(self._connection().call("/version"))
        return found["etcdcluster"], found["etcdserver"]

    def get_document(self, name: str) -> dict[str, Any]:
        return dict(json.loads(self._get(name)[0] or "{}"))

    def put_document(self, name: str, document: object) -> None:
        self._call_or_move_on("kv/put", key=_encode(self.prefix + name), value=_encode(json.dumps(document)))

    def remaining_seconds(self, lease: str) -> int:
        return int(self._call_or_move_on("lease/timetolive", ID=lease).get("TTL", 0))

    def members(self) -> list[EtcdMember]:
        return self.members_and_documents("config")[0]

    def members_and_documents(self, *names: str) -> tuple[list[EtcdMember], list[dict[str, Any]]]:
        texts = self._get(*names)  # The list is served without a quorum, so this makes sure that it is up to date.
        return _members(self._call("cluster/member/list")), [json.loads(text or "{}") for text in texts]

    def known_voters(self) -> list[EtcdMember]:
        """Return the voters as the server knows them, even if it has no quorum."""
        return [member for member in _members(self._call("cluster/member/list")) if not member.is_learner]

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

    def defragment_if_needed(self) -> None:
        """Shrink the server's file, which compaction never does. This blocks it only to copy the few live keys."""
        status = self._call("maintenance/status")
        if int(status["dbSize"]) - int(status["dbSizeInUse"]) >= _DEFRAGMENT_BYTES:
            self._call("maintenance/defragment")

    @property
    def _server(self) -> Member:
        """The server to ask. The first gets two attempts, because all servers fail briefly during an election."""
        servers = self._servers()
        return servers[max(0, self._failures % (len(servers) + 1) - 1)]

    def _get(self, *names: str) -> list[str]:
        """Read Patroni's keys from any server that has a quorum. An absent key is empty."""
        for _ in range(len(self._servers()) + 1):
            try:
                _, found = self.transact({}, {}, keys := [self.prefix + name for name in names])
                return [found.get(key, EtcdValue()).text for key in keys]
            except ServiceError as error:
                failure = error
        raise ServiceError(f"no etcd server with a quorum responds (last error: {failure})")

    def _call_or_move_on(self, path: str, **document: object) -> dict[str, Any]:
        if (began := time.monotonic()) >= self._return_at:
            self._failures = 0
        try:
            return self._call(path, **document)
        except ServiceError:
            # A server that hangs is expensive to try, so it is avoided for longer than one that refuses.
            ended = time.monotonic()
            self._failures += 1
            self._return_at = max(self._return_at, ended + min(2 + 20 * (ended - began), _MAX_DETOUR_SECONDS))
            raise

    def _call(self, path: str, **document: object) -> dict[str, Any]:
        return dict(json.loads(self._connection().call(f"/v3/{path}", document)))

    def _connection(self) -> HttpsClient:
        if (server := self._server) not in self._clients:
            self._clients[server] = HttpsClient(self._tls, server.address, server.etcd_client_port)
        self._clients[server].timeout_seconds = self.timeout_seconds
        return self._clients[server]


def _members(response: dict[str, Any]) -> list[EtcdMember]:
    return [
        EtcdMember(each["ID"], each.get("name", ""), each["peerURLs"][0], each.get("isLearner", False))
        for each in response["members"]
    ]


def _range(key: str) -> dict[str, str]:
    return {"key": _encode(key), **({"range_end": _encode(key + "\x7f")} if key.endswith("/") else {})}


def _value(entry: dict[str, Any]) -> EtcdValue:
    return EtcdValue(_decode(entry.get("value", "")), int(entry["mod_revision"]), entry.get("lease", ""))


def _encode(text: str) -> str:
    return base64.b64encode(text.encode()).decode()


def _decode(text: str) -> str:
    return base64.b64decode(text).decode()
