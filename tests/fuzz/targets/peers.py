"""What other nodes ask: strangers are refused whatever they send, and a peer that talks nonsense is told so."""

from __future__ import annotations

import asyncio
import atexit
import functools
import json
import logging
import shutil
import tempfile
from pathlib import Path
from typing import Any
from uuid import UUID

from dataplane.contracts.storage import StoreRecord
from dataplane.shards.store.files import StoreDirectory
from dataplane.shards.store.identity import prepare_store
from dataplane.transport.local import LocalTransport
from dataplane.transport.peers.auth import (
    PeerAuthError,
    PeerKeys,
    PeerRequestRejected,
    SignedFields,
    derive_connection_key,
)
from dataplane.transport.peers.messages import (
    DELETE,
    HEAD,
    LENGTHS,
    READ,
    READ_FILES,
    WRITE,
    WRITE_FILES,
    ConnectionAuthenticator,
    MessageAuthenticator,
    PeerMessage,
    body_bytes,
)
from dataplane.transport.peers.server import PeerServer
from dataplane.transport.peers.server_stream import ServerStream
from dataplane.transport.peers.wire import PROTOCOL
from tests.fuzz.source import Source
from tests.fuzz.target import Target
from tests.support.doubles.fake_transport import FakeTransport
from tests.support.doubles.memory_tasks import ManualClock

KEYS = PeerKeys(["secret"])
CLOCK = ManualClock()
NOW = CLOCK.now().timestamp()
BLOB = str(UUID(int=7))
PATHS = (WRITE, READ, LENGTHS, DELETE, READ_FILES, WRITE_FILES)


def _call(path: str, number: int) -> SignedFields:
    return SignedFields("POST", path, "sender", "target", int(NOW * 1000), f"{number:032x}")


VALID = KEYS.sign(_call(READ, 1))[0]


def run_proof(data: bytes) -> None:
    text = data.decode("latin-1")
    try:
        KEYS.admit(text, method="POST", path=READ, node_id="target", now=NOW)
    except PeerAuthError:
        return
    except PeerRequestRejected as error:
        raise AssertionError("only who has the secret is told anything") from error
    assert text == VALID


class _Peer:
    """A node with one store, and a loop for it."""

    def __init__(self) -> None:
        self.loop = asyncio.new_event_loop()
        self.requests = 0
        path = Path(tempfile.mkdtemp(prefix="anvil-fuzz-"))
        atexit.register(shutil.rmtree, path, ignore_errors=True)
        store_id = prepare_store(path).id
        self.stores = LocalTransport([(StoreRecord(1, store_id, "target"), StoreDirectory(1, path, store_id))])
        self.server = PeerServer(self.stores, KEYS, "target", clock=CLOCK)
        logging.getLogger("dataplane.transport").setLevel(logging.CRITICAL)

    async def connect(self) -> _Connection:
        self.requests += 1
        authorization, key = KEYS.sign(_call(LENGTHS, self.requests))
        headers = [(b"authorization", authorization.encode()), (b"upgrade", PROTOCOL.encode())]
        stream = self.server.upgrade({"method": "POST", "path": LENGTHS, "headers": headers})
        assert stream is not None
        connection = _Connection(
            stream, derive_connection_key(key, bytes.fromhex(dict(stream.headers)[b"anvil-nonce"].decode()))
        )
        stream.take_over(
            connection.transport, b"".join(MessageAuthenticator(key, asks=True).seal({"names": []})), set()
        )
        assert (await connection.answer()).description == {}
        return connection


