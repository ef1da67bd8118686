"""Stores backups under a prefix in any S3 store. Large files are uploaded in parts, each buffered in memory."""

from __future__ import annotations

import http.client
import secrets
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import cached_property
from typing import Final

from anvil.s3.client import ObjectPath, S3Client, UploadHandle
from anvil.s3.errors import CommandFailed, NotFoundError, S3ResponseError
from anvil.s3.protocol import StoredPart, content_md5, is_error_document, read_content_range, read_document
from anvil_durability.backup.targets.base import BackupFailed, DamagedFile, TargetEntry, TargetWriter
from dataplane.contracts.objects import ARCHIVE_CLASSES

PART_BYTES: Final = 16 << 20
"""The part size. With 10,000 parts it allows files of 156 GiB, thirty times the size of the largest blob."""
OUTAGE_SECONDS = 90.0
"""The duration of the longest outage of the store that is waited for."""
_REFUSALS: Final = (400, 403, 405, 501)
_UPLOAD_TOKEN: Final = "x-amz-meta-anvil-upload"  # noqa: S105 - the name of a header


class S3Target:
    """A backup target in an S3 bucket. The key of `place` is the prefix, which is empty or ends with a slash."""

    def __init__(self, store: S3Client, place: ObjectPath, display_name: str) -> None:
        store.connection.outage_seconds = OUTAGE_SECONDS
        self._store = store
        self._place = place
        self._display_name = display_name
        self._may_delete_versions = True

    def __str__(self) -> str:
        return self._display_name

    def entries(self, folder: str) -> Iterator[TargetEntry]:
        start = len(self._place.key)
        try:
            for one in self._store.objects(self._object_path(f"{folder}/")):
                yield TargetEntry(one.key[start:], one.size, one.modified, one.storage_class in ARCHIVE_CLASSES)
        except CommandFailed as error:
            raise BackupFailed(f"{self} cannot be listed: {error}") from error

    def read(self, name: str) -> Iterator[bytes]:
        place, offset = self._object_path(name), 0
        with self._reading(name):
            data, size = self._read_part(place, 0)
            while data:
                yield data
                if (offset := offset + len(data)) >= size:
                    return
                data, current_size = self._read_part(place, offset)
                if current_size != size:
                    raise BackupFailed(f"{self._display_name}{name} was replaced while it was read: try again")

    def read_range(self, name: str, start: int, stop: int) -> bytes:
        with self._reading(name):
            return self._read_part(self._object_path(name), start, stop - start)[0]

    @contextmanager
    def _reading(self, name: str) -> Iterator[None]:
        try:
            yield
        except NotFoundError as error:
            raise DamagedFile(f"{self._display_name}{name} is missing") from error
        except CommandFailed as error:
            raise BackupFailed(f"{self._display_name}{name} cannot be read: {error}") from error

    def create(self, name: str) -> TargetWriter:
        return _ObjectWriter(self._store, self._object_path(name), f"{self._display_name}{name}")

    def remove(self, name: str) -> None:
        try:
            with suppress(NotFoundError):  # Unlike S3, some stores report a key that an earlier attempt has deleted.
                reply = self._store.delete(place := self._object_path(name))
                if reply.header("x-amz-delete-marker").lower() == "true":
                    self._delete_versions(place, reply.header("x-amz-version-id"))
        except CommandFailed as error:
            raise BackupFailed(f"{self._display_name}{name} cannot be removed: {error}") from error

    def _delete_versions(self, place: ObjectPath, marker_id: str) -> None:
        """Delete the versions behind a new delete marker if nothing else ever would, as in a new bucket of B2."""
        if not self._may_delete_versions or not self._keeps_versions_forever:
            return
        try:
            versions = list(self._store.versions_of_key(place))
            if any(each.is_latest and each.id == marker_id for each in versions):  # It was not written again.
                for each in sorted(versions, key=lambda each: each.is_latest):
                    self._store.connection.request("DELETE", f"/{place}", {"versionId": each.id})
        except S3ResponseError as error:
            if error.http_status not in _REFUSALS:
                raise
            self._may_delete_versions = False  # The owner protects the versions with a policy or a retention.

    @cached_property
    def _keeps_versions_forever(self) -> bool:
        """Whether the bucket is known to have no lifecycle rule that expires the noncurrent versions of backups."""
        try:
            reply = self._store.connection.request("GET", f"/{self._place.bucket}", {"lifecycle": ""})
        except S3ResponseError as error:
            return error.code == "NoSuchLifecycleConfiguration"
        rules = read_document(reply.body).findall("Rule[Status='Enabled'][NoncurrentVersionExpiration]")
        prefixes, folder = (rule.findtext(".//Prefix") or "" for rule in rules), self._place.key
        return not any(folder.startswith(prefix) or prefix.startswith(folder) for prefix in prefixes)

    def _read_part(self, place: ObjectPath, offset: int, length: int = PART_BYTES) -> tuple[bytes, int]:
        """Return the bytes of a file from `offset` on, at least one if it has any, and the size of the file."""
        data, size = b"", 0

        def receive(reply: http.client.HTTPResponse) -> None:
            nonlocal data, size
            data = reply.read()
            size = _file_size(reply, data, offset)

        try:
            self._store.get(place, receive, {"range": f"bytes={offset}-{offset + length - 1}"})
        except S3ResponseError as error:
            if error.http_status != 416:  # An empty file has no range.
                raise
            return b"", 0
        return data, size

    def _object_path(self, name: str) -> ObjectPath:
        return ObjectPath(self._place.bucket, self._place.key + name)


