"""Downloads objects to files. A file gets its final name only when complete, and large downloads are resumable."""

from __future__ import annotations

import errno
import hashlib
import http.client
import json
import os
import random
import re
from collections.abc import Iterable
from functools import partial
from pathlib import Path
from typing import BinaryIO, Final, NamedTuple

from anvil.s3.client import ObjectPath, S3Client, StoredObject
from anvil.s3.connection import BufferedResponse
from anvil.s3.errors import CommandFailed
from anvil.s3.part_plan import SMALL_BYTES, PartRange, plan_parts
from anvil_cli.s3 import checksums
from anvil_cli.transfers.bodies import write_at, write_body
from anvil_cli.transfers.fingerprints import read_blocks
from anvil_cli.transfers.local_files import PARTIAL_PREFIX
from anvil_cli.transfers.locks import locked_file, remove_unused
from anvil_cli.transfers.pipeline import PendingResponse
from anvil_cli.transfers.upload import ProgressCallback
from anvil_cli.transfers.workers import TransferPool

_READ_AHEAD_PARTS: Final = 4
"""The maximum number of parts held in memory while writing to a stream."""
_PART_DONE: Final = b"\1"
_MD5: Final = re.compile(r"[0-9a-f]{32}")
_CHECKSUM_MODE: Final = {"x-amz-checksum-mode": "ENABLED"}
_CHECK_PROXIES: Final = "try again, and check that no proxy changes the content"


class Downloader(NamedTuple):
    store: S3Client
    workers: TransferPool

    def file(
        self,
        place: ObjectPath,
        found: StoredObject,
        name: str | Path,
        advance: ProgressCallback,
        *,
        is_only_copy: bool = False,
    ) -> None:
        """Download into an existing folder. `is_only_copy` adds checks for an object that is deleted afterwards."""
        if found.size <= SMALL_BYTES:
            body = self.small(place, found)
            _write_whole(body, str(name), found)
            advance(len(body))
            return
        target = Path(name)
        prefix = PARTIAL_PREFIX + _digest(target.name)
        content = _digest(self.store.connection.endpoint.url, place.bucket, place.key, found.etag, str(found.size))
        temporary_path = target.parent / f"{prefix}-{content}"
        with locked_file(temporary_path, f"another process downloads {target}", 0o666) as file:
            self._download_large(place, found, file.fileno(), advance, is_only_copy)
            _finish(str(temporary_path), str(target), found)
        for abandoned in target.parent.glob(f"{prefix}-*"):  # These are partial downloads of earlier versions.
            remove_unused(abandoned)

    def print(self, place: ObjectPath, found: StoredObject, output: BinaryIO) -> None:
        """Write an object sequentially to a stream, such as a pipe."""
        if found.size <= SMALL_BYTES:
            output.write(self.small(place, found))
            return
        starts = range(0, found.size, SMALL_BYTES)
        ranges = (
            PartRange(number, start, min(SMALL_BYTES, found.size - start)) for number, start in enumerate(starts, 1)
        )
        read = partial(read_span, self.store, place, found)
        for body in self.workers.in_order(read, ranges, ahead=_READ_AHEAD_PARTS):
            output.write(body)

    def prefetch_small(self, place: ObjectPath, found: StoredObject) -> PendingResponse:
        return self.store.read_ahead(place, _CHECKSUM_MODE | _if_match(found))

    def small(self, place: ObjectPath, found: StoredObject) -> bytes:
        reply, body = self.store.read(place, _CHECKSUM_MODE | _if_match(found))
        if len(body) != found.size:
            raise CommandFailed(f"the store sent {len(body):,} bytes for an object of {found.size:,}: {_CHECK_PROXIES}")
        if not _matches_checksum(reply, body):
            raise CommandFailed("what arrived does not have the object's checksum: try again")
        return body

    def _download_large(
        self, place: ObjectPath, found: StoredObject, descriptor: int, advance: ProgressCallback, is_only_copy: bool
    ) -> None:
        """Download an object in concurrent parts and verify it if it has a checksum.

        To allow resuming, one marker byte per part follows the content in the file until all parts have arrived.
        """
        _, description = self.store.head(place)
        whole = plan_parts(found.size)
        marks = os.pread(descriptor, len(whole), found.size).ljust(len(whole), b"\0")
        _preallocate(descriptor, found.size + len(whole))
        expected = (
            full_object_checksum(description, checksums.supported_algorithms())
            if checksums.has_checksum_header(description.headers)
            else None
        )
        if is_only_copy and expected is None:
            marks = b""  # Without a checksum, parts from before a crash cannot be trusted.

        def receive(span: PartRange) -> tuple[int, int]:
            if marks[span.number - 1 : span.number] == _PART_DONE:
                advance(span.length)
            else:
                self._download_part(place, found, span, descriptor, advance)
                os.pwrite(descriptor, _PART_DONE, found.size + span.number - 1)
            return (expected[0].of(read_blocks(descriptor, span)) if expected else 0), span.length

        parts = self.workers.parts(receive, whole)
        os.ftruncate(descriptor, found.size)
        if expected:
            is_intact = expected[0].text(expected[0].joined(parts)) == expected[1]
        elif is_only_copy and has_md5_etag(description):
            is_intact = checksums.md5(read_blocks(descriptor, PartRange(1, 0, found.size))).hex() == found.etag
        else:
            is_intact = True
        if not is_intact:
            os.ftruncate(descriptor, 0)
            raise CommandFailed("what arrived does not have the object's checksum: try again")

    def _download_part(
        self, place: ObjectPath, found: StoredObject, span: PartRange, descriptor: int, advance: ProgressCallback
    ) -> None:
        arrived = 0

        def receive(reply: http.client.HTTPResponse) -> None:
            nonlocal arrived
            advance(-arrived)
            arrived = 0
            if reply.status != http.client.PARTIAL_CONTENT:
                raise CommandFailed("the store does not send parts of objects")
            _require_span(reply.headers.get("content-range", ""), found, span)
            for count in write_body(reply, descriptor, span.start, span.length):
                arrived += count
                advance(count)
            if arrived < span.length:
                raise http.client.IncompleteRead(b"", span.length - arrived)

        self.store.get(place, receive, {"range": span.range} | _if_match(found))