class _Connection:
    """The peer's end of one, with no socket between."""

    def __init__(self, stream: ServerStream, key: bytes) -> None:
        self.stream = stream
        self.seal = ConnectionAuthenticator(key, asks=True)
        self.transport = FakeTransport(stream)  # type: ignore[arg-type]

    async def feed(self, data: bytes) -> None:
        while data and not self.transport.ended:
            free = self.stream.get_buffer(-1)
            if not free:
                await asyncio.sleep(0)  # the socket is not read for a moment
                continue
            piece, data = data[: len(free)], data[len(free) :]
            free[: len(piece)] = piece
            self.stream.buffer_updated(len(piece))

    async def answer(self) -> PeerMessage:
        while not self.transport.written:
            assert not self.transport.ended, "the connection ended without an answer"
            await asyncio.sleep(0)
        said = bytes(self.transport.written)
        self.transport.written.clear()
        end = HEAD.size + body_bytes(said[: HEAD.size])
        message = self.seal.open(said[: HEAD.size], said[HEAD.size : end])
        assert len(said) == end + message.description.get("unsigned_bytes", 0)
        return message

    async def end(self) -> None:
        self.stream.connection_lost(None)
        if others := asyncio.all_tasks() - {asyncio.current_task()}:
            await asyncio.wait(others)


@functools.cache
def _peer() -> _Peer:
    return _Peer()


def run_request(data: bytes) -> None:
    """A byte for the path, a line of JSON, the payload."""
    source = Source(data)
    path, line, payload = source.choose(PATHS), source.line(), source.rest()
    try:
        description = json.loads(line)
    except ValueError, RecursionError:
        return
    peer = _peer()
    if isinstance(description, dict):
        peer.loop.run_until_complete(_ask_on_a_connection(peer, path, description, payload))


async def _ask_on_a_connection(peer: _Peer, path: str, description: dict[str, Any], payload: bytes) -> None:
    """The peer must answer or refuse. After any other error, it ends the connection without a word."""
    connection = await peer.connect()
    await connection.feed(b"".join(connection.seal.seal({**description, "ask": path}, [payload])))
    await connection.answer()
    await connection.end()


def run_connection(data: bytes) -> None:
    """Bytes on a connection whose key their sender does not have."""

    async def run() -> None:
        connection = await peer.connect()
        await connection.feed(data)
        await asyncio.sleep(0)
        await connection.end()
        assert not connection.transport.written or connection.transport.ended, "it got an answer and can go on"

    peer = _peer()
    peer.loop.run_until_complete(run())


def _requests() -> list[bytes]:
    shards = {"0": 1}
    begun = {"blob": BLOB, "shards": shards, "expected": 100, "replacing": False, "parts": [[0, 64, 3]]}
    asked = [
        (WRITE, {**begun, "last": True}, b"h" * 64 + b"abc"),
        (READ, {"blob": BLOB, "shards": shards, "extents": [[0, 64], [64, 3]]}, b""),
        (READ, {"blob": BLOB, "shards": shards, "extents": [[0, 1 << 20]], "accept_unsigned": True}, b""),
        (LENGTHS, {"names": [[BLOB, 0, 1], [BLOB, 1, 2]]}, b""),
        (WRITE_FILES, {"files": [[BLOB, 0, 1, 90], [BLOB, 1, 2, 70]]}, bytes(160)),
        (READ_FILES, {"files": [[BLOB, 0, 1, 90], [BLOB, 1, 2, 70]]}, b""),
        (DELETE, {"names": [[BLOB, 0, 1]]}, b""),
    ]
    return [
        bytes([PATHS.index(path)]) + json.dumps(description).encode() + b"\n" + payload
        for path, description, payload in asked
    ]


def _forgeries() -> list[bytes]:
    return [b"".join(ConnectionAuthenticator(bytes(32), asks=True).seal({"ask": path}, [b"payload"])) for path in PATHS]


_WORDS = (b'"shards"', b'"last": false', b"[[0, 1]]", b"null", b"1e999", b"-1", b"9" * 30, BLOB.encode(), b"{}", b"[]")

TARGETS = (
    Target("peer_proof", run_proof, lambda: [VALID.encode()], (b" ", b"Anvil-Peer", b"\xb2")),
    Target("peer_request", run_request, _requests, _WORDS),
    Target("peer_connection", run_connection, _forgeries, (b"\0" * 4, b"\xff" * 4)),
)
