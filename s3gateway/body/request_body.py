"""Streams a request's payload and verifies that it matches what the client sent.

`RequestBody` implements `dataplane.ports.Body` on top of `RequestStream`. It removes aws-chunked framing, enforces the
declared length, provides the digests that the consumer must update, and compares them in `finish`. No part of the body
may be committed until `finish` has returned. The stream's owner enforces timeouts.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping, Sequence
from typing import Final

from dataplane.checksums import Md5Digest, RunningDigest, Sha256Digest, new_digest
from dataplane.contracts.checksums import Checksum, ChecksumAlgorithm
from dataplane.errors import EntityTooLarge
from dataplane.objects.upload_spool import ChooseDrive, UploadReceiver
from dataplane.ports import Digest
from dataplane.runtime.transfer_memory import TransferMemory
from s3gateway.auth.payload import UNSIGNED, PayloadAuthentication, PayloadKind
from s3gateway.body.aws_chunked import ChunkedDecoder, ChunkSignatures
from s3gateway.body.checksums import (
    DEFAULT_ALGORITHM,
    HEADER_BY_ALGORITHM,
    DeclaredChecksum,
    declared_checksum,
    encode_checksum,
    is_checksum_value,
    parse_content_md5,
)
from s3gateway.http.errors import S3Error
from s3gateway.http.request import S3Request, header_text
from s3gateway.http.stream import PieceSource, RequestStream
from s3gateway.settings import GatewaySettings

_CHECKSUM_PREFIX: Final = b"x-amz-checksum-"
_NO_CHECKSUM_VALUES: Final = frozenset((b"x-amz-checksum-algorithm", b"x-amz-checksum-type", b"x-amz-checksum-mode"))
_DECODED_LENGTH: Final = b"x-amz-decoded-content-length"
_MAX_LENGTH_DIGITS: Final = 18


class RequestBody:
    """A request body that can be read once.

    Call `expect_object` for object data or `read_all` for a document. Accessing `digests` first implies object data.
    `delimited` means that the transport marks the end of the body, so no length has to be declared.
    """

    __slots__ = (
        "_announced", "_checksum", "_content_md5", "_decoder", "_delimited", "_digests", "_ended", "_max_bytes", "_md5",
        "_payload", "_received", "_running", "_sha256", "_signatures", "_stored", "_stream", "length", "memory",
    )  # fmt: skip

    def __init__(
        self,
        stream: PieceSource,
        *,
        length: int | None,
        max_bytes: int,
        payload: PayloadAuthentication,
        delimited: bool = True,
        decoder: ChunkedDecoder | None = None,
        announced: DeclaredChecksum | None = None,
        content_md5: bytes = b"",
    ) -> None:
        self._stream = stream
        self._delimited = delimited
        self.length = length
        self.memory: TransferMemory | None = None
        self._max_bytes = max_bytes
        self._payload = payload
        self._decoder = decoder
        self._signatures: ChunkSignatures | None = None
        if decoder is not None and payload.signer is not None:
            self._signatures = ChunkSignatures(decoder, payload.signer)
        self._announced = announced
        self._content_md5 = content_md5
        self._digests: list[Digest] | None = None
        self._running: dict[ChecksumAlgorithm, RunningDigest] = {}
        self._md5: Md5Digest | None = None
        self._sha256: Sha256Digest | None = None
        self._stored: ChecksumAlgorithm | None = None
        self._checksum: Checksum | None = None
        self._received = 0
        self._ended = False

    @property
    def announced(self) -> ChecksumAlgorithm | None:
        """The additional checksum that the client sent or will send in the trailer."""
        return None if self._announced is None else self._announced.algorithm

    @property
    def has_integrity_check(self) -> bool:
        """Whether a digest, checksum or signature protects the body's integrity."""
        return bool(self._content_md5) or self._announced is not None or self._payload.kind is not PayloadKind.UNSIGNED

    # ------------------------------------------------------------ what it is for

    def expect_object(
        self, stored: ChecksumAlgorithm | None = None, default: ChecksumAlgorithm | None = DEFAULT_ALGORITHM
    ) -> None:
        """Prepare to read an object or part, computing an MD5 for its ETag and one checksum to store.

        The checksum algorithm is `stored` if given, otherwise the client's, otherwise `default`. Raises
        `MissingContentLength` or `EntityTooLarge`.
        """
        if self.length is None:
            if not self._delimited:
                raise S3Error("MissingContentLength")
        elif self.length > self._max_bytes:
            raise EntityTooLarge(self.length, self._max_bytes)
        self._md5 = Md5Digest()
        self._stored = stored or self.announced or default
        self._choose_digests()

    async def read_all(self, limit_bytes: int, spool_drives: ChooseDrive | None = None) -> bytes:
        """Read, verify and return a whole document of at most `limit_bytes`.

        With `spool_drives`, a streamed body releases its memory while the client is slow.
        """
        if self.length is not None and self.length > limit_bytes:
            raise S3Error("MaxMessageLengthExceeded", fields={"MaxMessageLengthBytes": str(limit_bytes)})
        if self._content_md5:
            self._md5 = Md5Digest()
        self._choose_digests()
        receiver = UploadReceiver(self.pieces(), self.memory, spool_drives)
        if await receiver.fill(limit_bytes + 1):
            raise S3Error("MaxMessageLengthExceeded", fields={"MaxMessageLengthBytes": str(limit_bytes)})
        data = receiver.buffer.pop_all()
        for digest in self.digests:
            digest.update(data)
        self.finish()
        return data

    def _choose_digests(self) -> None:
        digests: list[Digest] = []
        if self._md5 is not None:
            digests.append(self._md5)
        if self._payload.kind is PayloadKind.SIGNED:
            self._sha256 = Sha256Digest()
            digests.append(self._sha256)
        for algorithm in (self._stored, self.announced):
            if algorithm is None or algorithm in self._running:
                continue
            if algorithm is ChecksumAlgorithm.SHA256 and self._sha256 is not None:
                self._running[algorithm] = self._sha256
                continue
            digest = self._running[algorithm] = new_digest(algorithm)
            digests.append(digest)
        if self._signatures is not None:
            digests.append(self._signatures)
        self._digests = digests

    # ------------------------------------------------------------ ports.Body

    @property
    def digests(self) -> Sequence[Digest]:
        if self._digests is None:
            self.expect_object()
            assert self._digests is not None
        return self._digests

    async def pieces(self) -> AsyncIterator[bytes]:
        """Yield the payload as it arrives. Raises `S3Error` for invalid framing, length or chunk signatures."""
        if self._digests is None:
            self.expect_object()
        read, length, decoder = self._stream.read, self.length, self._decoder
        if decoder is None:
            limit = self._max_bytes if length is None else length
            while piece := await read():
                self._received += len(piece)
                if self._received > limit:
                    raise EntityTooLarge(self._received, limit) if length is None else self._wrong_length()
                yield piece
                del piece  # The next read may take long.
            if length is not None and self._received != length:
                raise self._wrong_length()
        else:
            while wire := await read():
                plain = decoder.feed(wire)
                if self._signatures is not None and self._signatures.failed:
                    raise S3Error("SignatureDoesNotMatch")
                if plain:
                    piece = b"".join(plain)
                    self._received += len(piece)
                    yield piece
                    del piece
                del wire, plain
            decoder.close()
        self._ended = True

    def finish(self) -> RequestBody:
        """Verify all declared digests, or raise `S3Error`. The result provides `md5_hex` and `checksum`."""
        if not self._ended:
            raise self._wrong_length()
        if self._signatures is not None and not self._signatures.settle():
            raise S3Error("SignatureDoesNotMatch")
        if self._sha256 is not None and self._sha256.hexdigest() != self._payload.sha256_hex:
            raise S3Error(
                "XAmzContentSHA256Mismatch",
                fields={
                    "ClientComputedContentSHA256": self._payload.sha256_hex,
                    "S3ComputedContentSHA256": self._sha256.hexdigest(),
                },
            )
        if self._content_md5 and self._md5 is not None and self._md5.digest() != self._content_md5:
            raise S3Error(
                "BadDigest",
                fields={
                    "ExpectedDigest": self._content_md5.hex(),
                    "CalculatedDigest": encode_checksum(self._md5.digest()),
                },
            )
        values = {algorithm: encode_checksum(digest.digest()) for algorithm, digest in self._running.items()}
        if self._announced is not None:
            self._compare(self._announced, values[self._announced.algorithm])
        if self._stored is not None:
            self._checksum = Checksum(self._stored, values[self._stored])
        return self

    @property
    def md5_hex(self) -> str:
        assert self._md5 is not None, "only the body of an object has an MD5"
        return self._md5.hexdigest()

    @property
    def checksum(self) -> Checksum | None:
        """The checksum to store, available after `finish` has returned."""
        return self._checksum

    # ------------------------------------------------------------ comparing

    def declared_value(self) -> Checksum | None:
        """Return the verified checksum that the client declared, if any. Call this after `finish`."""
        if self._announced is None:
            return None
        algorithm = self._announced.algorithm
        return Checksum(algorithm, encode_checksum(self._running[algorithm].digest()))

    def _compare(self, announced: DeclaredChecksum, computed: str) -> None:
        expected = announced.value
        if announced.in_trailer:
            header = HEADER_BY_ALGORITHM[announced.algorithm]
            expected = self._decoder.trailers[header] if self._decoder is not None else ""
            if not is_checksum_value(announced.algorithm, expected):
                raise S3Error("InvalidRequest", f"Value for {header} trailing header is invalid.")
        if computed != expected:
            raise S3Error(
                "BadDigest",
                f"The {announced.algorithm.name} you specified did not match the calculated checksum.",
            )

    def _wrong_length(self) -> S3Error:
        return S3Error(
            "IncompleteBody",
            fields={
                "NumberBytesExpected": "" if self.length is None else str(self.length),
                "NumberBytesProvided": str(self._received),
            },
        )


