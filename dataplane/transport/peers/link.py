"""Manages the connections, authentication, timeouts and retries of requests to one peer.

A connection starts with a no-op HTTP request that upgrades it to the message protocol (`wire`).
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterator, Callable, Coroutine, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial
from time import monotonic
from typing import Any, NamedTuple, TypeVar
from weakref import WeakSet

import aiohttp
from yarl import URL

from dataplane.contracts.storage import Peer
from dataplane.net.resolver import CachingResolver
from dataplane.net.sessions import create_session
from dataplane.runtime.clock import SYSTEM_CLOCK, Clock
from dataplane.telemetry import metrics
from dataplane.transport.base import Buffer, StoreFailed
from dataplane.transport.latency import LatencyEstimator
from dataplane.transport.peers.auth import NONCE_BYTES, PeerKeys, SignedFields
from dataplane.transport.peers.bulk_window import BulkMessage
from dataplane.transport.peers.client_streams import PeerStream, PeerStreamPool, RejectedByPeerError
from dataplane.transport.peers.messages import (
    CALL,
    DELETE,
    LENGTHS,
    READ,
    READ_FILES,
    WRITE,
    WRITE_FILES,
    BadMessage,
    MessageAuthenticator,
    PeerMessage,
)
from dataplane.transport.peers.network_path import NetworkPath, is_outdated
from dataplane.transport.peers.wire import PROTOCOL

Result = TypeVar("Result")
Description = Mapping[str, Any]

MAX_CONNECTIONS = 1024
"""The maximum number of connections from one process to one peer.

Each write occupies one for its duration, and a worker serves no more requests than this.
"""
KEEPALIVE_SECONDS = 150.0
"""The idle timeout of a connection. It is below the peer's, so that requests do not race with a close.

It is long because a new connection to a distant peer takes many round trips to reach its full rate.
"""
CONNECT_SECONDS = 2.0
HANGS_AFTER_SECONDS = 1.0
DRAIN_SECONDS = 2.0
"""The time to wait for responses from a node that has left the cluster, and for abandoned responses."""
MAX_REASON_BYTES = 1000

_UPGRADE_HEADERS = {"Connection": "Upgrade", "Upgrade": PROTOCOL}
_SECONDS = {
    path: metrics.PEER_SECONDS.labels(path.rpartition("/")[2])
    for path in (WRITE, READ, LENGTHS, DELETE, READ_FILES, WRITE_FILES, CALL)
}


class PeerFailed(StoreFailed):
    """The peer is unreachable, timed out or rejected the request. The state of its stores is unknown."""

    affects_node = True


class PeerTimedOut(PeerFailed):
    """The peer made no progress with a request for too long."""

    is_timeout = True


_FAILURES = (aiohttp.ClientError, OSError, EOFError, BadMessage, RejectedByPeerError, PeerFailed)
"""The exceptions with which a request can fail. TimeoutError is a subclass of OSError."""


class PeerRequest(NamedTuple):
    """An HTTP request that the peer has accepted, and the authenticator for its messages."""

    response: aiohttp.ClientResponse
    seal: MessageAuthenticator


class Conversation(NamedTuple):
    """An exchange of related messages that has exclusive use of its connection."""

    stream: PeerStream
    response: PeerMessage
    """The response to the first message."""


class PeerSession:
    """The connections, keys and background tasks that a process's peer links share. Create it on the event loop."""

    def __init__(
        self, keys: PeerKeys, node_id: str, *, answer_seconds: float = 30.0, clock: Clock = SYSTEM_CLOCK
    ) -> None:
        """Create the session. `answer_seconds` limits the time without progress, and matches the drives' timeout."""
        self.keys = keys
        self.node_id = node_id
        self.answer_seconds = answer_seconds
        self.clock = clock
        self.links: WeakSet[PeerLink] = WeakSet()
        self._background_tasks: set[asyncio.Task[Any]] = set()
        self._resolver = CachingResolver()
        self.http = create_session(
            aiohttp.TCPConnector(
                limit=0, limit_per_host=MAX_CONNECTIONS, keepalive_timeout=KEEPALIVE_SECONDS, resolver=self._resolver
            ),
            read_bufsize=1 << 20,
            connect_seconds=CONNECT_SECONDS,
        )

    def set_secrets(self, secrets: Sequence[str]) -> None:
        """Replace the cluster secrets. Requests in progress finish on their connections."""
        before = self.keys.current
        self.keys.replace(secrets)
        if self.keys.current is not before:
            for link in self.links:
                link.switch_secret()

    def is_draining(self) -> bool:
        """Return whether a request still uses a connection from before the current secret."""
        return any(link.is_draining for link in self.links)

    def run_in_background(self, work: Coroutine[Any, Any, Result]) -> asyncio.Task[Result]:
        """Run `work` in a task that survives the cancellation of its caller. The work must have its own timeout."""
        task = asyncio.create_task(work)
        self._background_tasks.add(task)
        task.add_done_callback(self._background_tasks.discard)
        return task

    async def close(self) -> None:
        while self._background_tasks:
            await asyncio.wait(self._background_tasks)
        await self.http.close()
        await self._resolver.close()