def _file_size(reply: http.client.HTTPResponse, data: bytes, offset: int) -> int:
    """Return the file's size from the response to a range request, or raise `IncompleteRead`, which is retried."""
    found = read_content_range(reply.headers.get("content-range", ""))
    if found is not None and found.size is not None:
        if found.size and (found.start, found.stop) != (offset, offset + len(data)):
            raise http.client.IncompleteRead(data)
        return found.size
    # A store may send the whole file instead. A proxy's error page has no ETag.
    if reply.status != 200 or is_error_document(data) or not all(map(reply.headers.get, ("etag", "content-length"))):
        raise http.client.IncompleteRead(data)
    if offset:
        raise CommandFailed("the store ignores the Range header: use another store")
    return len(data)


class _ObjectWriter:
    def __init__(self, store: S3Client, place: ObjectPath, display_name: str) -> None:
        self._store = store
        self._place = place
        self._display_name = display_name
        self._waiting = bytearray()
        self._upload: UploadHandle | None = None
        self._parts: list[StoredPart] = []
        self._token = secrets.token_hex(16)

    def write(self, data: bytes) -> None:
        self._waiting += data
        while len(self._waiting) > PART_BYTES:
            self._send(bytes(self._waiting[:PART_BYTES]))
            del self._waiting[:PART_BYTES]

    def commit(self) -> None:
        try:
            if self._upload is None:
                data = bytes(self._waiting)
                self._store.put(self._place, data, len(data), content_md5(data))
                return
            self._send(bytes(self._waiting))
            self._complete(self._upload)
            self._upload = None
        except CommandFailed as error:
            raise self._failed(error) from error

    def abandon(self) -> None:
        if self._upload is not None:
            upload, self._upload = self._upload, None
            try:
                with suppress(NotFoundError):
                    self._store.abort_upload(upload)
            except CommandFailed as error:
                raise self._failed(error) from error

    def _complete(self, upload: UploadHandle) -> None:
        try:
            self._store.complete_upload(upload, self._parts)
        except NotFoundError:  # An earlier attempt, whose response was lost, may have completed the upload.
            with suppress(NotFoundError):
                if self._store.head(self._place)[1].header(_UPLOAD_TOKEN) == self._token:
                    return
            raise

    def _send(self, data: bytes) -> None:
        try:
            if self._upload is None:
                self._upload = self._store.start_upload(self._place, {_UPLOAD_TOKEN: self._token})
            number = len(self._parts) + 1
            etag = self._store.put_part(self._upload, number, data, len(data), content_md5(data))
            self._parts.append(StoredPart(number, len(data), etag, ""))
        except CommandFailed as error:
            raise self._failed(error) from error

    def _failed(self, error: CommandFailed) -> BackupFailed:
        return BackupFailed(f"{self._display_name} cannot be written: {error}")
