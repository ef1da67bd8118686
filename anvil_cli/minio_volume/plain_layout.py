"""Reads the layout that MinIO used for a single drive until 2022: plain files, with `fs.json` files in `.minio.sys`."""

from __future__ import annotations

import os
import stat
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import Final

from anvil_cli.content_types import content_type_of
from anvil_cli.minio_volume.activity import SYSTEM_DIRECTORY
from anvil_cli.minio_volume.errors import UnreadableData, describe_failure
from anvil_cli.minio_volume.files import is_absence, open_file, read_document
from anvil_cli.minio_volume.layout import (
    Finding,
    FoundObject,
    ReadableVersion,
    bucket_directories,
    directory_entries,
    walk_folders,
)
from anvil_cli.minio_volume.metadata import StoredPart, StoredVersion, parse_fs_json

_BLOCK_BYTES: Final = 1 << 20


class PlainLayout:
    def __init__(self, drive: str) -> None:
        self._drive = drive

    def bucket_names(self) -> list[str]:
        return bucket_directories([self._drive])

    def versions(self, bucket: str, key: str) -> Sequence[ReadableVersion]:
        path = f"{self._drive}/{bucket}/{key}"
        try:
            status = os.lstat(path)
            if stat.S_ISDIR(status.st_mode) != key.endswith("/"):
                return []
            if not key.endswith("/") and not stat.S_ISREG(status.st_mode):
                raise UnreadableData("it is a link or a special file; replace it with a regular file")
            size, metadata = (0, b"") if key.endswith("/") else (status.st_size, self._metadata(bucket, key))
        except OSError as error:
            if is_absence(error):
                return []
            raise UnreadableData(describe_failure(error)) from error
        version = parse_fs_json(metadata, size, max(0, status.st_mtime_ns))
        if "content-type" not in version.headers:
            guessed = content_type_of(f"file.{key.rpartition('.')[2].lower()}")
            version = replace(version, headers={**version.headers, "content-type": guessed})
        return [ReadableVersion(version, partial(_read, path, version))]

    def walk(self, bucket: str, folder: str = "") -> Iterator[FoundObject | Finding]:
        return walk_folders(folder, partial(self._visit, bucket))

    def _visit(self, bucket: str, folder: str) -> Iterator[str | FoundObject | Finding]:
        is_empty = True
        for entry in directory_entries(f"{self._drive}/{bucket}/{folder}", folder):
            is_empty = False
            if isinstance(entry, Finding):
                yield entry
            elif entry.is_dir(follow_symlinks=False):
                yield f"{folder}{entry.name}/"
            else:
                yield self._find(bucket, folder + entry.name)
        if is_empty and folder and bucket != SYSTEM_DIRECTORY:
            yield self._find(bucket, folder)

    def _find(self, bucket: str, key: str) -> FoundObject | Finding:
        try:
            return FoundObject(key, self.versions(bucket, key))
        except UnreadableData as error:
            return Finding(key, str(error))

    def _metadata(self, bucket: str, key: str) -> bytes:
        try:
            return read_document(f"{self._drive}/{SYSTEM_DIRECTORY}/buckets/{bucket}/{key}/fs.json")
        except OSError as error:
            if is_absence(error):
                return b""
            raise


def _read(path: str, version: StoredVersion, part: StoredPart, start: int) -> Iterator[bytes]:
    if not (remaining := part.stored_size - start):
        return
    try:
        with open_file(path) as file:
            offset = start + sum(each.stored_size for each in version.parts[: version.parts.index(part)])
            while block := file.read(offset, min(remaining, _BLOCK_BYTES)):
                offset, remaining = offset + len(block), remaining - len(block)
                yield block
    except OSError as error:
        raise UnreadableData(describe_failure(error)) from error
