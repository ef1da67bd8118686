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
from anvil.client.operations.bodies import Progress, UploadBody
from anvil.client.operations.checkpoint import Checkpoint, CheckpointHeader, CheckpointPart
from anvil.client.operations.concurrency import run_concurrently
from anvil.client.operations.conversions import write_result
from anvil.client.operations.session import ClientSession, RetryState
from anvil.client.values import Written

logger = logging.getLogger("anvil.client")

MIB: Final = 1 << 20
PART_BYTES: Final = 16 * MIB
CONCURRENCY: Final = 4
"""The number of parts sent concurrently. Each is held in memory until the store acknowledges it."""
MULTIPART_THRESHOLD_BYTES: Final = CONCURRENCY * PART_BYTES
"""The minimum size for a multipart upload. Smaller bodies are just as fast in a single call."""
MAX_PARTS: Final = 10_000
_DOUBLED_EVERY: Final = 2000
"""The number of parts after which the part size doubles for a stream of unknown length.

This allows streams of nearly a terabyte.
"""

_ABORT_SECONDS: Final = 5.0


class _PartData(NamedTuple):
    """The content of one part, as message-sized `pieces`, with its SHA-256 `digest`."""

    number: int
    pieces: Sequence[bytes]
    size: int
    digest: bytes


def part_size(number: int, size: int | None) -> int:
    """Return the size of part `number` for a body of `size` bytes, or of unknown length if `size` is None."""
    if size is None:
        return PART_BYTES << (number - 1) // _DOUBLED_EVERY
    needed = -(-size // MAX_PARTS)
    return max(PART_BYTES, -(-needed // MIB) * MIB)


def should_use_multipart(header: pb.PutObjectHeader, size: int | None) -> bool:
    """Return whether to use a multipart upload. Idempotency keys and some conditions require a single call."""
    conditions = header.conditions
    possible = not (header.idempotency_key or conditions.version_id or conditions.metadata)
    return possible and (size is None or size >= MULTIPART_THRESHOLD_BYTES)


async def put_multipart(
    session: ClientSession,
    header: pb.PutObjectHeader,
    body: UploadBody,
    progress: Progress | None,
    checkpoint: Checkpoint,
) -> Written:
    """Upload a body in parts. A failed upload can be resumed if there is a checkpoint, and is aborted otherwise."""
    disk = session.waits.disk
    fingerprint = hashlib.sha256(header.SerializeToString(deterministic=True)).hexdigest()
    if (found := await disk(checkpoint.read)) is not None:
        upload_info, parts = found
        if upload_info.what != fingerprint:
            await _abort(session, upload_info)
        else:
            await disk(checkpoint.begin, upload_info, parts.values())
            try:
                return await _MultipartUpload(session, header, upload_info, checkpoint, parts).put(body, progress)
            except NotFound as error:
                if error.reason != "NoSuchUpload" or not await body.rewind():
                    raise
    reply = await session.call(CREATE_UPLOAD, _create_request(header))
    upload_info = CheckpointHeader(fingerprint, header.bucket, header.key, reply.upload_id)
    await disk(checkpoint.begin, upload_info)
    return await _MultipartUpload(session, header, upload_info, checkpoint, {}).put(body, progress)


class _MultipartUpload:
    """A multipart upload in progress. `uploaded` holds the parts that an earlier process uploaded, by number."""

    def __init__(
        self,
        session: ClientSession,
        header: pb.PutObjectHeader,
        upload_info: CheckpointHeader,
        checkpoint: Checkpoint,
        uploaded: dict[int, CheckpointPart],
    ) -> None:
        self._session = session
        self._header = header
        self._upload_info = upload_info
        self._checkpoint = checkpoint
        self._uploaded = uploaded
        self._body_hash = hashlib.sha256()

    async def put(self, body: UploadBody, progress: Progress | None) -> Written:
        parts: list[CheckpointPart] = []
        sent = 0
        try:
            async with aclosing(run_concurrently(self._session, self._jobs(body), CONCURRENCY)) as results:
                async for part in results:
                    parts.append(part)
                    if part.number not in self._uploaded:
                        await self._session.waits.disk(self._checkpoint.add, part)
                    sent += part.size
                    if progress is not None:
                        progress(sent, body.size)
            return await self._complete(sorted(parts, key=lambda part: part.number), sent)
        except BaseException:
            if not self._checkpoint.kept:
                await _abort(self._session, self._upload_info)
            raise

    async def _jobs(
        self, body: UploadBody
    ) -> AsyncGenerator[Callable[[ClientSession], Coroutine[Any, Any, CheckpointPart]]]:
        async with aclosing(body.pieces()) as pieces:
            number, buffered, size = 1, list[bytes](), 0
            async for piece in pieces:
                buffered.append(piece)
                size += len(piece)
                if size >= part_size(number, body.size):
                    yield self._job(await self._session.waits.disk(self._hash_part, number, buffered, size))
                    number, buffered, size = number + 1, [], 0
            if buffered:
                yield self._job(await self._session.waits.disk(self._hash_part, number, buffered, size))
        if self._header.sha256 and self._body_hash.digest() != self._header.sha256:
            raise InvalidArgument(f"the SHA-256 of the body is {self._body_hash.hexdigest()}, not the given one")

    def _hash_part(self, number: int, pieces: Sequence[bytes], size: int) -> _PartData:
        digest = hashlib.sha256()
        for piece in pieces:
            digest.update(piece)
            if self._header.sha256:
                self._body_hash.update(piece)
        return _PartData(number, pieces, size, digest.digest())

    def _job(self, data: _PartData) -> Callable[[ClientSession], Coroutine[Any, Any, CheckpointPart]]:
        uploaded = self._uploaded.get(data.number)
        same = uploaded is not None and (uploaded.size, uploaded.sha256) == (data.size, data.digest.hex())

        async def job(session: ClientSession) -> CheckpointPart:
            return uploaded if uploaded is not None and same else await self._send(session, data)

        if not same:
            self._uploaded.pop(data.number, None)
        return job

    async def _send(self, session: ClientSession, data: _PartData) -> CheckpointPart:
        """Upload one part, with retries. This runs in the transport's event loop."""
        header = pb.UploadPartHeader(
            bucket=self._header.bucket,
            key=self._header.key,
            upload_id=self._upload_info.upload_id,
            number=data.number,
            size=data.size,
            sha256=data.digest,
        )
        attempts = RetryState(session)
        while True:
            upload = session.transport.upload(UPLOAD_PART, apart=session.apart)
            try:
                for index, piece in enumerate(data.pieces):
                    last = index == len(data.pieces) - 1
                    message = pb.UploadPartRequest(header=None if index else header, data=piece, last=last)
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
                return CheckpointPart(data.number, data.size, data.digest.hex(), reply.etag)

    async def _complete(self, parts: Sequence[CheckpointPart], size: int) -> Written:
        conditions = self._header.conditions
        request = pb.CompleteUploadRequest(
            bucket=self._header.bucket,
            key=self._header.key,
            upload_id=self._upload_info.upload_id,
            parts=[pb.UploadedPart(number=part.number, etag=part.etag) for part in parts],
            if_absent=conditions.absent,
            if_etag=conditions.etag,
            fence=conditions.fence if conditions.HasField("fence") else None,
        )
        reply = await self._session.call(COMPLETE_UPLOAD, request)
        result = write_result(reply)
        if result.size != size:
            raise DataLoss(f"{self._header.key!r} was stored with {result.size} bytes, and {size} were sent")
        await self._session.waits.disk(self._checkpoint.remove)
        return result


async def _abort(session: ClientSession, upload_info: CheckpointHeader) -> None:
    """Try to abort an upload. If that fails, its parts remain until the bucket's lifecycle removes them."""
    request = pb.AbortUploadRequest(bucket=upload_info.bucket, key=upload_info.key, upload_id=upload_info.upload_id)
    try:
        await session.waits.network(session.transport.call(ABORT_UPLOAD, request, _ABORT_SECONDS))
    except AnvilError as error:
        logger.warning("The upload %s of %r was not given up: %s", upload_info.upload_id, upload_info.key, error)


def _create_request(header: pb.PutObjectHeader) -> pb.CreateUploadRequest:
    return pb.CreateUploadRequest(
        bucket=header.bucket,
        key=header.key,
        headers=header.headers,
        metadata=header.metadata,
        tags=header.tags,
        storage_class=header.storage_class,
    )
