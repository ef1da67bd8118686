"""Encodes and decodes the gRPC wire format (PROTOCOL-HTTP2): metadata, timeouts, message framing and statuses."""

from __future__ import annotations

import base64
import binascii
from collections.abc import Iterable
from functools import lru_cache
from urllib.parse import quote

from anvil_http.http2.receive_buffer import should_retain
from dataplane.native import client_metadata as client
from dataplane.native.zero_copy import split_body_message

Metadata = list[tuple[str, str | bytes]]
Headers = list[tuple[bytes, bytes]]

INVALID_ARGUMENT, DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED = 3, 4, 8
UNIMPLEMENTED, INTERNAL, UNAVAILABLE = 12, 13, 14
"""The gRPC status codes that the listener itself sends."""

_NOT_METADATA = frozenset(
    (b"te", b"content-type", b"content-length", b"host", b"user-agent", b"accept-encoding", b"expect", b"connection")
)
_ALLOWED_RESERVED = frozenset((b"grpc-status-details-bin",))
_LISTENER_PREFIX = client.PREFIX.encode()
_TIMEOUT_UNITS = {b"H": 3600.0, b"M": 60.0, b"S": 1.0, b"m": 1e-3, b"u": 1e-6, b"n": 1e-9}
_TIMEOUT_DIGITS = 8
PREFIX_BYTES = 5
LARGE_MESSAGE_BYTES = 16 * 1024
"""The size below which a message is copied out of its receive buffer."""
_MESSAGE_SAFE = "".join(map(chr, range(0x20, 0x7F))).replace("%", "")


class GrpcStatusError(Exception):
    """The listener ends the call with this status, without involving the servicer."""

    def __init__(self, code: int, details: str) -> None:
        super().__init__(details)
        self.code = code
        self.details = details


def is_grpc(content_type: bytes) -> bool:
    """Return whether the content type is application/grpc, with any suffix such as +proto. gRPC-Web is excluded."""
    return content_type[:16] == b"application/grpc" and content_type[16:17] in (b"", b"+", b";")


def is_call(method: str, query: bytes, content_type: bytes) -> bool:
    """Return whether a request is a gRPC call.

    An S3 object may have gRPC's content type, but S3 never sends it in a POST without a query string.
    """
    return method == "POST" and not query and is_grpc(content_type)


def is_protobuf(content_type: bytes) -> bool:
    return content_type[16:].partition(b";")[0] in (b"", b"+proto")


def timeout_seconds(value: bytes) -> float:
    digits, unit = value[:-1], value[-1:]
    if not digits.isdigit() or len(digits) > _TIMEOUT_DIGITS or unit not in _TIMEOUT_UNITS:
        raise GrpcStatusError(INTERNAL, f"grpc-timeout {value!r} is not a number of at most 8 digits and a unit")
    return int(digits) * _TIMEOUT_UNITS[unit]


def find_timeout(headers: Headers) -> float | None:
    """Return the call's timeout in seconds, or None if it has none."""
    value = next((value for name, value in headers if name == b"grpc-timeout"), None)
    return None if value is None else timeout_seconds(value)


def declares_compression(headers: Headers) -> bool:
    return any(name == b"grpc-encoding" and value != b"identity" for name, value in headers)


_MAX_CACHED_NAME_BYTES = 64


@lru_cache(512)
def _key_of(name: bytes) -> str:
    """Return the metadata key for a header name, or "" if HTTP, gRPC or the listener reserves the name."""
    if name in _NOT_METADATA or (name.startswith(b"grpc-") and name not in _ALLOWED_RESERVED):
        return ""
    return "" if name.startswith(_LISTENER_PREFIX) else name.decode("ascii")


