"""Sends replicas to the region that has their destination bucket. `replica_receiver.py` is the other end."""

from __future__ import annotations

import asyncio
import time
from collections import defaultdict
from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from contextlib import ExitStack, aclosing
from functools import cache, cached_property, partial
from inspect import AGEN_RUNNING, getasyncgenstate
from typing import Any, Final, cast

import aiohttp

from dataplane.access.mandates import Mandate, write_mandate
from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.paused_regions import PAUSED
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import DecryptionError, KeyRing
from dataplane.errors import DomainError, EncryptionKeyMissing
from dataplane.net.sessions import describe_failure
from dataplane.replication.attempt import DestinationDownError, PermanentReplicationError, ReplicationError
from dataplane.replication.replica_writer import ReplicaOrder
from dataplane.standby.channel import MessageReader, MessageWriter
from dataplane.tasks.registry import TaskPostponed
from s3gateway.delegation.inert_metadata import has_replicated_target
from s3gateway.delegation.replica_messages import REPLICA_PATH, REQUEST, SMALL_BYTES, Failure, write_version
from s3gateway.http.errors import S3Error
from s3gateway.operations.links import is_link
from s3gateway.regions.forwarded_requests import RegionKeys, WrappedRequest
from s3gateway.regions.links import PIECE_BYTES, SILENT, RegionLink, RegionLinks
from s3gateway.regions.relay import RemoteResponse
from s3gateway.regions.relay_header import RELAY_HEADER
from s3gateway.settings import GatewaySettings

CALLS_PER_REGION: Final = 32
"""The number of concurrent requests, which leaves the other region's slots to its clients."""
LATER_SECONDS: Final = 5.0
_PAUSED_SECONDS: Final = 300.0
_POST: Final = WrappedRequest("POST", REPLICA_PATH, {RELAY_HEADER: b"replica"})
_ERRORS: Final = {
    Failure.DOWN: DestinationDownError,
    Failure.PERMANENT: PermanentReplicationError,
    Failure.VERSION: ReplicationError,
}

Reader = Callable[[], AsyncGenerator[bytes | memoryview]]


class _ContentNeededError(Exception):
    pass


class ReplicaSender:
    """Implements `dataplane.replication.bucket_target.OtherRegions`. It needs no key or connection until called."""

    def __init__(
        self,
        settings: GatewaySettings,
        server_keys: Callable[[], tuple[str, dict[str, bytes]]],
        refresh: Callable[[], Awaitable[None]],
    ) -> None:
        """Create the sender. `refresh` brings the regions' addresses and releases in `settings` up to date."""
        self._settings = settings
        self._server_keys = cache(server_keys)
        self._refresh = refresh
        self._links: RegionLinks | None = None
        self._slots: dict[str, asyncio.Semaphore] = defaultdict(partial(asyncio.Semaphore, CALLS_PER_REGION))

    @cached_property
    def _envelope(self) -> Envelope:
        return Envelope(KeyRing(*self._server_keys()))

    async def aclose(self) -> None:
        if self._links is not None:
            await self._links.close()

    def sink(self, target: BucketRecord, mandate: Mandate) -> _RegionSink:
        return _RegionSink(partial(self._call, target, mandate))

    async def check(self, target: BucketRecord, mandate: Mandate, prefixes: Sequence[tuple[str, bool]]) -> None:
        await self._refresh()
        if problem := self._release_problem(self._settings.region) or self._release_problem(target.region):
            raise S3Error("InvalidRequest", problem)
        try:
            await self._call(target, mandate, {"operation": "check", "prefixes": prefixes})
        except TaskPostponed as error:
            raise DestinationDownError(str(error)) from None

    def _release_problem(self, region: str) -> str:
        if region not in self._settings.outdated_regions:
            return ""
        return (
            f"The region {region!r} has nodes of version 0.4, which cannot replicate between regions. Ask an "
            "administrator to upgrade them, or to register a remote."
        )

    async def _call(
        self, target: BucketRecord, mandate: Mandate, request: dict[str, Any], read: Reader | None = None
    ) -> Any:
        """Return the result of an operation in the target's region, or raise its failure."""
        await self._refresh()
        if target.region in self._settings.paused_regions:
            raise TaskPostponed(PAUSED, _PAUSED_SECONDS)
        if problem := self._release_problem(target.region):
            raise DestinationDownError(problem)
        async with self._slots[target.region]:
            head = {**request, "target": target.id, "target_term": target.term, "mandate": write_mandate(mandate)}
            message = _Message(self._envelope, head | {"time": time.time(), "has_content": read is not None}, read)
            answer = await self._exchange(target.region, message)
        match answer.get("failure"):
            case None:
                return answer["result"]
            case Failure.CONTENT_NEEDED:
                raise _ContentNeededError
            case Failure.LATER:
                raise TaskPostponed(answer["message"], LATER_SECONDS)
            case Failure.RULES:
                raise S3Error(answer["code"], answer["message"])
            case failure:
                raise _ERRORS.get(failure, ReplicationError)(answer["message"])

    async def _exchange(self, region: str, message: _Message) -> dict[str, Any]:
        async def attempt(link: RegionLink) -> RemoteResponse:
            return RemoteResponse(link, await link.request(_POST, await message.body(link.heard)), ExitStack())

        self._links = self._links or RegionLinks(self._settings, RegionKeys(*self._server_keys()))
        try:
            async with aclosing(await self._links.send(region, attempt, needs_tls=False)) as response:
                if (status := response.head.status) == 200:
                    reader = MessageReader(self._envelope, message.response_binding, response)
                    [answer] = [frame async for frame in reader.frames()]
                    assert isinstance(answer, dict)
                    return answer
            advice = ". Both regions need the same server keys" if status == 403 else ""
            why = f"it answered with the status {status}{advice}"
        except S3Error as error:
            raise DestinationDownError(error.message) from None
        except (aiohttp.ClientError, TimeoutError, DecryptionError, EncryptionKeyMissing) as error:
            why = SILENT if isinstance(error, TimeoutError) else f"the connection failed ({describe_failure(error)})"
        finally:
            await message.close()
        raise message.read_error or DestinationDownError(f"The bucket's region {region!r} is unreachable: {why}.")


