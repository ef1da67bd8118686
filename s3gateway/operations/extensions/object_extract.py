"""Unpacks a tar archive sent with PutObject into one object per file, as MinIO does.

Entries are stored as they arrive. Each passes through the steps of PutObject and gets its own access log line. See
MinIO's documentation of `X-Amz-Meta-Snowball-Auto-Extract`.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from dataplane.contracts.objects import ObjectAttributes, WriteConditions
from dataplane.errors import DomainError
from dataplane.ports import Digest
from dataplane.runtime.bulk import BULK_BYTES
from dataplane.runtime.transfer_memory import Suspend, TransferMemory
from dataplane.tasks.waiting import cancel_and_wait
from s3gateway.body.checksums import CHECKSUM_HEADER_PREFIX
from s3gateway.body.decompression import DecompressingSource
from s3gateway.body.request_body import RequestBody, open_file
from s3gateway.body.tar_headers import entry_headers
from s3gateway.body.tar_reader import TarEntry, TarReader
from s3gateway.error_map import to_s3_error
from s3gateway.http.errors import S3Error
from s3gateway.http.headers import EXTRACT_METADATA, USER_METADATA_PREFIX, check_header_size, etag_header
from s3gateway.http.preconditions import write_conditions
from s3gateway.http.request import header_text
from s3gateway.http.response import Response
from s3gateway.operations.call import Call
from s3gateway.operations.new_object import new_object
from s3gateway.operations.subrequest_log import Subrequest, SubrequestKind, failed_subrequest, log_subrequests
from s3gateway.routing.addressing import check_key

logger = logging.getLogger("s3gateway.operations.extensions.object_extract")

EXTRACT: Final = USER_METADATA_PREFIX + EXTRACT_METADATA.encode()
MAX_ENTRIES: Final = 100_000
"""The maximum number of entries in an archive. The client waits until all of them are stored."""

_BATCH_SIZE: Final = 64
"""The maximum number of small files stored concurrently, so that they share a commit."""
_BATCH_BYTES: Final = 256 * 1024
_SMALL_BYTES: Final = 64 * 1024

_OPTION_PREFIX: Final = b"x-amz-meta-minio-snowball-"
_PREFIX: Final = _OPTION_PREFIX + b"prefix"
_IGNORE_FOLDERS: Final = _OPTION_PREFIX + b"ignore-dirs"
_IGNORE_ERRORS: Final = _OPTION_PREFIX + b"ignore-errors"
_ARCHIVE_HEADERS: Final = (
    EXTRACT,
    _OPTION_PREFIX,
    CHECKSUM_HEADER_PREFIX.encode(),
    b"x-amz-sdk-",
    b"content-type",
    b"content-encoding",
    b"content-disposition",
    b"content-md5",
)
"""The prefixes of headers that describe the archive itself.

All other headers, such as metadata, tags, locks and encryption, apply to the extracted objects.
"""


def is_extract_request(headers: Mapping[bytes, bytes]) -> bool:
    return EXTRACT in headers and _is_true(headers, EXTRACT)


class _VerifiedSource:
    """A `PieceSource` that updates a request body's digests as it reads the payload."""

    def __init__(self, body: RequestBody) -> None:
        self._digests = body.digests
        self._pieces = body.pieces()
        self._memory = body.memory
        self.suspend: Suspend | None = None
        """Runs if the client is slow. It is None while the upload of a large entry manages the reservation."""

    async def read(self) -> bytes:
        piece = await self._receive()
        if len(piece) < BULK_BYTES:
            _feed(self._digests, piece)
        else:
            await asyncio.to_thread(_feed, self._digests, piece)
        return piece

    async def _receive(self) -> bytes:
        memory = self._memory
        if memory is None or self.suspend is None:
            return await anext(self._pieces, b"")
        if memory.is_turn_over and memory.budget.has_other_waiters:
            await self.suspend()
        memory.begin_wait(self.suspend, has_cost=True)
        try:
            piece = await anext(self._pieces, b"")
        finally:
            await memory.end_wait()
        await memory.resume(is_urgent=True)
        return piece


def _feed(digests: Sequence[Digest], piece: bytes) -> None:
    for digest in digests:
        digest.update(piece)


class _PendingEntry(NamedTuple):
    """An archive entry that has been authorized and is ready to be stored."""

    entry: TarEntry
    attributes: ObjectAttributes
    conditions: WriteConditions
    body: RequestBody


