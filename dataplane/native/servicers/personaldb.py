"""Implements `anvil.v1.PersonalDbService`, which serves the same shared SQLite files as the S3 endpoint."""

from __future__ import annotations

import time
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any, Final

from anvil.personaldb.format.entries import EntryKind, object_name, read_statement
from dataplane.errors import InvalidArgument, NoSuchKey
from dataplane.native import object_messages as values
from dataplane.native.authentication import CallAuthenticator
from dataplane.native.authorizer import AccessRequest, AuthorizedCall, Authorizer
from dataplane.native.interceptors.metering import usage_of_call
from dataplane.native.v1 import personaldb_pb2 as messages
from dataplane.native.v1 import personaldb_pb2_grpc as service
from dataplane.personaldb.postgres.group_rows import StoredEntry
from dataplane.personaldb.postgres.head_rows import HeadPosition
from dataplane.personaldb.shared_group import GroupHead
from dataplane.watch.watches import HEARTBEAT_SECONDS, REAUTHORIZE_SECONDS, WatchManager

_KINDS: Final = {
    messages.CHANGESET: EntryKind.CHANGESET,
    messages.SCHEMA: EntryKind.SCHEMA,
    messages.SNAPSHOT: EntryKind.SNAPSHOT,
}


class PersonalDbServicer(service.PersonalDbServiceServicer):
    def __init__(self, callers: CallAuthenticator, authorizer: Authorizer, watches: WatchManager) -> None:
        self._callers = callers
        self._authorizer = authorizer
        self._watches = watches

    async def CreatePersonalDb(self, request: messages.CreatePersonalDbRequest, context: Any) -> messages.PersonalDb:
        async with self._admit("CreatePersonalDb", request, context) as admitted:
            return _group(await admitted.shared_group.create(request.schema))

    async def GetPersonalDb(self, request: messages.GetPersonalDbRequest, context: Any) -> messages.PersonalDb:
        return _group(await self._head(request, context))

    async def ReadEntries(self, request: messages.ReadEntriesRequest, context: Any) -> None:
        after, last = request.after, -1
        while last < 0 or after < last:
            async with self._admit("GetPersonalDb", request, context) as admitted:
                head, entries = await admitted.shared_group.read(after)
            if last < 0:
                last = head.group.head_index
                await context.write(messages.ReadEntriesResponse(group=_group(head)))
            for entry in entries:
                usage_of_call().sent_bytes += len(entry.payload or b"")
                await context.write(messages.ReadEntriesResponse(entry=_entry(request.name, entry)))
            after += len(entries)

    async def SubmitEntry(self, request: messages.SubmitEntryRequest, context: Any) -> messages.PersonalDbEntry:
        kind = _KINDS.get(request.kind)
        if kind is None:
            raise InvalidArgument("kind", request.kind, "it is CHANGESET, SCHEMA or SNAPSHOT")
        usage_of_call().received_bytes += len(request.payload)
        async with self._admit("SubmitPersonalDb", request, context) as admitted:
            entry = await admitted.shared_group.submit(
                request.index, request.previous, kind, request.payload, request.payload_sha256
            )
        return _entry(request.name, entry)

    async def WatchPersonalDb(self, request: messages.WatchPersonalDbRequest, context: Any) -> None:
        async with self._admit("GetPersonalDb", request, context) as admitted:
            bucket, heads = admitted.bucket, admitted.shared_group.heads
            group = (await admitted.shared_group.head()).group
        position, authorized_at = HeadPosition(group.head_index, group.head_hash), time.monotonic()
        with self._watches.reserve_slot(bucket):
            while True:
                await context.write(messages.WatchPersonalDbResponse(index=position.index, hash=position.hash))
                position = await heads.beyond(group.id, request.name, position.index, HEARTBEAT_SECONDS) or position
                if time.monotonic() - authorized_at >= REAUTHORIZE_SECONDS:
                    if (await self._head(request, context)).group.id != group.id:
                        raise NoSuchKey(request.name)
                    authorized_at = time.monotonic()

    async def DeletePersonalDb(
        self, request: messages.DeletePersonalDbRequest, context: Any
    ) -> messages.DeletePersonalDbResponse:
        async with self._admit("DeletePersonalDb", request, context) as admitted:
            await admitted.shared_group.delete()
        return messages.DeletePersonalDbResponse()

    async def _head(self, request: Any, context: Any) -> GroupHead:
        async with self._admit("GetPersonalDb", request, context) as admitted:
            return await admitted.shared_group.head()

    @asynccontextmanager
    async def _admit(self, operation: str, request: Any, context: Any) -> AsyncIterator[AuthorizedCall]:
        values.require_key(request.name)
        access = AccessRequest(await self._callers.caller(context), operation, request.bucket, request.name)
        async with self._authorizer.admit(access) as admitted:
            yield admitted


def _group(head: GroupHead) -> messages.PersonalDb:
    group, keys = head
    message = messages.PersonalDb(
        id=group.uid, index=group.head_index, hash=group.head_hash, snapshot_index=group.snapshot_index or 0
    )
    for key in keys:
        message.keys.add(name=key.name, public_key=key.public_key, revoked=key.revoked is not None)
    return message


def _entry(group: str, entry: StoredEntry) -> messages.PersonalDbEntry:
    message = messages.PersonalDbEntry(statement=entry.statement, signature=entry.signature)
    if entry.payload is None:
        statement = read_statement(entry.statement)
        message.payload_key = f"{group}/{object_name(statement.kind, statement.payload_hash)}"
    else:
        message.payload = entry.payload
    return message