def open_body(
    stream: RequestStream,
    request: S3Request,
    payload: PayloadAuthentication,
    settings: GatewaySettings,
    *,
    checksum_headers: bool = True,
) -> RequestBody:
    """Return the request's unread body. Raises `S3Error` if the headers contradict each other.

    Pass `checksum_headers=False` if the x-amz-checksum-* headers do not describe this body. In CompleteMultipartUpload,
    they describe the finished object.
    """
    headers = request.headers
    values = _checksum_values(headers) if checksum_headers else {}
    sdk_algorithm = headers.get(b"x-amz-sdk-checksum-algorithm")
    chunked = _is_framed(request, payload)
    trailer = (request.header(b"x-amz-trailer") or "").lower() if chunked else ""
    announced = None
    if values or trailer or sdk_algorithm:
        announced = declared_checksum(
            values, trailer_header=trailer, sdk_algorithm="" if sdk_algorithm is None else header_text(sdk_algorithm)
        )
    length: int | None
    decoder: ChunkedDecoder | None = None
    if chunked:
        length = _decoded_length(headers)
        decoder = ChunkedDecoder(
            decoded_length=length,
            signed=payload.signer is not None,
            trailer=payload.kind.trailing,
            trailers=(trailer,) if trailer else (),
        )
    else:
        length = _content_length(headers)
    return RequestBody(
        stream,
        length=length,
        max_bytes=settings.max_put_bytes,
        payload=payload,
        delimited=b"transfer-encoding" in headers or request.http_version.startswith("2"),
        decoder=decoder,
        announced=announced,
        content_md5=_content_md5(headers),
    )


def open_file(
    source: PieceSource, headers: Mapping[bytes, bytes], settings: GatewaySettings, *, length: int | None = None
) -> RequestBody:
    """Return an unread `RequestBody` for one file in an upload form or a tar archive.

    `headers` holds the form's fields or the entry's pax records, converted to HTTP headers.
    """
    return RequestBody(
        source,
        length=length,
        max_bytes=settings.max_put_bytes,
        payload=UNSIGNED,
        announced=declared_checksum(_checksum_values(headers)),
        content_md5=_content_md5(headers),
    )


def _checksum_values(headers: Mapping[bytes, bytes]) -> dict[str, str]:
    return {
        name.decode("latin-1"): header_text(value)
        for name, value in headers.items()
        if name.startswith(_CHECKSUM_PREFIX) and name not in _NO_CHECKSUM_VALUES
    }


def _content_md5(headers: Mapping[bytes, bytes]) -> bytes:
    value = headers.get(b"content-md5")
    return b"" if value is None else parse_content_md5(header_text(value))


def _is_framed(request: S3Request, payload: PayloadAuthentication) -> bool:
    """Return whether the body uses aws-chunked framing. Raises InvalidRequest if the headers are ambiguous.

    A streaming payload kind is decisive. Otherwise the decoded length is compared with Content-Length, because framing
    adds bytes and some clients send both headers for a plain body. Parameters of a presigned URL do not imply framing,
    since the URL's signer does not send the body.
    """
    if payload.kind.chunked:
        return True
    sent = request.sent_headers
    labeled = b"aws-chunked" in sent.get(b"content-encoding", b"").lower()
    unsigned = payload.kind is PayloadKind.UNSIGNED
    decoded = request.headers.get(_DECODED_LENGTH) if labeled else sent.get(_DECODED_LENGTH)
    if decoded is None:
        if labeled and unsigned:
            raise S3Error(
                "InvalidRequest",
                "Content-Encoding: aws-chunked with an unsigned payload needs x-amz-decoded-content-length, or "
                "x-amz-content-sha256: STREAMING-UNSIGNED-PAYLOAD-TRAILER. Leave aws-chunked out for a plain body.",
            )
        return False
    length = _content_length(sent)
    if length is not None and length == _digits(decoded):
        return False
    if not unsigned and length is not None:
        raise S3Error(
            "InvalidRequest",
            "x-amz-decoded-content-length differs from Content-Length, as in an aws-chunked body, but "
            "x-amz-content-sha256 is none of the STREAMING values.",
        )
    return unsigned


def _decoded_length(headers: Mapping[bytes, bytes]) -> int:
    length = _digits(headers.get(_DECODED_LENGTH, b""))
    if length is None:
        raise S3Error("MissingContentLength")
    return length


def _content_length(headers: Mapping[bytes, bytes]) -> int | None:
    value = headers.get(b"content-length")
    if value is None:
        return None
    length = _digits(value)
    if length is None:
        raise S3Error("MissingContentLength")
    return length


def _digits(value: bytes) -> int | None:
    value = value.strip()
    return int(value) if value.isdigit() and len(value) <= _MAX_LENGTH_DIGITS else None
