"""Multipart uploads. Parts are sent concurrently, each with its own SHA-256 and its own retries."""

from __future__ import annotations

import hashlib
import logging
from collections.abc import AsyncGenerator, Callable, Coroutine, Sequence
from contextlib import aclosing
from typing import Any, Final, NamedTuple

from anvil.client import protocol as pb
from anvil.client.connection.methods import ABORT_UPLOAD, COMPLETE_UPLOAD, CREATE_UPLOAD, UPLOAD_PART
from anvil.client.errors import AnvilError, DataLoss, InvalidArgument, NotFound
from anvil.client.operations.bodies import Body, Progress
from anvil.client.operations.checkpoint import Begun, Checkpoint, Part
from anvil.client.operations.concurrency import side_by_side
from anvil.client.operations.conversions import written
from anvil.client.operations.session import Attempts, Session
from anvil.client.values import Written

logger = logging.getLogger("anvil.client")

MIB: Final = 1 << 20
PART_BYTES: Final = 16 * MIB
AT_ONCE: Final = 4
"""The number of parts sent concurrently. Each is held in memory until the store acknowledges it."""
LARGE_BYTES: Final = AT_ONCE * PART_BYTES
"""The minimum size for a multipart upload. Smaller bodies are just as fast in a single call."""
MOST_PARTS: Final = 10_000
_DOUBLED_EVERY: Final = 2000
"""The number of parts after which the part size doubles for a stream of unknown length.

This allows streams of nearly a terabyte.
"""

_ABORT_SECONDS: Final = 5.0


class _Data(NamedTuple):
    """The content of one part, as message-sized `pieces`, with its SHA-256 `digest`."""

    number: int
    pieces: Sequence[bytes]
    size: int
    digest: bytes


