"""Detects that a file has changed since it was read."""

from __future__ import annotations

import os
import time
from collections.abc import Iterator, Sequence
from typing import Final

from anvil.s3.errors import CommandFailed
from anvil.s3.part_plan import PartRange
from anvil.s3.routes import BLOCK_BYTES
from anvil_cli.s3 import checksums

TIMESTAMP_GRANULARITY_SECONDS: Final = 2.0
"""Two writes this close together can leave the same timestamps; FAT's are the coarsest."""


class FileFingerprint:
    """A file's status and checksums, for detecting changes. Create it before reading, then `record` what was read."""

    def __init__(self, path: str, status: os.stat_result) -> None:
        self._path = path
        self._parts: Sequence[tuple[PartRange, str]] = ()
        self._save_status(status)

    def record(self, parts: Sequence[tuple[PartRange, str]]) -> None:
        """Record the spans that were read, each with its CRC-32 in S3's notation."""
        self._parts = parts

    def is_current(self) -> bool:
        """Return whether the file still has the recorded content. It is read again unless its status proves that."""
        status = os.stat(self._path)  # noqa: PTH116 - pathlib takes longer than the call
        if self._is_settled and _version(status) == self._version:
            return True
        self._save_status(status)
        size = sum(span.length for span, _ in self._parts)
        crc = checksums.upload_algorithm(size)
        with open(self._path, "rb", buffering=0) as file:
            descriptor = file.fileno()
            is_same = (
                not os.pread(descriptor, 1, size)
                and (not size or bool(os.pread(descriptor, 1, size - 1)))
                and all(crc.text(crc.of(read_blocks(descriptor, span))) == text for span, text in self._parts)
                and _version(os.fstat(descriptor)) == self._version
            )
        self._is_settled &= is_same
        return is_same

    def _save_status(self, status: os.stat_result) -> None:
        self._version = _version(status)
        self._is_settled = abs(time.time() - status.st_ctime) > TIMESTAMP_GRANULARITY_SECONDS


def read_blocks(descriptor: int, span: PartRange) -> Iterator[bytes]:
    """Yield the bytes of a span of an open file."""
    position, end = span.start, span.start + span.length
    while position < end:
        try:
            block = os.pread(descriptor, min(BLOCK_BYTES, end - position), position)
        except OSError as error:  # This is not a network error, so a retry would not help.
            raise CommandFailed(f"the file cannot be read: {error}") from error
        if not block:
            raise CommandFailed("the file became shorter while it was read")
        position += len(block)
        yield block


def _version(status: os.stat_result) -> tuple[int, ...]:
    return status.st_dev, status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns
