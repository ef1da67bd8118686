"""Request bodies: aws-chunked framing in all forms and pieces, and the proof that what was taken is what was meant."""

from __future__ import annotations

import base64
import hashlib
from dataclasses import dataclass
from typing import Any

from dataplane.errors import DomainError
from s3gateway.auth.chunk_signature import ChunkSigner
from s3gateway.auth.payload import UNSIGNED, UNSIGNED_TRAILER, PayloadAuthentication, PayloadKind
from s3gateway.body.aws_chunked import MAX_LINE_BYTES, ChunkedDecoder, ChunkSignatures
from s3gateway.body.request_body import open_body
from s3gateway.body.tar_reader import TarReader
from s3gateway.http.errors import S3Error
from s3gateway.http.request import S3Request
from s3gateway.http.stream import ClientDisconnected, RequestStream
from s3gateway.settings import GatewaySettings
from tests.fuzz.source import Source, cuts, finished
from tests.fuzz.target import Target
from tests.support.requests.archives import tar_of
from tests.support.requests.chunked_bodies import DATE, SCOPE, ChunkSigning, chunked_body, signing_key

SEED = "5e" * 32
KEY = signing_key()
TRAILER = "x-amz-checksum-crc32"
SETTINGS = GatewaySettings(max_put_bytes=1 << 20)
_FRAMING_ERRORS = {"IncompleteBody", "InvalidChunkSizeError", "MalformedTrailerError"}
_BODY_ERRORS = _FRAMING_ERRORS | {
    "BadDigest", "InvalidDigest", "InvalidRequest", "MissingContentLength", "SignatureDoesNotMatch",
    "XAmzContentSHA256Mismatch", "MaxMessageLengthExceeded",
}  # fmt: skip


@dataclass(frozen=True)
class _Decoded:
    plain: bytes
    error: str
    trailers: tuple[tuple[str, str], ...] = ()
    signed: bool = False


def _decode(form: tuple[bool, bool], length: int, pieces: list[bytes]) -> _Decoded:
    signed, trailer = form
    decoder = ChunkedDecoder(
        decoded_length=length, signed=signed, trailer=trailer, trailers=(TRAILER,) if trailer else ()
    )
    signatures = ChunkSignatures(decoder, ChunkSigner(KEY, DATE, SCOPE, SEED))
    plain = bytearray()
    try:
        for piece in pieces:
            for part in decoder.feed(piece):
                if signed:
                    signatures.update(part)
                plain += part
            assert len(decoder._partial) <= MAX_LINE_BYTES
            assert len(decoder.marks) <= len(plain) // 8192 + 2
        decoder.close()
    except S3Error as error:
        assert error.code in _FRAMING_ERRORS, error
        assert len(plain) <= length
        # How much was handed out before the error depends on the pieces; nothing of it is ever committed.
        return _Decoded(b"", error.code)
    return _Decoded(bytes(plain), "", tuple(decoder.trailers.items()), signed and signatures.settle())


