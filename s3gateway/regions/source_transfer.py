"""The format in which a region sends the source of a copy to the region of its destination.

The body is a JSON description of the version, the decrypted bytes to copy, and their CRC-32. A header has the length of
the description.
"""

from __future__ import annotations

import json
import zlib
from collections.abc import AsyncGenerator, AsyncIterator
from dataclasses import asdict
from datetime import datetime
from typing import Final

import aiohttp

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.checksums import Checksum, ChecksumAlgorithm, ChecksumType
from dataplane.contracts.objects import ObjectHeaders, ObjectVersion
from dataplane.net.sessions import describe_failure
from dataplane.objects.download import Download
from s3gateway.authorization.bucket_lookup import region_disputed
from s3gateway.http.errors import ERRORS, S3Error
from s3gateway.http.response import Piece, Response
from s3gateway.regions.links import unreachable
from s3gateway.regions.relay import RemoteResponse
from s3gateway.xml.request_documents import parse_request

_DESCRIPTION_HEADER: Final = "x-anvil-description-length"
_CRC_BYTES: Final = 4
_MAX_ERROR_BYTES: Final = 64 << 10
_ERROR_HEADERS: Final = (b"x-amz-delete-marker", b"x-amz-version-id")
_OWN_ERROR_FIELDS: Final = frozenset(("Code", "Message", "Resource", "RequestId", "HostId"))


def source_response(version: ObjectVersion, content: bytes | Download, length: int) -> Response:
    """Return the response with a version and the `length` bytes of it that are to be copied."""
    description = json.dumps(
        {
            "key": version.key,
            "version_id": version.version_id,
            "size": version.size,
            "etag": version.etag,
            "user_metadata": dict(version.user_metadata),
            "tags": dict(version.tags),
            "in_versioned_bucket": version.in_versioned_bucket,
            "last_modified": version.last_modified.isoformat(),
            "headers": asdict(version.headers),
            "checksum": None if version.checksum is None else asdict(version.checksum),
        }
    ).encode()
    headers = [(_DESCRIPTION_HEADER.encode(), b"%d" % len(description))]
    return Response(200, headers, _SourceBody(description, content), len(description) + length + _CRC_BYTES)


class _SourceBody:
    """It is a class because closing a generator that has not started would leave the download open."""

    def __init__(self, description: bytes, content: bytes | Download) -> None:
        self._content = content
        self._pieces = self._generate(description)

    def __aiter__(self) -> AsyncIterator[Piece]:
        return self._pieces

    async def __anext__(self) -> Piece:
        return await anext(self._pieces)

    async def _generate(self, description: bytes) -> AsyncGenerator[Piece]:
        yield description
        if isinstance(self._content, bytes):
            crc = zlib.crc32(self._content)
            yield self._content
        else:
            crc = 0
            async for piece in self._content:
                crc = zlib.crc32(piece, crc)
                yield piece
                del piece  # `ObjectStore.read` requires this.
        yield crc.to_bytes(_CRC_BYTES)

    async def aclose(self) -> None:
        await self._pieces.aclose()
        if not isinstance(self._content, bytes):
            await self._content.aclose()


class RemoteSource:
    """Reads the response of the source's region. Call `version` first."""

    def __init__(self, bucket: BucketRecord, response: RemoteResponse) -> None:
        self._bucket = bucket
        self._response = response
        self.length = 0
        """The number of bytes to copy."""

    async def version(self) -> ObjectVersion:
        """Return the version, without its content. Raises the error with which its region has refused the copy."""
        head = self._response.head
        if head.status != 200 or head.content_length is None or _DESCRIPTION_HEADER not in head.headers:
            raise await self._refusal()
        size = int(head.headers[_DESCRIPTION_HEADER])
        fields = json.loads(await self._read_exactly(size))
        self.length = head.content_length - size - _CRC_BYTES
        fields["last_modified"] = datetime.fromisoformat(fields["last_modified"])
        fields["headers"] = ObjectHeaders(**fields["headers"])
        if checksum := fields["checksum"]:
            algorithm, kind = ChecksumAlgorithm(checksum["algorithm"]), ChecksumType(checksum["type"])
            fields["checksum"] = Checksum(algorithm, checksum["value"], kind)
        return ObjectVersion(self._bucket.id, **fields)

    async def pieces(self) -> AsyncGenerator[bytes]:
        """Yield the bytes to copy. Raises ServiceUnavailable before the last piece unless all have arrived intact."""
        remaining, crc = self.length, 0
        while remaining:
            piece = await self._read(remaining)
            remaining, crc = remaining - len(piece), zlib.crc32(piece, crc)
            if not remaining and await self._read_exactly(_CRC_BYTES) != crc.to_bytes(_CRC_BYTES):
                raise unreachable(self._bucket.region, "the source of the copy was damaged on its way")
            yield piece

    async def _read(self, max_bytes: int) -> bytes:
        try:
            piece = await self._response.read(max_bytes)
        except aiohttp.ClientError as error:
            raise unreachable(self._bucket.region, f"the source broke off ({describe_failure(error)})") from None
        if not piece:
            raise unreachable(self._bucket.region, "the source broke off")
        return piece

    async def _read_exactly(self, count: int) -> bytes:
        data = b""
        while len(data) < count:
            data += await self._read(count - len(data))
        return data

    async def _refusal(self) -> S3Error:
        head = self._response.head
        unknown = unreachable(self._bucket.region, f"it answered a request for a source with the status {head.status}")
        try:
            document = parse_request(await self._read_exactly(min(head.content_length or 0, _MAX_ERROR_BYTES)))
        except S3Error:
            return unknown
        code = document.text_of("Code")
        if code == "PermanentRedirect":
            return region_disputed(self._bucket.name)
        if code is None or code not in ERRORS:
            return unknown
        fields = {each.name: each.text for each in document.children if each.name not in _OWN_ERROR_FIELDS}
        headers = [(name, value) for name, value in head.raw_headers if name in _ERROR_HEADERS]
        return S3Error(code, document.text_of("Message") or "", fields=fields, headers=headers)
