"""Implements `anvil.v1.ObjectService`, which puts, reads, lists, copies and deletes with the same engine as S3."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import aclosing
from typing import Any, Final

from dataplane.contracts.guards import PutBefore
from dataplane.contracts.objects import DeleteItem, DeleteResult, ObjectVersion
from dataplane.errors import DomainError, EntityTooLarge, InvalidArgument, PreconditionFailed
from dataplane.native import object_messages as values
from dataplane.native.authentication import CallAuthenticator
from dataplane.native.authorizer import AccessRequest, AuthorizedCall, Authorizer
from dataplane.native.changes import change_number
from dataplane.native.message_body import MessageBody, flow_control_of, read_first_message
from dataplane.native.v1 import objects_pb2 as messages
from dataplane.native.v1 import objects_pb2_grpc
from dataplane.native.zero_copy import ZERO_COPY_MIN_BYTES, zero_copy_message
from dataplane.objects.replaced_versions import change_latest
from dataplane.objects.store import ObjectStore
from dataplane.runtime.fairness.loop_turns import takes_turns

MAX_BATCH: Final = 1000
"""The maximum number of keys in a batch call."""
_DATA: Final = messages.GetObjectResponse.DATA_FIELD_NUMBER
READ_CONCURRENCY: Final = 8
"""The number of objects of a batch that are read concurrently. Each takes up to `MAX_PIECE_BYTES` of memory."""


class ObjectServicer(objects_pb2_grpc.ObjectServiceServicer):
    def __init__(self, callers: CallAuthenticator, authorizer: Authorizer, objects: ObjectStore) -> None:
        self._callers = callers
        self._authorizer = authorizer
        self._objects = objects

    # --- Writing ---

    async def PutObject(
        self, requests: AsyncIterator[messages.PutObjectRequest], context: Any
    ) -> messages.PutObjectResponse:
        caller = await self._callers.caller(context)
        first = await read_first_message(requests)
        header = first.header
        values.require_key(header.key)
        token = values.put_token_of(header)
        guards = values.guards_of(header.conditions, token)
        headers = values.headers_of_put(header) | values.headers_of_conditions(guards)
        access = AccessRequest(caller, "PutObject", header.bucket, header.key, headers=headers)
        async with self._authorizer.admit(access) as admitted:
            body = MessageBody(first, requests, admitted)
            attributes = await admitted.new_attributes(body.length)
            if token is not None and (former := await self._objects.previous_put(admitted.bucket, token)) is not None:
                return values.put_message(former, await change_number(admitted))
            del first  # Its data must not stay in memory for the whole upload.
            body.memory = await admitted.reserve_for_write(body.length, flow_control_of(context))
            try:
                result = await self._objects.put(admitted.bucket, header.key, body, attributes, guards)
            except PutBefore as done:  # A concurrent attempt finished first.
                return values.put_message(done.former, await change_number(admitted))
            return values.put_message(result, await change_number(admitted))

    async def CopyObject(self, request: messages.CopyObjectRequest, context: Any) -> messages.PutObjectResponse:
        caller = await self._callers.caller(context)
        values.require_key(request.key)
        values.require_key(request.source_key)
        guards = values.guards_of(request.conditions)
        headers = values.headers_of_copy(request) | values.headers_of_conditions(guards)
        access = AccessRequest(caller, "CopyObject", request.bucket, request.key, headers=headers)
        async with self._authorizer.admit(access) as admitted:
            result = await change_latest(await admitted.plan_copy(), lambda store: store(guards), admitted.plan_copy)
            return values.put_message(result, await change_number(admitted))

    async def DeleteObject(self, request: messages.DeleteObjectRequest, context: Any) -> messages.DeleteObjectResponse:
        caller = await self._callers.caller(context)
        values.require_key(request.key)
        guards = values.guards_of(request.conditions)
        if guards.if_none_match:
            raise InvalidArgument("conditions.absent", True, "what is absent cannot be deleted")
        query = values.version_query_of(request.version_id)
        async with self._authorizer.admit(
            AccessRequest(
                caller, "DeleteObject", request.bucket, request.key, query, values.headers_of_conditions(guards)
            )
        ) as admitted:
            item = DeleteItem(request.key, values.parse_version_id(request.version_id), guards)
            [outcome] = await self._objects.delete(admitted.bucket, [item])
            if isinstance(outcome, DomainError):
                raise outcome
            return _deleted(outcome, await change_number(admitted))

    @takes_turns
    async def DeleteObjects(
        self, request: messages.DeleteObjectsRequest, context: Any
    ) -> messages.DeleteObjectsResponse:
        caller = await self._callers.caller(context)
        _require_batch("objects", len(request.objects))
        for name in request.objects:
            values.require_key(name.key)
        items = [DeleteItem(name.key, values.parse_version_id(name.version_id)) for name in request.objects]
        async with self._authorizer.admit(AccessRequest(caller, "DeleteObjects", request.bucket)) as admitted:
            outcomes = await admitted.delete_each(items)
            response = messages.DeleteObjectsResponse(change=await change_number(admitted))
        for item, outcome in zip(items, outcomes, strict=True):
            if isinstance(outcome, DomainError):
                response.results.add(key=item.key, failure=values.failure_message(outcome))
            else:
                response.results.add(key=item.key, deleted=_deleted(outcome))
        return response

    # --- Reading ---

    async def HeadObject(self, request: messages.HeadObjectRequest, context: Any) -> messages.Object:
        caller = await self._callers.caller(context)
        values.require_key(request.key)
        query = values.version_query_of(request.version_id)
        async with self._authorizer.admit(
            AccessRequest(caller, "HeadObject", request.bucket, request.key, query=query)
        ) as admitted:
            return values.object_message(request.bucket, await admitted.find_object())

    async def GetObject(self, request: messages.GetObjectRequest, context: Any) -> None:
        """Stream an object.

        It writes to the context instead of yielding, so that a disconnect ends the read at once.
        """
        caller = await self._callers.caller(context)
        values.require_key(request.key)
        query = values.version_query_of(request.version_id)
        async with self._authorizer.admit(
            AccessRequest(caller, "GetObject", request.bucket, request.key, query=query)
        ) as admitted:
            version = await admitted.find_object(content=True, wanted=values.slice_of(request.offset, request.length))
            if request.if_etag and values.validate_etag(request.if_etag, "if_etag") != version.etag:
                raise PreconditionFailed("if_etag")
            start, stop = values.span_of(request.offset, request.length, version.size)
            first = messages.GetObjectResponse()
            values.describe_object(first.object, request.bucket, version)
            write_last = getattr(context, "write_last", context.write)  # Only Anvil's server has it.
            if version.inline is not None and stop - start <= values.MAX_PIECE_BYTES:
                data = self._objects.inline_bytes(version)[start:stop]
                await admitted.sending(stop - start)
                if len(data) >= ZERO_COPY_MIN_BYTES:
                    await write_last(zero_copy_message(first.SerializeToString(), _DATA, data))
                else:
                    first.data = data
                    await write_last(first)
                return
            if start == stop:
                await write_last(first)
                return
            left, rest = stop - start, first.SerializeToString()
            async with aclosing(await admitted.download(version, start, stop, flow_control_of(context))) as pieces:
                async for piece in pieces:
                    left -= len(piece)
                    await admitted.sending(len(piece))
                    await (context.write if left else write_last)(zero_copy_message(rest, _DATA, piece))
                    rest = b""
                    del piece  # Free the buffers before the next read.

    @takes_turns
    async def ListObjects(self, request: messages.ListObjectsRequest, context: Any) -> messages.ListObjectsResponse:
        caller = await self._callers.caller(context)
        size = values.page_size_of(request.page_size)
        after = values.decode_page_token(request.page_token) or request.start_after
        query = {"prefix": request.prefix, "delimiter": request.delimiter, "start-after": after, "max-keys": str(size)}
        async with self._authorizer.admit(
            AccessRequest(caller, "ListObjectsV2", request.bucket, query=query)
        ) as admitted:
            page = await admitted.list_objects(
                prefix=request.prefix, delimiter=request.delimiter, after=after, limit=size
            )
        response = messages.ListObjectsResponse(prefixes=page.prefixes)
        for listed in page.objects:
            message = response.objects.add(
                bucket=request.bucket,
                key=listed.key,
                size=listed.size,
                etag=listed.etag,
                storage_class=listed.storage_class,
            )
            message.last_modified.FromDatetime(listed.last_modified)
        if page.next_after is not None:
            response.next_page_token = values.encode_page_token(page.next_after)
        return response

    async def GetObjects(self, request: messages.GetObjectsRequest, context: Any) -> None:
        caller = await self._callers.caller(context)
        _require_batch("keys", len(request.keys))
        for key in request.keys:
            values.require_key(key)
        async with self._authorizer.admit(AccessRequest(caller, "GetObject", request.bucket)) as admitted:
            await admitted.hold(min(READ_CONCURRENCY, len(request.keys)) * values.MAX_PIECE_BYTES)
            for start in range(0, len(request.keys), READ_CONCURRENCY):
                keys = request.keys[start : start + READ_CONCURRENCY]
                replies = await asyncio.gather(*(self._read_whole(admitted, request.bucket, key) for key in keys))
                for reply in replies:
                    await admitted.sending(len(reply.data))
                    await context.write(reply)

    async def _read_whole(self, admitted: AuthorizedCall, bucket: str, key: str) -> messages.GetObjectsResponse:
        try:
            version = await admitted.find_object(key, content=True)
            if version.size > values.MAX_PIECE_BYTES:
                raise EntityTooLarge(version.size, values.MAX_PIECE_BYTES)
            data = await self._data_of(version)
        except DomainError as error:
            return messages.GetObjectsResponse(key=key, failure=values.failure_message(error))
        return messages.GetObjectsResponse(key=key, object=values.object_message(bucket, version), data=data)

    async def _data_of(self, version: ObjectVersion) -> bytes:
        async with aclosing(self._objects.read(version, 0, version.size)) as pieces:
            return b"".join([piece async for piece in pieces])


def _deleted(outcome: DeleteResult, change: str = "") -> messages.DeleteObjectResponse:
    version_id = values.format_version_id(outcome.version_id)
    return messages.DeleteObjectResponse(version_id=version_id, delete_marker=outcome.delete_marker, change=change)


def _require_batch(name: str, count: int) -> None:
    if not 1 <= count <= MAX_BATCH:
        raise InvalidArgument(name, count, f"a call has 1 to {MAX_BATCH} of them")
