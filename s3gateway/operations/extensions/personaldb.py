"""Handles Anvil's S3 extensions CreatePersonalDb, GetPersonalDb, SubmitPersonalDb and DeletePersonalDb.

`/BUCKET/GROUP?personaldb` is a group that shares a SQLite file. Permission to read an object of that name allows
reading the group, and permission to write it allows submitting changes.
"""

from __future__ import annotations

import asyncio
import base64
import contextlib
import hashlib
import json
import re
from collections.abc import AsyncIterator, Sequence
from functools import partial
from typing import Any, Final

from anvil.personaldb.format.entries import MAX_INLINE_BYTES, MAX_PAYLOAD_BYTES, EntryKind, object_name
from dataplane.access.actions import OBJECT_READ, OBJECT_WRITE
from dataplane.contracts.objects import ObjectVersion
from dataplane.errors import DomainError, EntityTooLarge, InvalidArgument, Unavailable
from dataplane.metadata.listings.key_ranges import KeyRange, intersection
from dataplane.personaldb.groups import (
    ChangeDeniedError,
    EntryPayload,
    ProposedEntry,
    UnreadablePayloadError,
    payload_of,
)
from dataplane.personaldb.heads import HeadPoller
from dataplane.personaldb.postgres.group_rows import PayloadObject, PersonalDbGroup, StoredEntry
from dataplane.personaldb.shared_group import GroupHead
from dataplane.runtime.extras import install_advice
from s3gateway.authorization.stages import ResourceAccess
from s3gateway.http.errors import S3Error
from s3gateway.http.response import Response
from s3gateway.operations.call import Call
from s3gateway.operations.copy_source import read_source
from s3gateway.operations.extensions.search import json_response
from s3gateway.operations.sse import unseal_version

_DIGITS: Final = 18
"""The maximum number of digits in an entry's index."""
_SHA256: Final = re.compile(r"[0-9a-f]{64}").fullmatch
_NOT_INSTALLED: Final = f"PersonalDB needs the package apsw on the node: {install_advice('personaldb')}"


class RequestGroup:
    """Implements `dataplane.personaldb.shared_group.SharedGroup` for the group that a request addresses."""

    def __init__(self, call: Call) -> None:
        call.authorization.after_handler()  # A group has no ACL that could allow the request.
        if call.services.personal_dbs is None:
            raise S3Error("NotImplemented", _NOT_INSTALLED)
        self._call = call
        self._dbs = call.services.personal_dbs

    @property
    def heads(self) -> HeadPoller:
        return self._dbs.heads

    async def create(self, schema: bytes) -> GroupHead:
        if len(schema) > MAX_INLINE_BYTES:
            raise EntityTooLarge(len(schema), MAX_INLINE_BYTES)
        call = self._call
        await call.objects.require_space()
        async with call.objects.reserve_quota(call.bucket, size=len(schema)):
            group, is_new = await self._dbs.create(call.bucket.id, call.key, schema, call.actor)
        if is_new:
            await call.audit("personaldb.create", {"id": group.uid})
        return await self._with_keys(group)

    async def head(self) -> GroupHead:
        return await self._with_keys(await self._dbs.renewed(await self._find()))

    async def read(self, after: int) -> tuple[GroupHead, Sequence[StoredEntry]]:
        head = await self.head()
        if _index("after", after) >= head.group.head_index:
            return head, ()
        return head, await self._dbs.rows.page(head.group, after)

    async def submit(
        self, index: int, previous: str, kind: EntryKind, payload: bytes, payload_hash: str
    ) -> StoredEntry:
        call = self._call
        # The response to a schema or snapshot depends on the group's rows, so it requires read permission.
        if kind is not EntryKind.CHANGESET or not await call.authorization.allows(_write_access(call, call.key)):
            await call.authorization.require(ResourceAccess(OBJECT_READ, ("s3:GetObject",), call.bucket, call.key))
        if kind is EntryKind.SNAPSHOT and not payload_hash:
            raise InvalidArgument("kind", kind.value, "a snapshot is an object, which sha256 names")
        if len(payload) > MAX_INLINE_BYTES:
            raise EntityTooLarge(len(payload), MAX_INLINE_BYTES)
        group = await self._find()
        found = await _open_payload_object(call, kind, payload_hash) if payload_hash else payload_of(payload)
        proposal = ProposedEntry(_index("index", index), previous, kind, found, call.actor)
        is_new = index == group.head_index + 1  # A retry succeeds even if the bucket is full.
        if is_new:
            await call.objects.require_space()
        async with call.objects.reserve_quota(call.bucket, size=len(found.inline or b"") if is_new else 0):
            try:
                return await self._dbs.submit(group, proposal, _WritePermissions(call), partial(_read_payload, call))
            except ChangeDeniedError as reason:
                raise S3Error("AccessDenied", f"Access Denied: {reason}") from None

    async def delete(self) -> None:
        """Delete the group. Its members' files remain. So do the objects below its name, which can now be deleted."""
        group = await self._find()
        await self._dbs.rows.delete(self._call.bucket.id, self._call.key)
        await self._call.audit(
            "personaldb.delete", {"id": group.uid, "entries": group.head_index, "hash": group.head_hash}
        )

    async def _find(self) -> PersonalDbGroup:
        return await self._dbs.rows.find(self._call.bucket.id, self._call.key)

    async def _with_keys(self, group: PersonalDbGroup) -> GroupHead:
        return GroupHead(group, await self._dbs.keys.all())


