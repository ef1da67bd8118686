"""Stores backups under a prefix in any S3 store. Large files are uploaded in parts, each buffered in memory."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from anvil.s3.errors import CommandFailed, NotFoundError
from anvil.s3.protocol import StoredPart, content_md5
from anvil_cli.s3.client import ObjectPath, S3Client, UploadHandle
from anvil_durability.backup.targets.base import BackupFailed, DamagedFile, TargetEntry, TargetWriter

PART_BYTES: Final = 16 << 20
"""The part size. With 10,000 parts it allows files of 156 GiB, thirty times the size of the largest blob."""


class S3Target:
    """A backup target in an S3 bucket. The key of `place` is the prefix, which is empty or ends with a slash."""

    def __init__(self, store: S3Client, place: ObjectPath, display_name: str) -> None:
        self._store = store
        self._place = place
        self._display_name = display_name

    def __str__(self) -> str:
        return self._display_name

    def entries(self, folder: str) -> Iterator[TargetEntry]:
        start = len(self._place.key)
        try:
            for one in self._store.objects(self._object_path(f"{folder}/")):
                yield TargetEntry(one.key[start:], one.size, one.modified)
        except CommandFailed as error:
            raise BackupFailed(f"{self} cannot be listed: {error}") from error

    def read(self, name: str) -> Iterator[bytes]:
        place, offset = self._object_path(name), 0
        try:
            size = self._store.head(place)[0].size
            while offset < size:
                last = min(offset + PART_BYTES, size) - 1
                yield self._store.read(place, {"range": f"bytes={offset}-{last}"})[1]
                offset = last + 1
        except NotFoundError as error:
            raise DamagedFile(f"{self._display_name}{name} is missing") from error
        except CommandFailed as error:
            raise BackupFailed(f"{self._display_name}{name} cannot be read: {error}") from error

    def create(self, name: str) -> TargetWriter:
        return _ObjectWriter(self._store, self._object_path(name), f"{self._display_name}{name}")

    def remove(self, name: str) -> None:
        try:
            self._store.delete(self._object_path(name))
        except CommandFailed as error:
            raise BackupFailed(f"{self._display_name}{name} cannot be removed: {error}") from error

    def _object_path(self, name: str) -> ObjectPath:
        return ObjectPath(self._place.bucket, self._place.key + name)


class _ObjectWriter:
    def __init__(self, store: S3Client, place: ObjectPath, display_name: str) -> None:
        self._store = store
        self._place = place
        self._display_name = display_name
        self._waiting = bytearray()
        self._upload: UploadHandle | None = None
        self._parts: list[StoredPart] = []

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
            self._store.complete_upload(self._upload, self._parts)
            self._upload = None
        except CommandFailed as error:
            raise self._failed(error) from error

    def abandon(self) -> None:
        if self._upload is not None:
            upload, self._upload = self._upload, None
            try:
                self._store.abort_upload(upload)
            except CommandFailed as error:
                raise self._failed(error) from error

    def _send(self, data: bytes) -> None:
        try:
            if self._upload is None:
                self._upload = self._store.start_upload(self._place, {})
            number = len(self._parts) + 1
            etag = self._store.put_part(self._upload, number, data, len(data), content_md5(data))
            self._parts.append(StoredPart(number, len(data), etag, ""))
        except CommandFailed as error:
            raise self._failed(error) from error

    def _failed(self, error: CommandFailed) -> BackupFailed:
        return BackupFailed(f"{self._display_name} cannot be written: {error}")
