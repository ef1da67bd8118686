"""Implements `anvil.v1.StreamService`. Each appended record is an object until the stream is sealed into one."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Sequence
from contextlib import aclosing
from dataclasses import replace
from typing import Any, Final

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.guards import Fence, PutBefore, WriteGuards
from dataplane.contracts.objects import DeleteItem
from dataplane.contracts.pages import ListedVersion
from dataplane.errors import (
    AccessDenied,
    InvalidArgument,
    NoSuchKey,
    OperationAborted,
    PreconditionFailed,
    StreamSealed,
)
from dataplane.native import object_messages as values
from dataplane.native.authentication import CallAuthenticator
from dataplane.native.authorizer import AccessRequest, AuthorizedCall, Authorizer, NativeCaller
from dataplane.native.changes import change_number
from dataplane.native.interceptors.metering import usage_of_call
from dataplane.native.message_body import MessageBody
from dataplane.native.stream_records import (
    FOLDER,
    START,
    RecordLister,
    RecordPosition,
    StoredRecord,
    parse_position,
    record_key,
    require_space,
)
from dataplane.native.v1 import objects_pb2, streams_pb2_grpc
from dataplane.native.v1 import streams_pb2 as messages
from dataplane.objects.bytes_body import BytesBody
from dataplane.objects.results import PutResult
from dataplane.objects.store import ObjectStore

MAX_ATTEMPTS: Final = 32
"""The maximum number of attempts for an append. Each failed attempt means that another writer succeeded."""
READ_CONCURRENCY: Final = 8
"""The number of records that are read concurrently. Each takes up to `MAX_PIECE_BYTES` of memory."""


class StreamServicer(streams_pb2_grpc.StreamServiceServicer):
    def __init__(self, callers: CallAuthenticator, authorizer: Authorizer, objects: ObjectStore) -> None:
        self._callers = callers
        self._authorizer = authorizer
        self._objects = objects
        self._records = RecordLister(objects)

    # --- Calls ---

    async def AppendRecord(self, request: messages.AppendRecordRequest, context: Any) -> messages.AppendRecordResponse:
        if not 1 <= len(request.data) <= values.MAX_PIECE_BYTES:
            raise InvalidArgument("data", f"{len(request.data)} bytes", f"a record has 1 to {values.MAX_PIECE_BYTES}")
        usage_of_call().received_bytes += len(request.data)
        token = values.put_token_of(request)
        fence = Fence(request.lease, request.lease_token) if request.lease else None
        caller, bucket = await self._authorize_write(request, context)
        former = await self._objects.previous_put(bucket, token) if token is not None else None
        if former is None:
            guards = WriteGuards(if_none_match=True, token=token, fence=fence)
            try:
                position = await self._append(caller, bucket, request.stream, request.data, guards)
                return messages.AppendRecordResponse(offset=position.offset)
            except PutBefore as done:  # A concurrent attempt finished first.
                former = done.former
        previous_position = parse_position(former.key or "")
        if previous_position is None:
            raise InvalidArgument("idempotency_key", request.idempotency_key, "it was used for a put; use another one")
        return messages.AppendRecordResponse(offset=previous_position.offset)

    async def ReadRecords(self, request: messages.ReadRecordsRequest, context: Any) -> None:
        """Stream the records from an offset. Like `GetObject`, it writes to the context instead of yielding."""
        limit = values.page_size_of(request.limit)
        if not 0 <= request.offset < 10**10:
            raise InvalidArgument("offset", request.offset, "give that of a record, or the end of the last one")
        values.require_key(request.stream)
        first = AccessRequest(
            await self._callers.caller(context), "GetObject", request.bucket, record_key(request.stream, START)
        )
        async with self._authorizer.admit(first) as admitted:
            found = await self._records.page(admitted.bucket, request.stream, request.offset, limit)
            if not found and await self._records.last(admitted.bucket, request.stream) is None:
                raise NoSuchKey(request.stream)
            if found and not found[0].size and found[0].position.offset > request.offset:
                raise StreamSealed(request.stream)
            await admitted.hold(READ_CONCURRENCY * values.MAX_PIECE_BYTES)
            async with aclosing(self._read(admitted, found)) as replies:
                async for reply in replies:
                    await admitted.sending(len(reply.data))
                    await context.write(reply)

    async def SealStream(self, request: messages.SealStreamRequest, context: Any) -> messages.SealStreamResponse:
        """Close a stream, combine its records into one object and delete them.

        The end marker is written before anything is read, and the object is complete before any record is deleted, so
        an interrupted call can be retried.
        """
        caller, bucket = await self._authorize_write(request, context)
        end = await self._ensure_end_marker(caller, bucket, request.stream)
        [first] = await self._records.page(bucket, request.stream, 0, 1)
        sealed = await (
            self._concatenate(caller, request, end)
            if first.position == START
            else self._sealed_object(caller, request, end)
        )
        change = await self._delete(caller, bucket, request.stream, end)
        version_id = values.format_version_id(sealed.version_id)
        response = messages.SealStreamResponse(version_id=version_id, etag=sealed.etag, size=sealed.size, change=change)
        response.last_modified.FromDatetime(sealed.last_modified)
        return response

    # --- Writing ---

    async def _authorize_write(self, request: Any, context: Any) -> tuple[NativeCaller, BucketRecord]:
        """Check that the caller may write the first record, and return the caller and the bucket.

        Each record is authorized again when it is written.
        """
        values.require_key(request.stream)
        caller = await self._callers.caller(context)
        key, headers = record_key(request.stream, START), values.headers_of_conditions(WriteGuards(if_none_match=True))
        first = AccessRequest(caller, "PutObject", request.bucket, key, headers=headers, logged_as="REST.POST.STREAM")
        return caller, await self._authorizer.check(first)

    async def _append(
        self, caller: NativeCaller, bucket: BucketRecord, stream: str, data: bytes, guards: WriteGuards
    ) -> RecordPosition:
        """Append a record and return its position.

        Empty `data` writes the end marker. Raises `StreamSealed` if the stream already has one.
        """
        # If-None-Match is not enough: a seal deletes the records, which frees a position that another writer took.
        guards = replace(guards, last_in_prefix=stream + FOLDER)
        for _ in range(MAX_ATTEMPTS):
            last = await self._records.last(bucket, stream)
            if last is not None and not last.size:
                raise StreamSealed(stream)
            position = last.position.following(last.size) if last is not None else START
            if data:
                require_space(stream, position, len(data))
            key = record_key(stream, position)
            access = AccessRequest(caller, "PutObject", bucket.name, key, headers=values.headers_of_conditions(guards))
            try:
                async with self._authorizer.admit(access) as admitted:
                    await admitted.received(len(data))
                    attributes = await admitted.new_attributes()
                    await self._objects.put(bucket, key, BytesBody(data), attributes, guards)
            except PreconditionFailed:
                continue
            return position
        raise OperationAborted(f"the stream {stream!r}")

    async def _ensure_end_marker(self, caller: NativeCaller, bucket: BucketRecord, stream: str) -> RecordPosition:
        """Write the end marker unless it exists, and return its position. Raises `NoSuchKey` for an unknown stream."""
        if await self._records.last(bucket, stream) is None:
            raise NoSuchKey(stream)
        try:
            return await self._append(caller, bucket, stream, b"", WriteGuards(if_none_match=True))
        except StreamSealed:
            last = await self._records.last(bucket, stream)
            assert last is not None, "it has an end"
            return last.position

    async def _concatenate(
        self, caller: NativeCaller, request: messages.SealStreamRequest, end: RecordPosition
    ) -> PutResult:
        """Concatenate all records of the stream into one object."""
        key = request.stream
        header = objects_pb2.PutObjectHeader(
            headers=objects_pb2.Headers(content_type=request.content_type),
            metadata=request.metadata,
            tags=request.tags,
            storage_class=request.storage_class,
            size=end.offset,
        )
        headers = values.headers_of_put(header)
        first = AccessRequest(caller, "GetObject", request.bucket, record_key(key, START))
        access = AccessRequest(caller, "PutObject", request.bucket, key, headers=headers)
        async with self._authorizer.admit(first) as reading, self._authorizer.admit(access) as writing:
            await reading.hold(READ_CONCURRENCY * values.MAX_PIECE_BYTES)
            await writing.reserve_for_write(end.offset)
            attributes = await writing.new_attributes(end.offset)
            async with aclosing(self._pieces(reading, key)) as pieces:
                body = MessageBody(objects_pb2.PutObjectRequest(header=header), pieces, writing)
                return await self._objects.put(writing.bucket, key, body, attributes)

    async def _sealed_object(
        self, caller: NativeCaller, request: messages.SealStreamRequest, end: RecordPosition
    ) -> PutResult:
        """Return the object that an earlier seal created, if the caller may read it.

        The first record can also be missing because a client deleted it. The other records are then the only copy of
        their data, so this raises `InvalidArgument` unless an object with the size of the stream exists.
        """
        try:
            async with self._authorizer.admit(
                AccessRequest(caller, "HeadObject", request.bucket, request.stream)
            ) as admitted:
                sealed = await admitted.find_object()
        except NoSuchKey:
            sealed = None
        if sealed is None or sealed.size != end.offset:
            reason = f"its first record is gone, and there is no object of its {end.offset} bytes; nothing was deleted"
            raise InvalidArgument("stream", request.stream, reason)
        version_id = sealed.version_id if sealed.version_id or sealed.in_versioned_bucket else None
        return PutResult(sealed.etag, version_id, sealed.checksum, sealed.size, sealed.last_modified)

    async def _delete(self, caller: NativeCaller, bucket: BucketRecord, stream: str, end: RecordPosition) -> str:
        """Delete all versions of all records except the end marker, and return the change number.

        The first record is deleted before the others, because its presence means that all records exist. Versions that
        Object Lock protects remain.
        """
        limit, prefix = 1, record_key(stream, START).removesuffix(f"{START.offset:010d}-{START.number:06d}")
        after: str = ""
        version: str | None = None
        while True:
            # Each page is a request of its own, with its own lines in the access log.
            async with self._authorizer.admit(AccessRequest(caller, "DeleteObjects", bucket.name)) as admitted:
                page = await self._objects.list_versions(
                    bucket, prefix=prefix, after_key=after, after_version_id=version, limit=limit
                )
                last = record_key(stream, end)
                if records := [each for each in page.versions if each.key < last]:
                    await _delete_records(admitted, records)
                if page.next_key is None or len(records) < len(page.versions):
                    return await change_number(admitted)
            after, version, limit = page.next_key, page.next_version_id, values.MAX_PAGE

    # --- Reading ---

    async def _pieces(self, admitted: AuthorizedCall, stream: str) -> AsyncGenerator[objects_pb2.PutObjectRequest]:
        offset = 0
        while page := await self._records.page(admitted.bucket, stream, offset, values.MAX_PAGE):
            async with aclosing(self._read(admitted, page)) as records:
                async for record in records:
                    yield objects_pb2.PutObjectRequest(data=record.data)
            if not page[-1].size:
                return
            offset = page[-1].position.offset + page[-1].size

    async def _read(self, admitted: AuthorizedCall, found: Sequence[StoredRecord]) -> AsyncGenerator[messages.Record]:
        for start in range(0, len(found), READ_CONCURRENCY):
            batch = found[start : start + READ_CONCURRENCY]
            for record in await asyncio.gather(*(self._record(admitted, each) for each in batch)):
                yield record

    async def _record(self, admitted: AuthorizedCall, stored: StoredRecord) -> messages.Record:
        try:
            version = await admitted.find_object(stored.key, content=True)
        except NoSuchKey:  # The stream is being sealed, so the client should retry.
            raise OperationAborted(f"the record {stored.key!r}") from None
        async with aclosing(self._objects.read(version, 0, version.size)) as pieces:
            data = b"".join([piece async for piece in pieces])
        record = messages.Record(offset=stored.position.offset, data=data, end=not stored.size)
        record.written_at.FromDatetime(version.last_modified)
        return record


async def _delete_records(admitted: AuthorizedCall, records: Sequence[ListedVersion]) -> None:
    """Delete the versions. A caller who may not destroy versions deletes the objects, which keeps their history."""
    outcomes = await admitted.delete_each([DeleteItem(each.key, each.version_id) for each in records])
    refused = [each for each, outcome in zip(records, outcomes, strict=True) if isinstance(outcome, AccessDenied)]
    if items := [DeleteItem(each.key) for each in refused if each.is_current and not each.delete_marker]:
        await admitted.delete_each(items)