async def create_personal_db(call: Call) -> Response:
    """Create a group. The body is its schema, as `anvil/personaldb/format/schema.py` writes it."""
    group = RequestGroup(call)
    return json_response(_head_document(await group.create(await call.body.read_all(MAX_INLINE_BYTES))))


async def get_personal_db(call: Call) -> Response:
    """Return the group's head and keys as a line of JSON, followed by a page of the entries after `after`.

    Each entry is a line of JSON with the payload's length, followed by the payload. The length is null if the payload
    is stored as an object.
    """
    head, entries = await RequestGroup(call).read(_number(call, "after"))
    parts = [_line(_head_document(head))]
    for entry in entries:
        parts.append(_line(_entry(entry)))
        parts.append(entry.payload or b"")
    return Response(200, [(b"content-type", b"application/octet-stream")], b"".join(parts))


async def submit_personal_db(call: Call) -> Response:
    """Append an entry of the given `kind`, by default a changeset.

    The payload is the request body or, if `sha256` is given, the object GROUP/KIND-SHA256.
    """
    group, query = RequestGroup(call), call.request.query
    payload_hash = query.get("sha256")
    payload = b"" if payload_hash else await call.body.read_all(MAX_INLINE_BYTES, call.objects.spool_drives)
    entry = await group.submit(_number(call, "index"), query.get("previous"), _kind(call), payload, payload_hash)
    return json_response(_entry(entry))


async def delete_personal_db(call: Call) -> Response:
    await RequestGroup(call).delete()
    return Response(204)


class _WritePermissions:
    """The caller's write permissions. `GROUP/TABLE` names a table, and `GROUP/TABLE/KEY` names a row."""

    def __init__(self, call: Call) -> None:
        self._call = call

    async def has_all(self) -> bool:
        return await self._call.authorization.allows(_write_access(self._call, self._call.key))

    async def refused(self, names: Sequence[str]) -> list[str]:
        call = self._call
        allowed = await call.authorization.allows_each([_write_access(call, f"{call.key}/{name}") for name in names])
        return [name for name, may in zip(names, allowed, strict=True) if not may]

    def guarded(self, tables: Sequence[str]) -> list[str]:
        call = self._call
        denied = call.authorization.denied_keys(_write_access(call, call.key))
        keys = {name: f"{call.key}/{name}" for name in tables}
        return [
            name
            for name, key in keys.items()
            if intersection(denied, (KeyRange.of_key(key), KeyRange.below(f"{key}/")))
        ]

    async def first_denied(self, names: Sequence[str]) -> str | None:
        call = self._call
        for name in names:
            await asyncio.sleep(0)  # A long policy is slow to evaluate for thousands of rows.
            if call.authorization.denies(_write_access(call, f"{call.key}/{name}")):
                return name
        return None


