"""Encodes and authenticates the messages between peers, each a short JSON description and a binary payload.

    tag (16) | length of the description (4) | length of the payload (4) | description | payload

The tag covers the rest of the message, its direction and its sequence number in the request or connection. A message
therefore cannot be altered, dropped, duplicated or reflected. In HTTP requests the tag is keyed BLAKE3, which takes a
tenth of the time of HMAC-SHA256 for 1 MiB. On upgraded connections it is AES-256-GMAC, which halves that again.

A reader that authenticates the data itself, by decrypting it, can ask for it unsigned. The response is then a signed
message without a payload, followed by the number of raw bytes that its description announces.
"""

from __future__ import annotations

import hmac
import json
import struct
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, Final, NamedTuple

from blake3 import blake3
from cryptography.hazmat.primitives.ciphers import Cipher
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.ciphers.algorithms import AES
from cryptography.hazmat.primitives.ciphers.modes import GCM

from dataplane.transport.base import (
    Buffer,
    ShardFailure,
    ShardMissing,
    ShardUnreadable,
    StoreFailed,
    StoreFull,
)

WRITE, READ, LENGTHS, DELETE = "/shards/write", "/shards/read", "/shards/lengths", "/shards/delete"
"""The paths of the peer operations, which `server` describes."""
READ_FILES, WRITE_FILES = "/shards/read-files", "/shards/write-files"
"""The operations on whole files of many blobs. Version 0.1 does not serve them."""
CALL = "/node/call"
"""The operation that runs a named diagnostic function on a peer."""

ACCEPT_UNSIGNED: Final = "accept_unsigned"
"""The field of a read request that permits unsigned data."""
UNSIGNED_BYTES: Final = "unsigned_bytes"
"""The field of a response that gives the length of the unsigned data after the message."""
TIMED_OUT: Final = "timed_out"
"""The field of a read response that lists the failed shards whose drives were only too slow."""
PIPELINING: Final = "pipelining"
"""The field of a write response without which a node of 0.4.0 does not pipeline its steps."""
SENDFILE_BYTES = 512 << 10
"""The minimum size of a read that uses `sendfile`. Below it, a copy is cheaper than the handoff to a thread."""

HEAD = struct.Struct(">16sII")
MAX_DESCRIPTION_BYTES = 1 << 20
"""The maximum size of a description, which is enough to name about 10,000 shards."""
MAX_PAYLOAD_BYTES = 64 << 20
"""The maximum payload size, four times the largest segment. A peer holds only one or two fragments of each."""
COALESCE_BYTES = 32 << 10
"""The maximum size of buffers that are coalesced, because copying them is cheaper than another write."""

_encode = json.JSONEncoder(separators=(",", ":")).encode
_TAG_BYTES = 16
_SEQUENCE = struct.Struct(">?Q")
_NONCE = struct.Struct(">??2xQ")
"""The layout of a GMAC nonce: whether it is for the payload's tag, the direction and the message number."""
_FAILURES: Final[Mapping[str, type[ShardFailure]]] = {
    "missing": ShardMissing,
    "unreadable": ShardUnreadable,
    "no room": StoreFull,
    "failed": StoreFailed,
}


class BadMessage(Exception):
    """A message is malformed or failed authentication."""


class PeerMessage(NamedTuple):
    description: Mapping[str, Any]
    payload: memoryview