def decode_metadata(headers: Headers) -> Metadata:
    """Decode the client's custom metadata, omitting HTTP headers and those reserved by gRPC."""
    metadata: Metadata = []
    for name, value in headers:
        key = _key_of(name) if len(name) <= _MAX_CACHED_NAME_BYTES else _key_of.__wrapped__(name)
        if not key:
            continue
        if key.endswith("-bin"):
            metadata.extend((key, _decode_binary(key, part)) for part in value.split(b","))
        elif not value.isascii() or not (text := value.decode("ascii")).isprintable():
            raise GrpcStatusError(INTERNAL, f"the value of metadata {key!r} is not printable ASCII")
        else:
            metadata.append((key, text))
    return metadata


def client_metadata(headers: Headers, address: str, scheme: str, tls_version: str = "") -> Metadata:
    """Return metadata with the client's address, scheme and user agent, which a servicer cannot otherwise see."""
    agent = next((value for name, value in headers if name == b"user-agent"), b"")
    values = {
        client.ADDRESS: address,
        client.SCHEME: scheme,
        client.TLS_VERSION: tls_version,
        client.AGENT: agent.decode("latin-1"),
    }
    return [(name, value) for name, value in values.items() if value.isascii() and value.isprintable() and value]


def call_metadata(headers: Headers, address: str, scheme: str, tls_version: str) -> Metadata:
    """Return all metadata for a servicer: the client's custom metadata and its connection details."""
    return [*decode_metadata(headers), *client_metadata(headers, address, scheme, tls_version)]


def _decode_binary(key: str, value: bytes) -> bytes:
    text = value.strip().rstrip(b"=")
    try:
        return base64.b64decode(text + b"=" * (-len(text) % 4), validate=True)
    except binascii.Error as error:
        raise GrpcStatusError(INTERNAL, f"the value of metadata {key!r} is not base64") from error


@lru_cache(512)
def _name_of(key: str) -> bytes:
    """Return the header name for a metadata key, or b"" if gRPC reserves it."""
    name = key.encode("ascii").lower()
    return b"" if name.startswith(b"grpc-") and name not in _ALLOWED_RESERVED else name


def encode_metadata(metadata: Iterable[tuple[str, str | bytes]]) -> Headers:
    headers: Headers = []
    for key, value in metadata:
        name = _name_of(key)
        if name:
            raw = value if isinstance(value, bytes) else value.encode("ascii")
            headers.append((name, base64.b64encode(raw).rstrip(b"=") if name.endswith(b"-bin") else raw))
    return headers


def status_trailers(code: int, details: str) -> Headers:
    headers = [(b"grpc-status", b"%d" % code)]
    if details:
        headers.append((b"grpc-message", quote(details, safe=_MESSAGE_SAFE).encode("ascii")))
    return headers


def message_prefix(size: int) -> bytes:
    return b"\0" + size.to_bytes(4)


def frame_message(message: bytes) -> bytes:
    return message_prefix(len(message)) + message


Message = bytes | memoryview | tuple[memoryview, ...]
"""A serialized message. A large one consists of one or more views of the receive buffers, to avoid copying."""


def join_message(message: Message) -> bytes | memoryview:
    return b"".join(message) if isinstance(message, tuple) else message


def parse_single_message(body: memoryview | bytearray, limit_bytes: int) -> bytes | memoryview | None:
    """Return the message if `body` is exactly one message, or None if it must be parsed by `MessageReader`."""
    length = len(body) - PREFIX_BYTES
    if not 0 <= length <= limit_bytes or int.from_bytes(body[:PREFIX_BYTES]) != length:
        return None
    message = memoryview(body)[PREFIX_BYTES:]
    return message if length >= LARGE_MESSAGE_BYTES else bytes(message)