def _write_access(call: Call, key: str) -> ResourceAccess:
    return ResourceAccess(OBJECT_WRITE, ("s3:PutObject",), call.bucket, key)


def _number(call: Call, name: str) -> int:
    text = call.request.query.get(name, "0")
    return _index(name, int(text) if text.isascii() and text.isdecimal() and len(text) <= _DIGITS else text)


def _index(name: str, value: int | str) -> int:
    if isinstance(value, str) or not 0 <= value < 10**_DIGITS:
        raise InvalidArgument(name, value, "it is the index of an entry")
    return value


def _kind(call: Call) -> EntryKind:
    text = call.request.query.get("kind", EntryKind.CHANGESET)
    if text not in (EntryKind.CHANGESET, EntryKind.SCHEMA, EntryKind.SNAPSHOT):
        raise InvalidArgument("kind", text, "it is changeset, schema or snapshot")
    return EntryKind(text)


def _head_document(head: GroupHead) -> dict[str, Any]:
    group, keys = head
    return {
        "group": group.uid,
        "index": group.head_index,
        "hash": group.head_hash,
        "snapshot": group.snapshot_index,
        "keys": {key.name: _base64(key.public_key) for key in keys},
        "revoked": [key.name for key in keys if key.revoked is not None],
    }


def _entry(entry: StoredEntry) -> dict[str, Any]:
    size = None if entry.payload is None else len(entry.payload)
    return {"statement": entry.statement, "signature": _base64(entry.signature), "bytes": size}


def _line(document: dict[str, Any]) -> bytes:
    return json.dumps(document, ensure_ascii=False, separators=(",", ":")).encode() + b"\n"


def _base64(data: bytes) -> str:
    return base64.b64encode(data).decode()


async def _open_payload_object(call: Call, kind: EntryKind, name: str) -> EntryPayload:
    """Open an uploaded payload object, and verify its size and hash.

    Raises AccessDenied, `NoSuchKey`, `EntityTooLarge` or `InvalidArgument`.
    """
    if _SHA256(name) is None:
        raise InvalidArgument("sha256", name[:100], "a SHA-256 has 64 hexadecimal digits, in lower case")
    key = f"{call.key}/{object_name(kind, name)}"
    # The submitter needs no read permission on its own upload.
    if await call.authorization.allows(_write_access(call, key)):
        version = await call.objects.open(call.bucket, key)
    else:
        version = await read_source(call, call.bucket, key)
    if version.size > MAX_PAYLOAD_BYTES:
        raise EntityTooLarge(version.size, MAX_PAYLOAD_BYTES)
    if version.seal is not None:
        version = await unseal_version(call, call.bucket, version, reads=True)
    digest = hashlib.sha256()
    async for piece in _read(call, version):
        digest.update(piece)
    if digest.hexdigest() != name:
        raise InvalidArgument("sha256", name, "the object has another hash; upload it again")
    return EntryPayload(name, version.size, lambda: _read(call, version), None, PayloadObject(call.bucket, version))


async def _read_payload(call: Call, name: str) -> AsyncIterator[bytes | memoryview]:
    """Yield the payload object of an accepted entry. Only the sandboxed process sees its content."""
    try:
        version = await call.objects.open(call.bucket, f"{call.key}/{name}")
        if version.seal is not None:
            version = await unseal_version(call, call.bucket, version, reads=True)
        async for piece in _read(call, version):
            yield piece
    except Unavailable:
        raise
    except (DomainError, S3Error) as error:
        raise UnreadablePayloadError(f"the object {call.key}/{name} cannot be read") from error


async def _read(call: Call, version: ObjectVersion) -> AsyncIterator[bytes | memoryview]:
    async with contextlib.aclosing(call.objects.read(version, 0, version.size)) as pieces:
        async for piece in pieces:
            yield piece