def bytes_of_part(number: int, size: int | None) -> int:
    """Return the size of part `number` for a body of `size` bytes, or of unknown length if `size` is None."""
    if size is None:
        return PART_BYTES << (number - 1) // _DOUBLED_EVERY
    most = -(-size // MOST_PARTS)
    return max(PART_BYTES, -(-most // MIB) * MIB)


def comes_in_parts(header: pb.PutObjectHeader, size: int | None) -> bool:
    """Return whether to use a multipart upload. Idempotency keys and some conditions require a single call."""
    conditions = header.conditions
    possible = not (header.idempotency_key or conditions.version_id or conditions.metadata)
    return possible and (size is None or size >= LARGE_BYTES)


async def put_in_parts(
    session: Session, header: pb.PutObjectHeader, body: Body, progress: Progress | None, checkpoint: Checkpoint
) -> Written:
    """Upload a body in parts. A failed upload can be resumed if there is a checkpoint, and is aborted otherwise."""
    disk = session.waits.disk
    what = hashlib.sha256(header.SerializeToString(deterministic=True)).hexdigest()
    if (found := await disk(checkpoint.read)) is not None:
        begun, parts = found
        if begun.what != what:
            await _abort(session, begun)
        else:
            await disk(checkpoint.begin, begun, parts.values())
            try:
                return await _Upload(session, header, begun, checkpoint, parts).put(body, progress)
            except NotFound as error:
                if error.reason != "NoSuchUpload" or not await body.rewind():
                    raise
    reply = await session.call(CREATE_UPLOAD, _create_request(header))
    begun = Begun(what, header.bucket, header.key, reply.upload_id)
    await disk(checkpoint.begin, begun)
    return await _Upload(session, header, begun, checkpoint, {}).put(body, progress)


class _Upload:
    """A multipart upload in progress. `there` holds the parts that an earlier process uploaded, by number."""

    def __init__(
        self,
        session: Session,
        header: pb.PutObjectHeader,
        begun: Begun,
        checkpoint: Checkpoint,
        there: dict[int, Part],
    ) -> None:
        self._session = session
        self._header = header
        self._begun = begun
        self._checkpoint = checkpoint
        self._there = there
        self._whole = hashlib.sha256()

    async def put(self, body: Body, progress: Progress | None) -> Written:
        parts: list[Part] = []
        sent = 0
        try:
            async with aclosing(side_by_side(self._session, self._jobs(body), AT_ONCE)) as ended:
                async for part in ended:
                    parts.append(part)
                    if part.number not in self._there:
                        await self._session.waits.disk(self._checkpoint.add, part)
                    sent += part.size
                    if progress is not None:
                        progress(sent, body.size)
            return await self._complete(sorted(parts, key=lambda part: part.number), sent)
        except BaseException:
            if not self._checkpoint.kept:
                await _abort(self._session, self._begun)
            raise

    async def _jobs(self, body: Body) -> AsyncGenerator[Callable[[Session], Coroutine[Any, Any, Part]], None]:
        async with aclosing(body.pieces()) as pieces:
            number, held, size = 1, list[bytes](), 0
            async for piece in pieces:
                held.append(piece)
                size += len(piece)
                if size >= bytes_of_part(number, body.size):
                    yield self._job(await self._session.waits.disk(self._digested, number, held, size))
                    number, held, size = number + 1, [], 0
            if held:
                yield self._job(await self._session.waits.disk(self._digested, number, held, size))
        if self._header.sha256 and self._whole.digest() != self._header.sha256:
            raise InvalidArgument(f"the SHA-256 of the body is {self._whole.hexdigest()}, not the given one")

    def _digested(self, number: int, pieces: Sequence[bytes], size: int) -> _Data:
        digest = hashlib.sha256()
        for piece in pieces:
            digest.update(piece)
            if self._header.sha256:
                self._whole.update(piece)
        return _Data(number, pieces, size, digest.digest())

    def _job(self, data: _Data) -> Callable[[Session], Coroutine[Any, Any, Part]]:
        there = self._there.get(data.number)
        same = there is not None and (there.size, there.sha256) == (data.size, data.digest.hex())

        async def job(session: Session) -> Part:
            return there if there is not None and same else await self._send(session, data)

        if not same:
            self._there.pop(data.number, None)
        return job

    async def _send(self, session: Session, data: _Data) -> Part:
        """Upload one part, with retries. This runs in the transport's event loop."""
        header = pb.UploadPartHeader(
            bucket=self._header.bucket,
            key=self._header.key,
            upload_id=self._begun.upload_id,
            number=data.number,
            size=data.size,
            sha256=data.digest,
        )
        attempts = Attempts(session)
        while True:
            upload = session.transport.upload(UPLOAD_PART, apart=session.apart)
            try:
                for place, piece in enumerate(data.pieces):
                    last = place == len(data.pieces) - 1
                    message = pb.UploadPartRequest(header=None if place else header, data=piece, last=last)
                    if not last and not await upload.write(message):
                        reply = await upload.answer()
                        break
                else:
                    reply = await upload.finish(message)
            except AnvilError as error:
                await attempts.after(error)
            except BaseException:
                await upload.cancel()
                raise
            else:
                return Part(data.number, data.size, data.digest.hex(), reply.etag)

    async def _complete(self, parts: Sequence[Part], size: int) -> Written:
        conditions = self._header.conditions
        request = pb.CompleteUploadRequest(
            bucket=self._header.bucket,
            key=self._header.key,
            upload_id=self._begun.upload_id,
            parts=[pb.UploadedPart(number=part.number, etag=part.etag) for part in parts],
            if_absent=conditions.absent,
            if_etag=conditions.etag,
            fence=conditions.fence if conditions.HasField("fence") else None,
        )
        reply = await self._session.call(COMPLETE_UPLOAD, request)
        result = written(reply)
        if result.size != size:
            raise DataLoss(f"{self._header.key!r} was stored with {result.size} bytes, and {size} were sent")
        await self._session.waits.disk(self._checkpoint.remove)
        return result


async def _abort(session: Session, begun: Begun) -> None:
    """Try to abort an upload. If that fails, its parts remain until the bucket's lifecycle removes them."""
    request = pb.AbortUploadRequest(bucket=begun.bucket, key=begun.key, upload_id=begun.upload_id)
    try:
        await session.waits.network(session.transport.call(ABORT_UPLOAD, request, _ABORT_SECONDS))
    except AnvilError as error:
        logger.warning("The upload %s of %r was not given up: %s", begun.upload_id, begun.key, error)


def _create_request(header: pb.PutObjectHeader) -> pb.CreateUploadRequest:
    return pb.CreateUploadRequest(
        bucket=header.bucket,
        key=header.key,
        headers=header.headers,
        metadata=header.metadata,
        tags=header.tags,
        storage_class=header.storage_class,
    )