def run_chunked(data: bytes) -> None:
    """`form, length, sizes of four pieces, wire`."""
    source = Source(data)
    form = source.choose(((True, False), (True, True), (False, True), (False, False)))
    length, sizes = source.integer(2), source.take(4)
    wire = source.rest()
    whole = _decode(form, length, [wire])
    assert _decode(form, length, cuts(wire, sizes)) == whole, "the pieces change what is decoded"
    step = max(3, len(wire) // 100)
    assert _decode(form, length, [wire[at : at + step] for at in range(0, len(wire), step)]) == whole
    if whole.error:
        return
    assert len(whole.plain) == length
    signing = ChunkSigning(KEY, SEED) if form[0] else None
    again = chunked_body(
        [whole.plain] if whole.plain else [], signing=signing, trailers=whole.trailers, signed_trailer=all(form)
    )
    rewritten = _decode(form, length, [again])
    assert (rewritten.plain, rewritten.error, rewritten.trailers) == (whole.plain, "", whole.trailers)
    if whole.signed:
        assert wire.lower().count(b"chunk-signature=") >= 1


async def _read(request: S3Request, payload: PayloadAuthentication, pieces: list[bytes]) -> bytes:
    waiting = list(pieces)

    async def receive() -> dict[str, Any]:
        return {"type": "http.request", "body": waiting.pop(0) if waiting else b"", "more_body": bool(waiting)}

    body = open_body(RequestStream(receive), request, payload, SETTINGS)
    body.expect_object()
    read = bytearray()
    async for piece in body.pieces():
        for digest in body.digests:
            digest.update(piece)
        read += piece
    body.finish()
    assert body.md5_hex == hashlib.md5(read, usedforsecurity=False).hexdigest()
    return bytes(read)


def run_body(data: bytes) -> None:
    """`kind, header lines, empty line, body`: what is accepted is what every announcement says."""
    source = Source(data)
    kind = source.choose(tuple(PayloadKind))
    sizes = source.take(2)
    headers: dict[bytes, bytes] = {}
    while source.left and (line := source.line()):
        name, _, value = line.partition(b":")
        headers[name.strip().lower()] = value.strip()
    wire = source.rest()
    request = S3Request("PUT", b"/b/k", b"", headers)
    try:
        plain = finished(_read(request, _payload(kind, headers), cuts(wire, sizes)))
    except S3Error as error:
        assert error.code in _BODY_ERRORS, error
        return
    except (DomainError, ClientDisconnected) as error:
        assert type(error).__name__ in ("EntityTooLarge", "ClientDisconnected"), error
        return
    _check_announcements(headers, kind, plain)


def _payload(kind: PayloadKind, headers: dict[bytes, bytes]) -> PayloadAuthentication:
    if kind is PayloadKind.UNSIGNED:
        return UNSIGNED
    if kind is PayloadKind.STREAMING_UNSIGNED_TRAILER:
        return UNSIGNED_TRAILER
    if kind is PayloadKind.SIGNED:
        return PayloadAuthentication(kind, headers.get(b"x-amz-content-sha256", b"").decode("latin-1"))
    return PayloadAuthentication(kind, signer=ChunkSigner(KEY, DATE, SCOPE, SEED))


def _check_announcements(headers: dict[bytes, bytes], kind: PayloadKind, plain: bytes) -> None:
    md5, sha256 = headers.get(b"content-md5"), headers.get(b"x-amz-checksum-sha256")
    if md5 is not None:
        assert base64.b64decode(md5) == hashlib.md5(plain, usedforsecurity=False).digest()
    if sha256 is not None:
        assert base64.b64decode(sha256) == hashlib.sha256(plain).digest()
    if kind is PayloadKind.SIGNED:
        assert headers[b"x-amz-content-sha256"].decode() == hashlib.sha256(plain).hexdigest()
    length = headers.get(b"x-amz-decoded-content-length" if kind.chunked else b"content-length")
    if length is not None and (kind.chunked or b"x-amz-decoded-content-length" not in headers):
        assert int(length) == len(plain)


def run_tar(data: bytes) -> None:
    """`sizes of four pieces, archive`: the same entries however it is cut, and no more bytes than came."""
    sizes, archive = data[:4], data[4:]
    whole, pieces = (finished(_entries(TarReader(_Pieces(wire)))) for wire in ([archive], cuts(archive, sizes)))
    assert whole == pieces
    assert sum(len(content) for _, content in whole) <= len(archive)


class _Pieces:
    def __init__(self, pieces: list[bytes]) -> None:
        self._pieces = [piece for piece in pieces if piece]

    async def read(self) -> bytes:
        return self._pieces.pop(0) if self._pieces else b""


async def _entries(reader: TarReader) -> list[tuple[str, bytes]]:
    found = []
    try:
        while entry := await reader.next_entry():
            content = b""
            while piece := await reader.read():
                content += piece
            assert len(content) == entry.size
            found.append((entry.name, content))
    except S3Error as error:
        assert reader.failed
        assert error.code in ("InvalidRequest", "IncompleteBody"), error
        found.append((error.code, b""))
    return found


def _tar_seeds() -> list[bytes]:
    archives = [tar_of({"a": b"1", "d/": b"", "ü" * 40: b"x" * 600}, format=kind) for kind in (0, 1, 2)]
    return [bytes((100, 200, 255, 7)) + archive for archive in archives]


def _chunked_seeds() -> list[bytes]:
    crc = (TRAILER, "DUoRhQ==")
    bodies = (
        chunked_body([b"hello"], signing=ChunkSigning(KEY, SEED)),
        chunked_body([b"hello"], signing=ChunkSigning(KEY, SEED), trailers=[crc], signed_trailer=True),
        chunked_body([b"hello"], trailers=[crc]),
        chunked_body([b"hello"]),
    )
    seeds = [bytes((form, 0, 5, 3, 40, 1, 0)) + body for form, body in enumerate(bodies)]
    large = chunked_body([b"x" * 8192, b"y"], signing=ChunkSigning(KEY, SEED))
    return [*seeds, b"\x00\x20\x01\x00\x00\x00\x00" + large, b"\x03\x00\x00\x00\x00\x00\x000\r\n\r\n"]


def _body_seeds() -> list[bytes]:
    digest = base64.b64encode(hashlib.md5(b"hello", usedforsecurity=False).digest())
    sha = hashlib.sha256(b"hello")
    unsigned = chunked_body([b"hello"], trailers=[(TRAILER, "NhCmhg==")])
    return [
        b"\x00\x02\x00content-length: 5\ncontent-md5: " + digest + b"\n\nhello",
        b"\x01\x00\x00content-length: 5\nx-amz-content-sha256: " + sha.hexdigest().encode() + b"\n\nhello",
        b"\x00\x01\x01x-amz-checksum-sha256: "
        + base64.b64encode(sha.digest())
        + b"\ntransfer-encoding: chunked\n\nhello",
        b"\x04\x00\x00x-amz-decoded-content-length: 5\nx-amz-trailer: x-amz-checksum-crc32\n\n" + unsigned,
        b"\x02\x00\x00x-amz-decoded-content-length: 5\n\n" + chunked_body([b"hello"], signing=ChunkSigning(KEY, SEED)),
        b"\x00\x00\x00content-encoding: aws-chunked\nx-amz-decoded-content-length: 5\n\n5\r\nhello\r\n0\r\n\r\n",
    ]


TARGETS = (
    Target(
        "aws_chunked",
        run_chunked,
        _chunked_seeds,
        (b";chunk-signature=", b"\r\n", b"0\r\n\r\n", TRAILER.encode() + b":", b"x-amz-trailer-signature:", b"2000"),
    ),
    Target("tar", run_tar, _tar_seeds, (b"ustar\x0000", b"11 path=a\n", b"12 size=10\n", bytes(512))),
    Target(
        "body",
        run_body,
        _body_seeds,
        (b"content-length: ", b"content-md5: ", b"x-amz-checksum-crc32: ", b"x-amz-sdk-checksum-algorithm: SHA256\n",
         b"x-amz-decoded-content-length: ", b"x-amz-trailer: x-amz-checksum-crc32\n", b"transfer-encoding: chunked\n",
         b"x-amz-content-sha256: ", b"content-encoding: aws-chunked\n", b"x-amz-checksum-", b"x-amz-checksum-type: "),
    ),
)  # fmt: skip