class MessageReader:
    """An incremental parser that splits a request body into messages of at most `limit_bytes`."""

    def __init__(self, limit_bytes: int, *, compression_declared: bool = False) -> None:
        self._limit_bytes = limit_bytes
        self._compression_declared = compression_declared
        self._held: list[memoryview | bytearray] = []
        self._can_split = True
        self._size = 0
        """The number of buffered bytes."""
        self._needed_bytes = 0
        """The number of bytes that must be buffered before parsing can continue."""
        self.held_bytes = 0
        """The memory retained by the incomplete message."""

    def feed(self, data: bytes | bytearray | memoryview) -> list[Message]:
        view = memoryview(data)
        messages: list[Message] = []
        if self._held:
            self._hold(view)
            if self._size < self._needed_bytes:
                return []
            if self._needed_bytes < LARGE_MESSAGE_BYTES:
                view = memoryview(b"".join(self._held))
            else:
                view = memoryview(self._held[-1])[len(self._held[-1]) - self._size + self._needed_bytes :]
                messages.append(self._held_message())
            self._held.clear()
        position, end = 0, len(view)
        while end - position >= PREFIX_BYTES:
            if view[position]:
                raise self._flag_error(view[position])
            length = int.from_bytes(view[position + 1 : position + PREFIX_BYTES])
            if length > self._limit_bytes:
                raise GrpcStatusError(
                    RESOURCE_EXHAUSTED, f"a message of {length} bytes, at most {self._limit_bytes} are allowed"
                )
            self._needed_bytes = PREFIX_BYTES + length
            if end - position < self._needed_bytes:
                break
            message = view[position + PREFIX_BYTES : position + self._needed_bytes]
            messages.append(message if length >= LARGE_MESSAGE_BYTES else bytes(message))
            position += self._needed_bytes
        else:
            self._needed_bytes = PREFIX_BYTES
        self.held_bytes = self._size = 0
        if position < end:
            self._hold(view[position:])
        return messages

    def take_partial_body(self) -> list[Message]:
        """Return what has arrived of an upload's incomplete message as a message of its own, if that is possible."""
        if self._size < LARGE_MESSAGE_BYTES or not self._can_split:
            return []
        split = split_body_message(b"".join(self._held)[PREFIX_BYTES:], self._needed_bytes - PREFIX_BYTES)
        if split is None:
            self._can_split = self._needed_bytes - self._size < PREFIX_BYTES  # Otherwise, the layout is unusual.
            return []
        message, rest, length = split
        self._held.clear()
        return [message, *self.feed(message_prefix(length) + rest)]

    def _flag_error(self, flag: int) -> GrpcStatusError:
        """Return the status that gRPC's compression specification gives a message with this flag."""
        if flag != 1:
            return GrpcStatusError(INTERNAL, f"the compressed flag of a message is {flag}; it must be 0 or 1")
        if self._compression_declared:
            return GrpcStatusError(UNIMPLEMENTED, "compressed messages are not supported; use the identity encoding")
        return GrpcStatusError(INTERNAL, "a message has the compressed flag, but grpc-encoding names no compression")

    def _held_message(self) -> tuple[memoryview, ...]:
        """Return the first buffered message, which must be complete and have a validated length."""
        pieces, begin, left = [], PREFIX_BYTES, self._needed_bytes
        for held in self._held:
            piece = memoryview(held)[begin:left]
            left -= len(held)
            begin = max(0, begin - len(held))
            if piece:
                pieces.append(piece)
        return tuple(pieces)

    def _hold(self, piece: memoryview) -> None:
        """Buffer a piece of a message. Small pieces are merged, because their overhead would exceed their size."""
        self._size += len(piece)
        last = self._held[-1] if self._held else None
        if should_retain(piece):
            if not isinstance(last, memoryview) or last.obj is not piece.obj:
                self.held_bytes += len(piece.obj)  # type: ignore[arg-type]
            self._held.append(piece)
            return
        self.held_bytes += len(piece)
        if isinstance(last, bytearray):
            last += piece
        else:
            self._held.append(bytearray(piece))

    def finish(self) -> None:
        if self._size:
            raise GrpcStatusError(INTERNAL, f"the request ends inside a message, after {self._size} bytes of it")
