"""Writes the replicas that other regions send, with the rights that the rule's author has now."""

from __future__ import annotations

import time
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing
from typing import Any

from dataplane.access.mandates import read_mandate
from dataplane.contracts.buckets import BucketRecord
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import DecryptionError
from dataplane.errors import (
    DomainError,
    EncryptionKeyMissing,
    IncompleteBody,
    Overloaded,
    Unavailable,
    VaultUnavailable,
)
from dataplane.metadata.database.pool import MetadataPool
from dataplane.objects.reread import ForeignContent
from dataplane.replication.attempt import (
    DestinationDownError,
    PermanentReplicationError,
    ReplicationError,
    redact_key,
)
from dataplane.replication.receipts import OutOfTurnError, Receipt, ReplicaReceipts, Stamp
from dataplane.replication.replica_writer import ReplicaOrder, ReplicaWriter
from dataplane.replication.rows import ReplicationRows
from dataplane.runtime.piece_buffer import PieceBuffer
from dataplane.standby.channel import Frame, MessageReader, MessageWriter
from s3gateway.admission.inflight import InflightRequest
from s3gateway.admission.memory import copy_memory
from s3gateway.delegation.delegates import GatewayDelegates, IdentityLookup
from s3gateway.delegation.replica_messages import MAX_FRAME_BYTES, REQUEST, SMALL_BYTES, Failure, read_version
from s3gateway.http.errors import S3Error
from s3gateway.http.response import Response
from s3gateway.http.stream import RequestStream
from s3gateway.regions.relay_header import MAX_AGE_SECONDS
from s3gateway.services import GatewayServices

Request = dict[str, Any]


class _ContentNeededError(Exception):
    """The replica has passed all checks, and the request has come without its content."""


