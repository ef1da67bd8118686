"""Runs the shard stores and peer servers of several nodes on loopback, in one event loop.

Tests can kill a node and its connections, make it unresponsive, and inspect or modify its traffic.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any, cast

import uvicorn

from anvil_http.limits import ListenerLimits
from anvil_http.multiplexer import mux_protocol
from dataplane.contracts.storage import Peer, StoreCondition, StoreRecord
from dataplane.runtime.clock import SYSTEM_CLOCK, Clock
from dataplane.shards.store.files import StoreDirectory
from dataplane.shards.store.identity import prepare_store
from dataplane.transport.local import LocalLimits, LocalTransport
from dataplane.transport.peers.auth import PeerKeys
from dataplane.transport.peers.exchange import Exchange
from dataplane.transport.peers.link import PeerSession
from dataplane.transport.peers.server import PeerServer
from dataplane.transport.region import RegionTransport
from tests.support.waiting import until

SECRET = "a secret of the tests"
_LIMITS = LocalLimits(read_threads=2, write_threads=2, probe_seconds=0.0)


class _PeerServer(PeerServer):
    """Notes what is asked, and answers when it may."""

    node: PeerNode

    async def serve(self, path: str, talk: Exchange) -> None:
        self.node.requests.append(path)
        await self.node.speaks.wait()
        if self.node.answer_seconds:
            due = asyncio.Event()
            asyncio.get_running_loop().call_later(self.node.answer_seconds, due.set)
            await due.wait()
        await super().serve(path, talk)


class _Server(uvicorn.Server):
    @staticmethod
    def install_signal_handlers() -> None:
        """The test's loop has its own."""


class PeerNode:
    """One node: `numbers` are its stores."""

    def __init__(
        self,
        root: Path,
        node_id: str,
        numbers: Sequence[int],
        *,
        secrets: Sequence[str] = (SECRET,),
        clock: Clock = SYSTEM_CLOCK,
        cell: str = "",
        reserve_bytes: int = 0,
        limits: LocalLimits = _LIMITS,
    ) -> None:
        self.node_id = node_id
        self.secrets = secrets
        self.clock = clock
        self.paths = {number: root / f"store{number}" for number in numbers}
        self.records = {
            number: StoreRecord(number, prepare_store(path).id, node_id, str(path), cell=cell)
            for number, path in self.paths.items()
        }
        self.transport = LocalTransport(
            [
                (
                    self.records[number],
                    StoreDirectory(number, path, self.records[number].id, reserve_bytes=reserve_bytes),
                )
                for number, path in self.paths.items()
            ],
            limits=limits,
        )
        self.speaks = asyncio.Event()
        self.speaks.set()
        self.answer_seconds = 0.0
        """How much later than it could it answers."""
        self.requests: list[str] = []
        """Paths, in the order in which they came."""
        self.keys = PeerKeys(secrets)
        self._application = _PeerServer(self.transport, self.keys, node_id, clock=clock)
        self._application.node = self
        self.removed: set[str] = set()
        self._application.is_removed = self.removed.__contains__
        self._server: _Server | None = None
        self.port = 0

    async def start(self) -> None:
        listening = socket.socket()
        listening.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listening.bind(("127.0.0.1", self.port))
        self.port = listening.getsockname()[1]
        config = uvicorn.Config(
            cast(Any, self._application),
            http=cast(Any, mux_protocol(ListenerLimits(body_stall_seconds=600.0), upgrade=self._application.upgrade)),
            lifespan="off",
            interface="asgi3",
            proxy_headers=False,
            log_config=None,
            access_log=False,
        )
        config.load()
        self._server = _Server(config)
        self._server.lifespan = config.lifespan_class(config)
        await self._server.startup([listening])

    @property
    def connections(self) -> set[Any]:
        """Of its listener, as protocols."""
        assert self._server is not None
        return self._server.server_state.connections

    async def kill(self) -> None:
        """All its connections end, and nobody listens any more."""
        assert self._server is not None
        for server in self._server.servers:
            server.close()
        for connection in list(self._server.server_state.connections):
            cast(Any, connection).transport.abort()
        self.speaks.set()
        tasks, self._server = self._server.server_state.tasks, None
        await until(lambda: not tasks, "the requests of a killed node end")

    @property
    def peer(self) -> Peer:
        return Peer(self.node_id, (("127.0.0.1", self.port),))

    def shard_files(self) -> list[Path]:
        return sorted(file for path in self.paths.values() for file in path.glob("shards/*/*/*"))

    def temporary_files(self) -> list[Path]:
        return sorted(file for path in self.paths.values() for file in path.glob("tmp/*/*"))