class PeerLink:
    """The client for one peer, which exists while that peer is a cluster member."""

    def __init__(self, session: PeerSession, peer: Peer, report_health: Callable[[int | None, bool], None]) -> None:
        """Create the link.

        `report_health` reports health after each request, as (None, whether the peer responded) and as (store number,
        whether it accepted a shard).
        """
        self.session = session
        self._peer = peer
        self.report_health = report_health
        self._address = 0
        """The index of the peer address that last worked. `_secret` is the same for the cluster secrets."""
        self._secret = 0
        self.reads = LatencyEstimator()
        self.network = NetworkPath()
        self._drain_until = 0.0
        self._waiting: dict[asyncio.Timeout | PeerStream, float] = {}
        """The time of the start or the latest progress of each request that is waiting for a response."""
        self._streams = PeerStreamPool(keep_seconds=KEEPALIVE_SECONDS, most=MAX_CONNECTIONS)
        session.links.add(self)

    def switch_secret(self) -> None:
        """Send further requests on new connections that are signed with the current secret."""
        self._secret = 0
        self._streams.retire_all()

    @property
    def is_draining(self) -> bool:
        return self._streams.has_retired

    @property
    def hangs(self) -> bool:
        """Whether a request has made no progress for longer than a healthy peer would take."""
        late = asyncio.get_running_loop().time() - HANGS_AFTER_SECONDS
        return any(began < late for began in self._waiting.values())

    @property
    def peer(self) -> Peer:
        """The peer's current membership record."""
        return self._peer

    @peer.setter
    def peer(self, peer: Peer) -> None:
        if peer.addresses != self._peer.addresses:
            self._streams.close_idle()
        self._peer = peer

    def shorten_timeouts(self) -> None:
        """Shorten the timeouts and close idle connections, because the peer has left the cluster.

        It may be shutting down gracefully, so prompt responses are still accepted.
        """
        soon = self._drain_until = asyncio.get_running_loop().time() + DRAIN_SECONDS
        for waiting in self._waiting:
            waiting.reschedule(min(soon, waiting.when() or soon))
        self._streams.close()

    def _extend_timeout(self, waiting: asyncio.Timeout | PeerStream) -> None:
        """Restart the timeout of a request that has made progress."""
        if waiting in self._waiting and not (isinstance(waiting, asyncio.Timeout) and waiting.expired()):
            now = self._waiting[waiting] = asyncio.get_running_loop().time()
            waiting.reschedule(self._deadline(now))

    def _was_silent(self, waiting: asyncio.Timeout | PeerStream) -> bool:
        """Return whether a request whose connection has ended counts as timed out.

        A peer whose drive times out in the middle of a response can only end the connection.
        """
        return asyncio.get_running_loop().time() - self._waiting[waiting] > self.session.answer_seconds / 2

    def _deadline(self, now: float) -> float:
        seconds = self.session.answer_seconds
        return now + (min(seconds, DRAIN_SECONDS) if now < self._drain_until else seconds)

    async def request(
        self, path: str, description: Description, payload: Sequence[Buffer] = (), bulk: BulkMessage | None = None
    ) -> PeerMessage:
        """Send one message and return the response. Raises `PeerFailed`.

        With `bulk`, the request waits for room on the network path, and does not time out while its data moves.
        """
        if bulk is None:
            return await self._request(path, description, payload, None)
        await bulk.window.admit(bulk)
        try:
            return await self._request(path, description, payload, bulk)
        finally:
            bulk.close()

    async def _request(
        self, path: str, description: Description, payload: Sequence[Buffer], bulk: BulkMessage | None
    ) -> PeerMessage:
        while (stream := self._streams.take()) is not None:
            if (reply := await self._request_on(stream, path, description, payload, bulk)) is not None:
                return reply
        async with self.patience(path, [bulk]):
            begun = await self.start_conversation(path, description, payload, bulk)
            self.end(begun)
            return begun.response

    async def _request_on(
        self,
        stream: PeerStream,
        path: str,
        description: Description,
        payload: Sequence[Buffer],
        bulk: BulkMessage | None,
    ) -> PeerMessage | None:
        """Send a message on a pooled connection, with a cheaper version of the error handling in `patience`.

        Return None if the connection has ended, since the peer may have just closed it.
        """
        began = stream.loop.time()
        stream.reschedule(self._deadline(began))
        self._waiting[stream] = began
        if bulk is not None:
            bulk.on_progress = partial(self._extend_timeout, stream)
        try:
            abandon = partial(self._abandon_read, is_bulk=bulk is not None) if path == READ else None
            reply = await stream.request(path, description, payload, abandon, bulk)
        except ConnectionError as error:
            if self._was_silent(stream):
                raise self._record_failure(path, TimeoutError()) from error
            return None
        except _FAILURES as error:
            raise self._record_failure(path, error) from error
        finally:
            del self._waiting[stream]
            stream.reschedule(None)
        if bulk is not None:
            self.observe(stream)
        self._streams.release(stream)
        self._record_success(path, began)
        return reply

    def observe(self, stream: PeerStream) -> None:
        """Measure the path on a connection that has carried a large message."""
        self.network.sample_round_trip(stream)
        if self.network.begin_check(stream):
            self.session.run_in_background(self._check_path())

    async def _check_path(self) -> None:
        """Open a connection, and retire those that have adapted to a much shorter path than it finds."""
        with suppress(*_FAILURES):
            async with asyncio.timeout(CONNECT_SECONDS):
                stream = await self._connect()
            if not self.network.is_congested:
                self._streams.retire(partial(is_outdated, round_trip_seconds=stream.shortest_round_trip_seconds()))
            if self._streams.has_retired:
                self._streams.release(stream)
            else:
                stream.abort()  # It has not reached its full rate, and would be used before the others.

    def _abandon_read(self, stream: PeerStream, *, is_bulk: bool) -> None:
        """Drain the response in the background, which is cheaper than a new connection unless the link is full."""
        if is_bulk and self.network.is_congested:
            stream.abort()
        else:
            self.session.run_in_background(self._drain_response(stream))

    async def _drain_response(self, stream: PeerStream) -> None:
        stream.reschedule(stream.loop.time() + DRAIN_SECONDS)
        try:
            await stream.read_response()
        except _FAILURES:
            stream.abort()
        else:
            self._streams.release(stream)
        finally:
            stream.reschedule(None)

    async def start_conversation(
        self, path: str, description: Description, payload: Sequence[Buffer], bulk: BulkMessage | None
    ) -> Conversation:
        """Send the first message of an exchange and receive its response."""
        while True:
            pooled = self._streams.take()
            stream = pooled or await self._connect()
            try:
                return Conversation(stream, await stream.request(path, description, payload, bulk=bulk))
            except ConnectionError:
                # The peer may have just closed a pooled connection. Peer requests are idempotent, so retry.
                if pooled is None:
                    raise

    def end(self, conversation: Conversation) -> None:
        """Return a conversation's connection to the pool after its last response."""
        self._streams.release(conversation.stream)

    async def _connect(self) -> PeerStream:
        keys = self.session.keys.current
        response, seal = await self._offer_upgrade()
        stream = self._streams.adopt(response, seal.key)
        if keys is not self.session.keys.current:  # The secret was switched before the pool knew the connection.
            stream.abort()
            return await self._connect()
        try:
            await stream.read_response()
        except BaseException:
            stream.abort()
            raise
        self.network.sample_round_trip(stream)
        return stream

    async def _offer_upgrade(self) -> PeerRequest:
        while True:
            try:
                return await self._request_upgrade()
            except aiohttp.ConnectionTimeoutError:
                # A full link can drop the handshake. The peer is alive if other connections still carry data.
                if monotonic() - self.network.progressed_at > HANGS_AFTER_SECONDS:
                    raise

    @asynccontextmanager
    async def patience(
        self, path: str, messages: Sequence[BulkMessage | None] = ()
    ) -> AsyncIterator[Callable[[], None]]:
        """Apply the response timeout to the block, and raise timeouts and transport errors as `PeerFailed`.

        The timeout restarts when one of the messages makes progress, or when the block calls the yielded function.
        """
        began = asyncio.get_running_loop().time()
        try:
            async with asyncio.timeout_at(self._deadline(began)) as waiting:
                self._waiting[waiting] = began
                extend_timeout = partial(self._extend_timeout, waiting)
                for bulk in filter(None, messages):
                    bulk.on_progress = extend_timeout
                try:
                    yield extend_timeout
                except ConnectionError as error:
                    if self._was_silent(waiting):
                        raise TimeoutError from error
                    raise
                finally:
                    del self._waiting[waiting]
                    for bulk in filter(None, messages):
                        bulk.on_progress = None
        except _FAILURES as error:
            raise self._record_failure(path, error) from error
        self._record_success(path, began)

    def _record_success(self, path: str, began: float) -> None:
        _SECONDS[path].observe(asyncio.get_running_loop().time() - began)
        self.report_health(None, True)

    def _record_failure(self, path: str, error: Exception) -> PeerFailed:
        metrics.PEER_FAILURES.labels(path.rpartition("/")[2]).inc()
        self.report_health(None, False)
        if isinstance(error, PeerFailed):
            return PeerFailed(str(error))
        if isinstance(error, TimeoutError):
            return PeerTimedOut(f"the node {self.peer.node_id}: it did not answer in time")
        return PeerFailed(f"the node {self.peer.node_id}: {str(error) or repr(error)}")

    async def _request_upgrade(self) -> PeerRequest:
        """Send the HTTP request that opens a connection, and return when the peer has switched protocols.

        Each address and cluster secret is tried in turn. Raises `PeerFailed` or aiohttp's errors.
        """
        addresses, keys = self.peer.addresses, self.session.keys
        secret = self._secret  # Concurrent requests must not advance each other's attempts.
        for left in reversed(range(len(addresses) + len(keys))):
            authorization, seal = self._sign(LENGTHS, secret)
            body = b"".join(seal.seal({"names": []}))
            headers = {"Authorization": authorization, **_UPGRADE_HEADERS}
            host, port = addresses[self._address % len(addresses)]
            url = URL.build(scheme="http", host=host, port=port, path=LENGTHS)
            try:
                response = await self.session.http.post(url, data=body, headers=headers, allow_redirects=False)
            except aiohttp.ClientConnectorError, aiohttp.ConnectionTimeoutError:
                self._address += 1
                if left < len(keys) or len(addresses) == 1:
                    raise
            except aiohttp.ClientConnectionError:
                if not left:
                    raise
            else:
                if response.status == 101:
                    return PeerRequest(response, seal)
                await self._handle_rejection(response)
                secret = self._secret = (secret + 1) % len(keys)
        raise PeerFailed(f"the node {self.peer.node_id} does not know our CLUSTER_SECRET")

    def _sign(self, path: str, secret: int) -> tuple[str, MessageAuthenticator]:
        session, peer = self.session, self.peer
        milliseconds = int(session.clock.now().timestamp() * 1000)
        call = SignedFields("POST", path, session.node_id, peer.node_id, milliseconds, os.urandom(NONCE_BYTES).hex())
        authorization, key = session.keys.sign(call, secret % len(session.keys))
        return authorization, MessageAuthenticator(key, asks=True)

    async def _handle_rejection(self, response: aiohttp.ClientResponse) -> None:
        """Raise `PeerFailed` for any rejection but a 403, after which the caller tries the next cluster secret.

        During a rotation, a peer may have only one of the two secrets.
        """
        async with response:
            reason = (await response.content.read(MAX_REASON_BYTES)).decode(errors="replace")
        if response.status != 403:
            raise PeerFailed(f"the node {self.peer.node_id} refused: {reason or response.status}")