class ReplicaReceiver:
    def __init__(
        self, services: GatewayServices, identities: IdentityLookup, pool: MetadataPool, envelope: Envelope
    ) -> None:
        self._services = services
        self._identities = identities
        self._delegates = GatewayDelegates(services, identities)
        self._rows = ReplicationRows(pool)
        self._receipts = ReplicaReceipts(pool, MAX_AGE_SECONDS)
        self._envelope = envelope

    async def __call__(self, stream: RequestStream, flight: InflightRequest) -> Response:
        """Serve a request. Raises AccessDenied unless a holder of the server key has made it."""
        reader = MessageReader(self._envelope, REQUEST, _pieces(stream))
        async with aclosing(reader.frames(MAX_FRAME_BYTES)) as frames:
            try:
                request = await anext(frames)
            except DecryptionError, EncryptionKeyMissing:
                raise S3Error("AccessDenied", "Only the regions of this deployment can send replicas.") from None
            assert isinstance(request, dict)
            answer = await self._answer(request, frames, flight)
        writer = MessageWriter(self._envelope, reader.response_binding)
        return Response(200, [], writer.begin() + writer.write(answer) + writer.end())

    async def _answer(self, request: Request, frames: AsyncIterator[Frame], flight: InflightRequest) -> dict[str, Any]:
        try:
            return {"result": await self._run(request, frames, flight)}
        except _ContentNeededError:
            return {"failure": Failure.CONTENT_NEEDED}
        except OutOfTurnError as error:
            return {"failure": Failure.LATER, "message": str(error)}
        except S3Error as error:
            return {"failure": Failure.RULES, "code": error.code, "message": error.message}
        except (DomainError, ReplicationError) as error:
            return {"failure": _failure_of(error), "message": redact_key(str(error), request.get("key", ""))}

    async def _run(self, request: Request, frames: AsyncIterator[Frame], flight: InflightRequest) -> object:
        if (skew := abs(time.time() - request["time"])) > MAX_AGE_SECONDS:
            raise DestinationDownError(f"The clocks of the regions differ by {skew:.0f} seconds. Correct them.")
        if (target := await self._delegates.bucket(request["target"])) is None:
            region = self._services.settings.region
            raise DestinationDownError(f"The region {region!r} does not serve the destination at the moment.")
        writer = ReplicaWriter(self._services.objects, target, self._rows)
        match request["operation"]:
            case "check":
                await self._delegates.check_destination(read_mandate(request["mandate"]), target, request["prefixes"])
                return None
            case "is deleted":
                return await writer.is_deleted(request["key"])
            case "apply":
                bucket = await self._source_bucket(request, target)
                names = (bucket.id, target.id, request["key"], request["replica_id"])
                stamp = Stamp(request["term"], request["change"], request["time"])
                async with self._receipts.turn(names, stamp) as receipt:
                    order = await self._order(request, bucket, frames, receipt, flight)
                    await receipt.keep()  # It may have waited for memory.
                    return await writer.apply(order)
            case unknown:
                raise DestinationDownError(f"The destination's region does not know {unknown!r}. Upgrade its nodes.")

    async def _source_bucket(self, request: Request, target: BucketRecord) -> BucketRecord:
        bucket: BucketRecord | None = await self._identities.bucket_by_id(request["bucket"])
        if bucket is None:
            raise DestinationDownError("The destination's region does not know the source bucket.")
        # A bucket that has changed its region since may have had newer messages, of which this region has no receipts.
        if request["term"] < bucket.term or request["target_term"] != target.term:
            raise OutOfTurnError
        return bucket

    async def _order(
        self,
        request: Request,
        bucket: BucketRecord,
        frames: AsyncIterator[Frame],
        receipt: Receipt,
        flight: InflightRequest,
    ) -> ReplicaOrder:
        delegate = await self._delegates.acting_for(read_mandate(request["mandate"]))
        source = content = None
        if request["source"] is not None:
            source, parts = read_version(bucket.id, request["source"])
            has_content = request["has_content"]
            if has_content and source.size > SMALL_BYTES:
                await flight.hold(copy_memory(source.size, self._services.settings))
            read = _Content(frames, source.size, receipt).read if has_content else _ask_for_content
            content = ForeignContent(parts, read)

        async def is_replicated(_key: str, _version_id: str | None) -> bool:
            return bool(request["is_sound_link"])

        return ReplicaOrder(
            bucket,
            request["key"],
            request["replica_id"],
            source,
            delegate,
            is_replicated,
            request["storage_class"],
            request["create"],
            request["change"],
            content=content,
        )


class _Content:
    """The content in a request. Its last bytes wait for the message's end, with which the sender vouches for it."""

    def __init__(self, frames: AsyncIterator[Frame], size: int, receipt: Receipt) -> None:
        self._frames = frames
        self._receipt = receipt
        self._size = size
        self._received = 0
        self._buffer = PieceBuffer()

    async def read(self, count: int) -> AsyncGenerator[bytes]:
        while count:
            if not self._buffer.size:
                self._buffer.add(await self._next())
                await self._receipt.keep()
            piece = self._buffer.pop(min(count, self._buffer.size))
            count -= len(piece)
            yield piece

    async def _next(self) -> bytes:
        try:
            frame = await anext(self._frames, None)
            if isinstance(frame, bytes):
                self._received += len(frame)
                if self._received < self._size or (self._received == self._size and not await anext(self._frames, b"")):
                    return frame
        except DecryptionError as error:
            raise IncompleteBody(self._size, self._received) from error
        raise IncompleteBody(self._size, self._received)


async def _ask_for_content(count: int) -> AsyncGenerator[bytes]:
    if count:
        raise _ContentNeededError
    yield b""


async def _pieces(stream: RequestStream) -> AsyncGenerator[bytes]:
    while piece := await stream.read():
        yield piece


def _failure_of(error: DomainError | ReplicationError) -> Failure:
    if isinstance(error, VaultUnavailable | Overloaded):
        return Failure.LATER
    if isinstance(error, DestinationDownError | Unavailable):
        return Failure.DOWN
    return Failure.PERMANENT if isinstance(error, PermanentReplicationError) else Failure.VERSION
