"""Reads one version from a store in blocks of bounded size, and finds the parts that it was uploaded in."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from http.client import HTTPResponse
from typing import Final, NamedTuple, Protocol

from anvil.s3.client import S3Client
from anvil.s3.connection import BufferedResponse
from anvil.s3.errors import CommandFailed, FatalError, S3ResponseError
from anvil.s3.part_plan import MAX_PARTS, PartRange
from anvil_cli.s3_import.listing import ImportListingEntry
from anvil_cli.s3_import.object_headers import SourceChecksum, checksum_of
from anvil_cli.transfers.workers import TransferPool

_BLOCK_BYTES: Final = 8 << 20
"""The maximum amount of content that a thread holds in memory."""
_WITH_CHECKSUM: Final = {"x-amz-checksum-mode": "ENABLED"}
_MULTIPART_ETAG: Final = re.compile(r"[0-9a-f]{32}-([1-9][0-9]{0,4})")


class _BodyNotNeededError(Exception):
    pass


class SourcePart(NamedTuple):
    span: PartRange
    checksum: SourceChecksum | None = None


def part_count(etag: str) -> int:
    """Return the number of parts that an ETag states, or 0."""
    match = _MULTIPART_ETAG.fullmatch(etag)
    return int(match[1]) if match and int(match[1]) <= MAX_PARTS else 0


class VersionReader(Protocol):
    @property
    def version(self) -> ImportListingEntry: ...

    @property
    def buffered_bytes(self) -> int:
        """The size up to which an object or part is read before it is sent, instead of being streamed."""

    @property
    def has_content_etag(self) -> bool:
        """Whether an ETag that looks like a digest of the content is one, apart from those of encrypted objects."""

    @property
    def has_stable_etag(self) -> bool:
        """Whether listings and reads agree on the ETag of an SSE-KMS object, so that its copy can keep it."""

    def head(self) -> BufferedResponse:
        """Return the version's S3 headers with its checksum. Raises `NotFoundError`."""

    def whole(self) -> tuple[BufferedResponse, bytes]:
        """Return the headers and the content of a version of at most `buffered_bytes`."""

    def blocks(self, start: int, length: int) -> Iterator[bytes]: ...

    def parts(self, workers: TransferPool) -> list[SourcePart] | None:
        """Return the parts of a multipart object, or None if the store does not report them."""


def content_digest(reader: VersionReader) -> bytes:
    digest = hashlib.sha256()
    for block in reader.blocks(0, reader.version.size):
        digest.update(block)
    return digest.digest()


@dataclass(frozen=True, slots=True)
class S3VersionReader:
    store: S3Client
    version: ImportListingEntry
    etag: str = ""
    """The expected ETag. If it is set, requests fail once the version's content changes."""
    buffered_bytes: int = _BLOCK_BYTES
    has_content_etag: bool = True
    has_stable_etag: bool = False

    def head(self, **query: str) -> BufferedResponse:
        path, headers = f"/{self.version.place}", _WITH_CHECKSUM | self._condition
        return self.store.connection.request("HEAD", path, self.version.query | query, headers=headers)

    def whole(self) -> tuple[BufferedResponse, bytes]:
        return self._get(self.version.size, _WITH_CHECKSUM)

    def _get(self, length: int, headers: Mapping[str, str]) -> tuple[BufferedResponse, bytes]:
        """Send a GET for the version, and return the response and at most `length` + 1 bytes of its body."""
        body = b""

        def receive(response: HTTPResponse) -> None:
            nonlocal body
            body = response.read(length + 1)

        path, lines = f"/{self.version.place}", {**headers, **self._condition}
        reply = self.store.connection.request("GET", path, self.version.query, headers=lines, receive=receive)
        return reply, body

    def blocks(self, start: int, length: int) -> Iterator[bytes]:
        for position in range(start, start + length, _BLOCK_BYTES):
            span = PartRange(0, position, min(_BLOCK_BYTES, start + length - position))
            _, block = self._get(span.length, {"range": span.range})
            if len(block) != span.length:
                raise CommandFailed(f"the store sent {len(block):,} bytes for the range {span.range}")
            yield block

    def parts(self, workers: TransferPool) -> list[SourcePart] | None:
        try:
            found = workers.parts(self._part, range(1, part_count(self.etag) + 1))
        except FatalError:
            raise
        except S3ResponseError as error:
            if error.http_status not in (400, 416, 501):
                raise
            return None
        parts, start = [], 0
        for number, (length, checksum) in enumerate(found, 1):
            parts.append(SourcePart(PartRange(number, start, length), checksum))
            start += length
        return parts if parts and start == self.version.size else None

    def _part(self, number: int) -> tuple[int, SourceChecksum | None]:
        reply = self.head(partNumber=str(number))
        length = int(reply.header("content-length") or 0)
        if length == self.version.size and part_count(self.etag) > 1:  # SeaweedFS honors partNumber only in a GET.
            return self._length_of_get(number), None
        return length, checksum_of(reply)

    def _length_of_get(self, number: int) -> int:
        length = 0

        def receive(response: HTTPResponse) -> None:
            nonlocal length
            length = int(response.headers.get("content-length") or 0)
            raise _BodyNotNeededError  # This closes the connection.

        path, query = f"/{self.version.place}", self.version.query | {"partNumber": str(number)}
        with suppress(_BodyNotNeededError):
            self.store.connection.request("GET", path, query, headers=self._condition, receive=receive)
        return length

    @property
    def _condition(self) -> dict[str, str]:
        return {"if-match": f'"{self.etag}"'} if self.etag else {}