class _BytesSource:
    def __init__(self, data: bytes) -> None:
        self._data = data

    async def read(self) -> bytes:
        data, self._data = self._data, b""
        return data


class _Extraction:
    """Stores the entries of one archive, a few small ones at a time, since each waits for a commit."""

    def __init__(self, call: Call, source: _VerifiedSource) -> None:
        headers = call.request.headers
        self._call = call
        self._source = source
        self._unpacked = DecompressingSource(source, call.settings.max_put_bytes)
        self.reader = TarReader(self._unpacked)
        source.suspend = self._suspend
        self._prefix = header_text(headers.get(_PREFIX, b"")).strip("/")
        self._ignores_folders, self._ignores_errors = (
            _is_true(headers, _IGNORE_FOLDERS),
            _is_true(headers, _IGNORE_ERRORS),
        )
        self._shared = {name: value for name, value in headers.items() if not name.startswith(_ARCHIVE_HEADERS)}
        self._unlogged: list[Subrequest] = []
        self._waiting: dict[str, _PendingEntry] = {}
        """The entries of the next batch, by key."""
        self._waiting_bytes = 0
        self._storing: dict[asyncio.Task[None], TarEntry] = {}
        """The writes in progress. The next entries are read while these wait for their commit."""
        self.stored = self.skipped = 0

    async def store(self, entry: TarEntry) -> None:
        """Queue an entry for storage. Raises an `S3Error` that names this or an earlier entry if one fails."""
        if entry.folder and (self._ignores_folders or not entry.name.strip("./")):
            return
        key = ""
        try:
            key = _key(entry, self._prefix)
            pending = await self._admit(entry, key)
        except (DomainError, S3Error) as error:
            name = key or entry.name[:256].encode(errors="replace").decode()
            self._unlogged.append(failed_subrequest(SubrequestKind.ARCHIVE_ENTRY, name, error))
            self._fail(entry, error)
            if len(self._unlogged) >= _BATCH_SIZE:
                await self._log()
            return
        if key in self._waiting:  # The last entry with a given name wins.
            await self._start_batch()
        self._waiting[key] = pending
        self._waiting_bytes += entry.size
        if entry.size > _SMALL_BYTES:
            pending.body.memory, self._source.suspend = self._releasable_memory(), None
            await self.flush()  # Later entries cannot be read until this one is consumed.
            self._source.suspend = self._suspend
        elif len(self._waiting) == _BATCH_SIZE or self._waiting_bytes > _BATCH_BYTES - _SMALL_BYTES:
            await self._start_batch()

    async def flush(self) -> None:
        """Store the queued entries and wait for all writes to end. Raises the same errors as `store`."""
        await self._start_batch()
        await self._wait_for_batch()

    async def end(self) -> None:
        """Cancel any running writes and log the entries that were stored."""
        self._source.suspend = None
        await cancel_and_wait(*self._storing)
        await self._log()

    def _releasable_memory(self) -> TransferMemory | None:
        return None if self._unpacked.has_large_state else self._call.body.memory

    async def _suspend(self) -> None:
        """Store the queued entries and release the reservation. A later `store` or `flush` reports any failure."""
        if (memory := self._releasable_memory()) is None:
            return
        if not any(await asyncio.gather(*self._storing, return_exceptions=True)):
            await self._start_batch()
            await asyncio.gather(*self._storing, return_exceptions=True)
        memory.release()

    async def _start_batch(self) -> None:
        """Wait for the previous batch and then start storing the queued entries."""
        waiting, self._waiting, self._waiting_bytes = self._waiting, {}, 0
        await self._wait_for_batch()
        self._storing = {asyncio.create_task(self._put(key, each)): each.entry for key, each in waiting.items()}

    async def _wait_for_batch(self) -> None:
        results = await asyncio.gather(*self._storing, return_exceptions=True)
        entries, self._storing = self._storing.values(), {}
        await self._log()
        for entry, error in zip(entries, results, strict=True):
            if error is not None:
                self._fail(entry, error)

    async def _log(self) -> None:
        unlogged, self._unlogged = self._unlogged, []
        await log_subrequests(self._call, self._call.bucket, unlogged)

    async def _admit(self, entry: TarEntry, key: str) -> _PendingEntry:
        """Take the entry through the steps of PutObject, as if the request had this key and the entry's headers."""
        if entry.special:
            raise S3Error("InvalidRequest", f"It is {entry.special}; an archive to unpack has files and folders only.")
        call = self._call
        headers = {**self._shared, **entry_headers(entry.records)}
        check_header_size(headers, call.settings.max_header_bytes)
        archive = call.context.key, call.request.headers
        call.context.key, call.request.headers = key, headers
        try:
            await call.authorization.before_lookup()
            attributes = await new_object(call, headers, size=entry.size)
        finally:
            call.context.key, call.request.headers = archive
        source = _BytesSource(await self.reader.rest()) if entry.size <= _SMALL_BYTES else self.reader
        body = open_file(source, headers, call.settings, length=entry.size)
        body.expect_object()
        return _PendingEntry(entry, attributes, write_conditions(headers), body)

    async def _put(self, key: str, pending: _PendingEntry) -> None:
        call, kind = self._call, SubrequestKind.ARCHIVE_ENTRY
        try:
            result = await call.objects.put(call.bucket, key, pending.body, pending.attributes, pending.conditions)
        except (DomainError, S3Error) as error:
            self._unlogged.append(failed_subrequest(kind, key, error))
            raise
        self.stored += 1
        self._unlogged.append(Subrequest(kind, key, result.version_id, result.size, result.etag))

    def _fail(self, entry: TarEntry, error: BaseException) -> None:
        """Raise the error, or skip the entry if errors are to be ignored and this one affects only the entry."""
        if not isinstance(error, DomainError | S3Error):
            raise error
        failure = to_s3_error(error) if isinstance(error, DomainError) else error
        if not self._ignores_errors or self.reader.failed or failure.status >= 500:
            raise _annotate_error(failure, f"Entry {entry.name[:256]!r}: ") from error
        self.skipped += 1


