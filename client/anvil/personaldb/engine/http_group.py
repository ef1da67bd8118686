"""Accesses a PersonalDB group through the S3 API."""

from __future__ import annotations

import base64
import io
import json
from collections.abc import Iterator, Mapping
from http.client import HTTPResponse
from typing import Any, Final

from anvil.personaldb.engine.errors import AccessError, DamagedPayloadError, GroupExistsError, SyncError
from anvil.personaldb.engine.remote import ReceivedEntry, RemoteGroup, RemoteHead
from anvil.personaldb.format.entries import (
    MAX_INLINE_BYTES,
    MAX_PAYLOAD_BYTES,
    EntryKind,
    EntryStatement,
    object_name,
    read_statement,
    sha256,
)
from anvil.s3.connection import BufferedResponse, S3Connection
from anvil.s3.errors import CommandFailed, FatalResponseError, S3ResponseError

_HEAD_MOVED: Final = "PreconditionFailed"
_EXISTS: Final = "OperationAborted"
_UNREADABLE: Final = ("NoSuchKey", "InvalidObjectState", "InvalidRequest")
"""The error codes for an object that is missing, archived, or encrypted with a customer's key."""
_BATCH_BYTES: Final = 64 << 20
"""The total payload size after which a batch of entries ends."""
_PAST_LAST_INDEX: Final = 10**17


class _RequestError(SyncError):
    def __init__(self, refusal: S3ResponseError) -> None:
        super().__init__(str(refusal))
        self.code = refusal.code


class HttpGroup(RemoteGroup):
    def __init__(self, connection: S3Connection, name: str) -> None:
        """Access the group `name`, given as `BUCKET/GROUP`, over `connection`."""
        self._connection = connection
        self.name = name

    def create(self, schema: bytes) -> RemoteHead:
        try:
            return _parse_head(json.loads(self._ask("PUT", f"/{self.name}", {"personaldb": ""}, body=schema).body))
        except _RequestError as refusal:
            if refusal.code == _EXISTS:
                raise GroupExistsError(str(refusal)) from refusal
            raise

    def head(self) -> RemoteHead:
        return self.entries(_PAST_LAST_INDEX)[0]

    def entries(self, after: int) -> tuple[RemoteHead, list[ReceivedEntry]]:
        """Return the head and a batch of the entries that follow. The batch is empty beyond the head."""
        response = self._page(after)
        head, found, size = _parse_head(json.loads(response.readline())), [], 0
        for entry in self._entries(response):
            found.append(entry)
            size += len(entry.payload)
            if size > _BATCH_BYTES:
                break
        return head, found

    def submit(self, index: int, previous: str, kind: EntryKind, payload: bytes) -> ReceivedEntry | None:
        """Append an entry. Return None if another device appended one first."""
        query = {"personaldb": "", "index": str(index), "previous": previous, "kind": kind.value}
        body = payload
        if len(payload) > MAX_PAYLOAD_BYTES:
            raise SyncError(
                f"a row has {len(payload)} bytes, and at most {MAX_PAYLOAD_BYTES} can be sent at once: keep large "
                "files as objects, and their keys in the table"
            )
        if len(payload) > MAX_INLINE_BYTES or kind is EntryKind.SNAPSHOT:
            query["sha256"], body = sha256(payload), b""
            self.upload(kind, payload)
        try:
            response = json.loads(self._ask("POST", f"/{self.name}", query, body=body).body)
        except _RequestError as refusal:
            if refusal.code == _HEAD_MOVED:
                return None
            raise
        return ReceivedEntry(response["statement"], base64.b64decode(response["signature"]), payload)

    def upload(self, kind: EntryKind, payload: bytes) -> None:
        """Store a payload as an object. The checksum proves to the node that it may replace a damaged one."""
        digest = sha256(payload)
        headers = {"x-amz-checksum-sha256": base64.b64encode(bytes.fromhex(digest)).decode()}
        self._ask("PUT", f"/{self.name}/{object_name(kind, digest)}", headers=headers, body=payload)

    def object_statements(self) -> Iterator[EntryStatement]:
        """Yield the statements of all entries whose payload is an object."""
        after, last = 0, self.head().index
        while after < last:
            response = self._page(after)
            last = min(last, _parse_head(json.loads(response.readline())).index)
            while line := response.readline():
                entry, after = json.loads(line), after + 1
                if entry["bytes"] is None:
                    yield read_statement(entry["statement"])
                else:
                    response.seek(entry["bytes"], io.SEEK_CUR)

    def projections(self, definition: bytes | None = None) -> dict[str, Any]:
        """Return the group's projections (filtered copies of its database) and the log entry that they have reached.

        If `definition` is given, it replaces the existing projections first.
        """
        method = "GET" if definition is None else "PUT"
        response = self._ask(method, f"/{self.name}", {"personaldb-projections": ""}, body=definition or b"")
        return dict(json.loads(response.body))

    def _ask(self, method: str, path: str, query: Mapping[str, str] | None = None, **options: Any) -> BufferedResponse:
        try:
            return self._connection.request(method, path, query, **options)
        except FatalResponseError as error:
            raise AccessError(str(error)) from error
        except S3ResponseError as error:
            raise _RequestError(error) from error
        except CommandFailed as error:
            raise SyncError(str(error)) from error

    def _page(self, after: int) -> io.BytesIO:
        try:
            return io.BytesIO(self._ask("GET", f"/{self.name}", {"personaldb": "", "after": str(after)}).body)
        except _RequestError as refusal:
            if refusal.code != "NoSuchKey":
                raise
            raise SyncError(
                f"NoSuchKey: there is no group {self.name}. Check the name, or run `anvil personaldb create`"
            ) from refusal

    def _entries(self, response: io.BytesIO) -> Iterator[ReceivedEntry]:
        while line := response.readline():
            document = json.loads(line)
            if document["bytes"] is None:
                statement = read_statement(document["statement"])
                payload = b"" if statement.kind is EntryKind.SNAPSHOT else self.payload(statement)
            else:
                payload = response.read(document["bytes"])
            yield ReceivedEntry(document["statement"], base64.b64decode(document["signature"]), payload)

    def payload(self, statement: EntryStatement) -> bytes:
        """Download the object of an entry. Raises `DamagedPayloadError`."""
        body = b""

        def receive(reply: HTTPResponse) -> None:
            nonlocal body
            body = reply.read(MAX_PAYLOAD_BYTES)

        path = f"{self.name}/{object_name(statement.kind, statement.payload_hash)}"
        try:
            self._ask("GET", f"/{path}", receive=receive)
        except _RequestError as refusal:
            if refusal.code not in _UNREADABLE:
                raise
            problem = f"cannot be read ({refusal.code})"
        else:
            if sha256(body) == statement.payload_hash:
                return body
            problem = "does not have the content that was agreed"
        raise DamagedPayloadError(
            f"entry {statement.index}: the object {path} {problem}. Run `anvil personaldb repair` on a device that "
            "has the entry"
        )


def _parse_head(document: dict[str, Any]) -> RemoteHead:
    keys = {name: base64.b64decode(key) for name, key in document["keys"].items()}
    return RemoteHead(
        document["group"],
        document["index"],
        document["hash"],
        keys,
        frozenset(document["revoked"]),
        document["snapshot"],
    )
