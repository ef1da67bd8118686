"""Streams selected objects as a ZIP archive, reading each one with the permissions of the acting identity.

An archive never looks complete when it is not. Any failure ends the stream before the central directory, unless the
user has agreed to skip unreadable objects. In that case the archive lists them in a report.
"""

from __future__ import annotations

import json
import time
from collections.abc import Generator, Iterable, Iterator, Mapping
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime
from http import HTTPStatus
from tempfile import SpooledTemporaryFile
from typing import Final, NamedTuple

from anvil.s3.backoff import Backoff
from control.object_access.client import DELIMITER, BucketClient, DamagedObjectError, GatewayError
from control.object_access.listings import Entry
from control.object_access.zip_format import EntryNames, ZipWriter, read_spool
from control.store_access import StoreResponse, StoreResponseAborted, StoreTimeout
from dataplane.runtime.system_limits.scratch_space import temporary_directory

REPORT_NAME: Final = "MISSING-FILES.txt"
RANGE_BYTES: Final = 4 * 1024 * 1024
"""The size of each read. The next one starts only when the browser has accepted the previous one."""
_SPOOL_BYTES: Final = 1024 * 1024
_MAX_ATTEMPTS: Final = 6
_MAX_DAMAGED_ATTEMPTS: Final = 3
_BACKOFF: Final = Backoff(first_seconds=0.25, factor=2)
"""The pauses before repeating a read that got a 503, for example from the tenant's rate limit."""
_REASONS: Final[Mapping[int, str]] = {
    HTTPStatus.BAD_REQUEST: "The store rejected the read. An object encrypted with SSE-C needs its owner's key.",
    HTTPStatus.FORBIDDEN: "Access denied.",
    HTTPStatus.NOT_FOUND: "The object no longer exists, or it is a link whose target is missing.",
    HTTPStatus.PRECONDITION_FAILED: "The object was replaced while it was read.",
    HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE: "The object was replaced while it was read.",
}
"""The statuses that mean that one object is unreadable, with explanations for responses that have no message."""


class ArchiveAborted(Exception):
    """An archive cannot be completed, so its download must fail."""

    def __init__(self, bucket: str, key: str, reason: Exception) -> None:
        super().__init__(f"Cannot read {key!r} in {bucket}: {reason}")


class _Content(NamedTuple):
    modified: datetime
    size: int
    chunks: Iterable[bytes]


class ObjectCheck(NamedTuple):
    problem: str = ""
    """The reason why the object cannot be read, if one was found."""
    resume_at: int = 0
    """The offset at which an unfinished check continues, or 0 if it has finished."""


def check_object(objects: BucketClient, entry: Entry, offset: int, deadline: float) -> ObjectCheck:
    """Read an object from `offset` until its end or the monotonic time `deadline`.

    Raises `GatewayError` for a server error that does not concern only this object.
    """
    try:
        content = _open(objects, entry, offset)
        for chunk in content.chunks:
            offset += len(chunk)
            if offset < content.size and time.monotonic() > deadline:
                return ObjectCheck(resume_at=offset)
    except GatewayError as error:
        if not _is_unreadable(error):
            raise
        return ObjectCheck(_reason(error))
    return ObjectCheck()


def stream_archive(
    objects: BucketClient, entries: Iterable[Entry], base: str, *, skip_unreadable: bool
) -> Generator[bytes]:
    """Yield a ZIP archive of the entries, which are in key order, with names relative to the folder `base`."""
    with (
        SpooledTemporaryFile(_SPOOL_BYTES, dir=temporary_directory()) as directory,
        SpooledTemporaryFile(_SPOOL_BYTES, dir=temporary_directory()) as report,
    ):
        writer, names = ZipWriter(directory), EntryNames(REPORT_NAME if skip_unreadable else "")
        for entry in entries:
            content = None
            try:
                opened = _open(objects, entry)
                if skip_unreadable and opened.size > RANGE_BYTES:
                    # An entry cannot be withdrawn once it has begun, so look for damage in the rest first.
                    yield from (b"" for _ in _open(objects, entry, RANGE_BYTES).chunks)
                content = opened
                yield from writer.entry(names.name(entry.key[len(base) :], is_directory=_is_directory(entry)), *content)
            except StoreTimeout as error:
                raise ArchiveAborted(objects.bucket, entry.key, error) from error
            except GatewayError as error:
                if content is not None or not skip_unreadable or not _is_unreadable(error):
                    raise ArchiveAborted(objects.bucket, entry.key, error) from error
                report.write(f"{json.dumps(entry.key, ensure_ascii=False)}: {_reason(error)}\n".encode())
                yield b""  # This lets the caller notice a cancelled download.
        if report.tell():
            yield from writer.entry(REPORT_NAME, datetime.now(UTC), report.tell(), read_spool(report))
        yield from writer.finish()


def _is_directory(entry: Entry) -> bool:
    return entry.key.endswith(DELIMITER) and not entry.size


def _is_unreadable(error: GatewayError) -> bool:
    return isinstance(error, DamagedObjectError) or error.status in _REASONS


def _reason(error: GatewayError) -> str:
    return str(error) if error.code else _REASONS[error.status]


def _open(objects: BucketClient, entry: Entry, offset: int = 0) -> _Content:
    """Read one range of an object at `offset`, and return its content with an iterator that reads the rest."""
    if _is_directory(entry):
        return _Content(entry.modified, 0, ())
    if not entry.size:  # An empty object has no range to read, but a link is also listed with size 0.
        headers = _read(objects, "HEAD", entry, {}).headers
        if not int(headers["content-length"]):
            return _Content(parsedate_to_datetime(headers["last-modified"]), 0, ())
    first = _read(objects, "GET", entry, {"range": f"bytes={offset}-{offset + RANGE_BYTES - 1}"})
    size = int(first.headers["content-range"].rpartition("/")[2])

    def chunks() -> Iterator[bytes]:
        yield first.body
        for start in range(offset + len(first.body), size, RANGE_BYTES):
            conditions = {"range": f"bytes={start}-{start + RANGE_BYTES - 1}", "if-match": first.headers["etag"]}
            yield _read(objects, "GET", entry, conditions).body

    return _Content(parsedate_to_datetime(first.headers["last-modified"]), size, chunks())


def _read(objects: BucketClient, method: str, entry: Entry, headers: Mapping[str, str]) -> StoreResponse:
    query = [("versionId", entry.version)] if entry.version else []
    attempt = 1
    while True:
        try:
            return objects.request(method, entry.key, query=query, headers=headers)
        except StoreResponseAborted as error:
            message = "A part of the object's stored content cannot be read."
            raise DamagedObjectError(HTTPStatus.SERVICE_UNAVAILABLE, "ServiceUnavailable", message) from error
        except GatewayError as error:
            limit = _MAX_DAMAGED_ATTEMPTS if isinstance(error, DamagedObjectError) else _MAX_ATTEMPTS
            if error.status != HTTPStatus.SERVICE_UNAVAILABLE or attempt >= limit:
                raise
        time.sleep(_BACKOFF.delay_seconds(attempt))
        attempt += 1
