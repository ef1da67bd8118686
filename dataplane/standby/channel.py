"""Encrypts and authenticates the calls between regions with the server key, which all regions share.

A message is a sequence of frames, each after its length. The first has a new data key that the server key wraps. The
others are segments under that key, and an empty one ends the message. A response's key is bound to its request's, so
a proxy can neither read, change nor replay it, and the regions need no certificates of each other.
"""

from __future__ import annotations

import json
import struct
from collections.abc import AsyncGenerator, AsyncIterable, AsyncIterator
from typing import Any, Final

from dataplane.contracts.storage import Encryption
from dataplane.crypto.envelope import TAG_BYTES, Envelope
from dataplane.crypto.keys import DecryptionError
from dataplane.runtime.piece_buffer import PieceBuffer

PATH: Final = "/_anvil/standby"
"""No bucket can have this name, and no S3 operation posts to a key without a query."""
REQUEST: Final = b"anvil/v1/standby-request"
MAX_FRAME_BYTES: Final = 128 << 20
_MAX_KEY_BYTES: Final = 1 << 10
_LENGTH: Final = struct.Struct(">I")
_DOCUMENT, _CONTENT = b"j", b"b"

Frame = dict[str, Any] | bytes


class MessageWriter:
    def __init__(self, envelope: Envelope, binding: bytes) -> None:
        self._key, self._cipher = envelope.create(binding)
        self._count = 0

    @property
    def response_binding(self) -> bytes:
        return _response_binding(self._key)

    def begin(self) -> bytes:
        return _with_length(self._key.key_id.encode() + b"\0" + self._key.wrapped_key)

    def write(self, frame: Frame) -> bytes:
        plain = _CONTENT + frame if isinstance(frame, bytes) else _DOCUMENT + json.dumps(frame, default=str).encode()
        return self._seal(plain)

    def end(self) -> bytes:
        return self._seal(b"")

    def _seal(self, plain: bytes) -> bytes:
        self._count += 1
        return _with_length(self._cipher.seal(self._count, plain, last=not plain))


class MessageReader:
    def __init__(self, envelope: Envelope, binding: bytes, pieces: AsyncIterable[bytes]) -> None:
        self._envelope = envelope
        self._binding = binding
        self._pieces: AsyncIterator[bytes] = aiter(pieces)
        self._buffer = PieceBuffer()
        self.response_binding = b""

    async def frames(self, max_bytes: int = MAX_FRAME_BYTES) -> AsyncGenerator[Frame]:
        """Yield the verified frames. Raises `EncryptionKeyMissing`, or `DecryptionError` also for a partial message."""
        key_id, _, wrapped_key = (await self._next(_MAX_KEY_BYTES)).partition(b"\0")
        key = Encryption(key_id.decode(errors="replace"), wrapped_key)
        cipher, count = self._envelope.cipher(key, self._binding), 0
        self.response_binding = _response_binding(key)
        while True:
            sealed, count = await self._next(max_bytes), count + 1
            if not (plain := cipher.open(count, sealed, last=len(sealed) == TAG_BYTES)):
                return
            yield json.loads(plain[1:]) if plain.startswith(_DOCUMENT) else plain[1:]

    async def _next(self, max_bytes: int) -> bytes:
        (length,) = _LENGTH.unpack(await self._take(_LENGTH.size))
        if not TAG_BYTES <= length <= max_bytes:
            raise DecryptionError(f"a frame cannot have {length} bytes")
        return await self._take(length)

    async def _take(self, count: int) -> bytes:
        while self._buffer.size < count:
            if (piece := await anext(self._pieces, None)) is None:
                raise DecryptionError("the message ends early")
            self._buffer.add(piece)
        return bytes(self._buffer.pop(count))


def _with_length(data: bytes) -> bytes:
    return _LENGTH.pack(len(data)) + data


def _response_binding(request_key: Encryption) -> bytes:
    return b"anvil/v1/standby-response" + request_key.wrapped_key