class MessageAuthenticator:
    """Signs outgoing and verifies incoming messages, in sequence, for one side of a request."""

    __slots__ = ("_is_client", "_received", "_sent", "key")

    def __init__(self, key: bytes, *, asks: bool) -> None:
        """Create an authenticator with the request's key. `asks` is true on the side that sent the request."""
        self.key = key
        self._is_client = asks
        self._sent = self._received = 0

    def seal(self, description: Mapping[str, Any], payload: Sequence[Buffer] = ()) -> list[Buffer]:
        """Encode and sign a message, and return the buffers to write. Raises ValueError if it is too large."""
        text = _encode(description).encode()
        length = sum(map(len, payload))
        if len(text) > MAX_DESCRIPTION_BYTES or length > MAX_PAYLOAD_BYTES:
            raise ValueError(f"a message of {len(text)} and {length} bytes is too large for a peer")
        lengths = HEAD.pack(b"", len(text), length)[_TAG_BYTES:]
        tag = self._tag(self._is_client, self._sent, lengths + text, payload)
        self._sent += 1
        return _coalesce([tag, lengths, text, *payload])

    def open(self, head: bytes, body: Buffer) -> PeerMessage:
        """Verify and decode a message whose `body` has the length `body_bytes(head)`. Raises `BadMessage`."""
        tag, text_length, _ = HEAD.unpack(head)
        view = memoryview(body)
        text, payload = bytes(view[:text_length]), view[text_length:]
        if not hmac.compare_digest(
            tag, self._tag(not self._is_client, self._received, head[_TAG_BYTES:] + text, [payload])
        ):
            raise BadMessage("a message was altered on its way")
        self._received += 1
        try:
            description = json.loads(text.decode())
        except ValueError as error:
            raise BadMessage(str(error)) from error
        if not isinstance(description, dict):
            raise BadMessage("a description is an object")
        return PeerMessage(description, payload)

    def _tag(self, asks: bool, number: int, start: bytes, payload: Sequence[Buffer]) -> bytes:
        """Compute a message's authentication tag. `start` holds the lengths and the description."""
        digest = blake3(_SEQUENCE.pack(asks, number), key=self.key)
        digest.update(start)
        for buffer in payload:
            digest.update(buffer)
        return digest.digest(_TAG_BYTES)


class ConnectionAuthenticator(MessageAuthenticator):
    """Authenticates messages on an upgraded connection. It needs a unique key, as GMAC must never reuse a nonce."""

    __slots__ = ("_aes",)

    def __init__(self, key: bytes, *, asks: bool) -> None:
        super().__init__(key, asks=asks)
        self._aes = AESGCM(key)

    def _tag(self, asks: bool, number: int, start: bytes, payload: Sequence[Buffer]) -> bytes:
        """Compute the tag over `start` and a separate tag of the payload, which avoids concatenating the two."""
        if any(payload):
            start += self._mac(_NONCE.pack(True, asks, number), payload)
        return self._aes.encrypt(_NONCE.pack(False, asks, number), b"", start)

    def _mac(self, nonce: bytes, payload: Sequence[Buffer]) -> bytes:
        if len(payload) == 1:
            return self._aes.encrypt(nonce, b"", payload[0])
        if sum(map(len, payload)) <= COALESCE_BYTES:
            return self._aes.encrypt(nonce, b"", b"".join(payload))
        context = Cipher(AES(self.key), GCM(nonce)).encryptor()
        for buffer in payload:
            context.authenticate_additional_data(buffer)
        context.finalize()
        return context.tag


def body_bytes(head: bytes) -> int:
    """Return the size of the body that follows a message head. Raises `BadMessage` if it exceeds the limits."""
    _, text_length, payload_length = HEAD.unpack(head)
    if text_length > MAX_DESCRIPTION_BYTES or payload_length > MAX_PAYLOAD_BYTES:
        raise BadMessage(f"a message of {text_length} and {payload_length} bytes")
    return int(text_length + payload_length)


def split_payload(payload: memoryview, lengths: Iterable[int]) -> list[memoryview]:
    """Split a payload into pieces of the given lengths. Raises `BadMessage` unless they cover it exactly."""
    pieces, start = [], 0
    for length in lengths:
        if length < 0 or start + length > len(payload):
            raise BadMessage("the lengths are not those of the payload")
        pieces.append(payload[start : start + length])
        start += length
    if start != len(payload):
        raise BadMessage("the lengths are not those of the payload")
    return pieces


def encode_failure(failure: ShardFailure) -> list[str]:
    """Encode a shard failure as [kind, message] for a message description."""
    return [next(name for name, kind in _FAILURES.items() if isinstance(failure, kind)), str(failure)]


def decode_failure(encoded: object) -> ShardFailure:
    """Decode a shard failure that a peer reported. Raises `BadMessage` if it is malformed."""
    match encoded:
        case [str(name), str(reason)] if name in _FAILURES:
            return _FAILURES[name](reason)
    raise BadMessage(f"{encoded!r} is no failure")


def _coalesce(buffers: Sequence[Buffer]) -> list[bytes | Buffer]:
    """Coalesce adjacent small buffers. The first buffer of the result is always `bytes`."""
    found: list[bytes | Buffer] = []
    small: list[Buffer] = []
    for buffer in buffers:
        if len(buffer) <= COALESCE_BYTES or not (found or small):
            small.append(buffer)
            continue
        if small:
            found.append(b"".join(small))
            small = []
        found.append(buffer)
    if small:
        found.append(b"".join(small))
    return found