class _Message:
    """An encrypted request. It has an end only if all of its content was read and verified."""

    def __init__(self, envelope: Envelope, head: dict[str, Any], read: Reader | None) -> None:
        self._envelope = envelope
        self._head = head
        self._read = read
        self._pieces: AsyncGenerator[bytes] | None = None
        self.response_binding = b""
        self.read_error: DomainError | None = None
        """Why the original could not be read, which the HTTP client reports as a failed connection."""

    async def body(self, on_progress: Callable[[], None]) -> bytes | AsyncGenerator[bytes]:
        await self.close()
        self._pieces = self._generate(on_progress)
        if self._read is None or self._head["source"]["size"] <= SMALL_BYTES:
            return b"".join([piece async for piece in self._pieces])
        return self._pieces

    async def close(self) -> None:
        if self._pieces is not None and getasyncgenstate(self._pieces) != AGEN_RUNNING:  # Else its task is cancelled.
            await self._pieces.aclose()

    async def _generate(self, on_progress: Callable[[], None]) -> AsyncGenerator[bytes]:
        writer = MessageWriter(self._envelope, REQUEST)
        self.response_binding = writer.response_binding
        yield writer.begin() + writer.write(self._head)
        if self._read is not None:
            try:
                async with aclosing(self._read()) as pieces:
                    async for piece in pieces:
                        for start in range(0, len(piece), PIECE_BYTES):
                            yield writer.write(bytes(piece[start : start + PIECE_BYTES]))
                            on_progress()
                        del piece  # `ObjectStore.read` requires this.
            except DomainError as error:
                self.read_error = error
                raise
        yield writer.end()


class _RegionSink:
    def __init__(self, call: Callable[..., Awaitable[Any]]) -> None:
        self._call = call

    async def apply(self, order: ReplicaOrder) -> list[str] | None:
        source = order.source
        is_sound_link = (
            source is not None
            and is_link(source)
            and await has_replicated_target(order.bucket, source, order.is_replicated)
        )
        request = {
            "operation": "apply",
            "bucket": order.bucket.id,
            "term": order.bucket.term,
            "change": order.change,
            "key": order.key,
            "replica_id": order.replica_id,
            "source": None if source is None else write_version(source),
            "is_sound_link": is_sound_link,
            "storage_class": order.storage_class,
            "create": order.create,
        }
        read = None if source is None else partial(order.delegate.read, source, 0, source.size)
        is_sent = source is not None and source.size <= SMALL_BYTES and not order.is_known
        try:
            omitted = await self._call(request, read if is_sent else None)
        except _ContentNeededError:
            omitted = await self._call(request, read)
        return cast("list[str] | None", omitted)

    async def is_deleted(self, key: str) -> bool:
        return bool(await self._call({"operation": "is deleted", "key": key}))