def read_span(store: S3Client, place: ObjectPath, found: StoredObject, span: PartRange) -> bytes:
    reply, body = store.read(place, {"range": span.range} | _if_match(found))
    _require_span(reply.header("content-range"), found, span)
    if len(body) != span.length:
        raise CommandFailed(f"the store sent {len(body)} bytes for {span.range}")
    return body


def _require_span(content_range: str, found: StoredObject, span: PartRange) -> None:
    """Raise `CommandFailed` if a reply has another range, or a range of an object with another size."""
    wanted = span.range.replace("=", " ")
    if content_range not in ("", f"{wanted}/{found.size}", f"{wanted}/*"):
        raise CommandFailed(f"the store sent {content_range} instead of {wanted}/{found.size}: {_CHECK_PROXIES}")


def _if_match(found: StoredObject) -> dict[str, str]:
    return {"if-match": f'"{found.etag}"'} if found.etag else {}


def _matches_checksum(reply: BufferedResponse, body: bytes) -> bool:
    """Return whether the body matches the cheapest checksum in the response, or True if there is none.

    The ETag serves as an MD5 for objects that are neither multipart nor encrypted.
    """
    if expected := full_object_checksum(reply, (checksums.CRC32,)):
        return checksums.CRC32.text(checksums.CRC32.of((body,))) == expected[1]
    if has_md5_etag(reply):
        return checksums.md5((body,)).hex() == reply.header("etag").strip('"')
    expected = full_object_checksum(reply, checksums.supported_algorithms())
    return expected is None or expected[0].text(expected[0].of((body,))) == expected[1]


def has_md5_etag(reply: BufferedResponse) -> bool:
    return is_md5(reply.header("etag").strip('"')) and not reply.header("x-amz-server-side-encryption")


def is_md5(etag: str) -> bool:
    """Return whether the ETag has the form of an MD5 digest, without a part count suffix."""
    return _MD5.fullmatch(etag) is not None


def full_object_checksum(
    reply: BufferedResponse, known: Iterable[checksums.CrcAlgorithm]
) -> tuple[checksums.CrcAlgorithm, str] | None:
    """Return the algorithm and value of a full-object checksum in the response, or None.

    Composite checksums, which end in `-` and a part count, are ignored.
    """
    for one in known:
        if (value := reply.header(one.header)) and "-" not in value:
            return one, value
    return None


def _write_whole(body: bytes, target: str, found: StoredObject) -> None:
    """Write a small file atomically.

    It uses few system calls, because each causes a thread switch that costs more than the call.
    """
    folder, slash, _ = target.rpartition("/")
    temporary = f"{folder}{slash}{PARTIAL_PREFIX}{random.getrandbits(96):x}"
    descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o666)
    try:
        try:
            write_at(descriptor, memoryview(body), 0)
        finally:
            os.close(descriptor)
        _finish(temporary, target, found)
    except BaseException:
        Path(temporary).unlink(missing_ok=True)
        raise


def _finish(temporary: str, target: str, found: StoredObject) -> None:
    """Rename a download into place with the object's modification time."""
    if found.modified:
        os.utime(temporary, (found.modified, found.modified))
    try:
        os.replace(temporary, target)  # noqa: PTH105 - pathlib would read both names anew
    except IsADirectoryError as error:
        raise CommandFailed(f"{target} is a folder: no file can take its place") from error


def _preallocate(descriptor: int, count: int) -> None:
    """Preallocate disk space, which cuts the cost of writing by a third. Raises `CommandFailed` if the disk is full."""
    try:
        os.posix_fallocate(descriptor, 0, count)
    except OSError as error:
        if error.errno in (errno.ENOSPC, errno.EDQUOT, errno.EFBIG):
            raise CommandFailed(f"the file cannot be written: {error}") from error
    except AttributeError:
        pass  # macOS has no posix_fallocate.


def _digest(*texts: str) -> str:
    return hashlib.sha256(json.dumps(texts).encode()).hexdigest()[:20]