class Region:
    """Nodes that know each other; `transport` is how the first one of them sees all stores."""

    def __init__(self, nodes: Sequence[PeerNode], *, answer_seconds: float = 30.0) -> None:
        self.nodes = {node.node_id: node for node in nodes}
        first = self._first = nodes[0]
        self._session = PeerSession(
            PeerKeys(first.secrets), first.node_id, answer_seconds=answer_seconds, clock=first.clock
        )
        self.transport = RegionTransport(first.transport, self._session)
        self.know_all()

    def discard_and_rebuild(self, *, first_word_seconds: float = 30.0) -> None:
        """As after a start: which stores there are is known, and not yet who lives."""
        self.transport = RegionTransport(
            self._first.transport, self._session, membership_wait_seconds=first_word_seconds
        )
        self.transport.apply_store_states(self.conditions())

    @property
    def session(self) -> PeerSession:
        return self._session

    def without(self, *node_ids: str) -> None:
        """Membership has found out that these are gone."""
        self.transport.set_peers(
            {node_id: node.peer for node_id, node in self.nodes.items() if node_id not in node_ids}
        )

    def know_all(self) -> None:
        self.transport.apply_store_states(self.conditions())
        self.transport.set_peers({node_id: node.peer for node_id, node in self.nodes.items()})

    def conditions(self) -> dict[int, StoreCondition]:
        records = [record for node in self.nodes.values() for record in node.records.values()]
        return {record.number: StoreCondition(record, free_bytes=1 << 40) for record in records}

    def shard_files(self) -> list[Path]:
        return [file for node in self.nodes.values() for file in node.shard_files()]

    def temporary_files(self) -> list[Path]:
        return [file for node in self.nodes.values() for file in node.temporary_files()]


@asynccontextmanager
async def running_region(nodes: Sequence[PeerNode], *, answer_seconds: float = 30.0) -> AsyncIterator[Region]:
    """All nodes serve until the end of the block, except those that were killed."""
    for node in nodes:
        await node.start()
    region = Region(nodes, answer_seconds=answer_seconds)
    try:
        yield region
    finally:
        for node in nodes:
            node.speaks.set()
        await region.transport.close()
        for node in nodes:
            if node._server is not None:
                await node.kill()
            node.transport.close()


class Relay:
    """A way to a peer on which everything can be read and changed: `change` gets the bytes towards the peer."""

    def __init__(self, port: int) -> None:
        self._port = port
        self.sent = bytearray()
        self.change: Callable[[bytes], bytes] = lambda data: data
        self._writers: list[asyncio.StreamWriter] = []
        self._server: asyncio.Server | None = None
        self.port = 0

    async def open(self) -> None:
        self._server = await asyncio.start_server(self._link, "127.0.0.1", 0)
        self.port = self._server.sockets[0].getsockname()[1]

    async def close(self) -> None:
        assert self._server is not None
        self._server.close()
        self.cut()
        await self._server.wait_closed()

    def cut(self) -> None:
        for writer in self._writers:
            writer.transport.abort()
        self._writers.clear()

    async def _link(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        from_peer, to_peer = await asyncio.open_connection("127.0.0.1", self._port)
        self._writers += [writer, to_peer]
        await asyncio.gather(self._pass(reader, to_peer, towards=True), self._pass(from_peer, writer, towards=False))

    async def _pass(self, source: asyncio.StreamReader, sink: asyncio.StreamWriter, *, towards: bool) -> None:
        with suppress(OSError):
            while data := await source.read(1 << 16):
                if towards:
                    self.sent += data
                    data = self.change(data)
                sink.write(data)
        sink.close()