async def extract_archive(call: Call) -> Response:
    """Store all entries and respond with the archive's MD5 as the ETag. Entries stored before a failure remain."""
    body = call.body
    body.expect_object(default=None)
    if body.length is not None and body.length < call.settings.segment_bytes:
        # A small archive may unpack to large objects.
        body.memory = await call.flight.reserve_transfer(call.settings.segment_bytes, is_upload=True)
    source = _VerifiedSource(body)
    extraction = _Extraction(call, source)
    try:
        await _extract(extraction)
        while await source.read():  # Discard any data after the archive.
            pass
        body.finish()
    except S3Error as error:
        failure = error
        try:
            await extraction.flush()
        except S3Error as earlier:
            failure = earlier
        raise _annotate_error(failure, "", f" Objects stored before: {extraction.stored}.") from error
    finally:
        await extraction.end()
    if extraction.skipped:
        counts = {"skipped": extraction.skipped, "stored": extraction.stored}
        logger.warning("Skipped entries of an archive", extra={"bucket": call.bucket.name, "key": call.key, **counts})
    return Response(200, [(b"etag", etag_header(body.md5_hex))])


async def _extract(extraction: _Extraction) -> None:
    seen = 0
    while entry := await extraction.reader.next_entry():
        seen += 1
        if seen > MAX_ENTRIES:
            raise S3Error("InvalidRequest", f"The archive has more than {MAX_ENTRIES} entries. Split it into several.")
        await extraction.store(entry)
    await extraction.flush()


def _key(entry: TarEntry, prefix: str) -> str:
    """Return an entry's normalised key, such as `a/b` for `./a//b`.

    A folder's key ends with a slash. Raises `S3Error` for a name that contains `..`, and any error from `check_key`.
    """
    segments = [segment for segment in entry.name.split("/") if segment not in ("", ".")]
    if ".." in segments or not segments:
        raise S3Error("InvalidRequest", "Its name has '..' in it, or nothing at all.")
    try:
        entry.name.encode()
    except UnicodeEncodeError:
        raise S3Error("InvalidRequest", "Its name is not UTF-8.") from None
    if prefix:
        segments.insert(0, prefix)
    return check_key("/".join(segments) + ("/" if entry.folder else ""))


def _is_true(headers: Mapping[bytes, bytes], name: bytes) -> bool:
    return header_text(headers.get(name, b"")).lower() == "true"


def _annotate_error(error: S3Error, before: str, after: str = "") -> S3Error:
    return S3Error(error.code, f"{before}{error.message}{after}", fields=error.fields, headers=error.headers)
