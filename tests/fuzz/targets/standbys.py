"""The messages between regions: nothing is accepted but what a holder of the server key has written, in its order."""

from __future__ import annotations

import asyncio
import functools
from collections.abc import AsyncIterator

from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import DecryptionError, KeyRing
from dataplane.errors import EncryptionKeyMissing
from dataplane.standby.channel import REQUEST, Frame, MessageReader, MessageWriter
from tests.fuzz.target import Target

_ENVELOPE = Envelope(KeyRing("k", {"k": b"k" * 32}))
_FRAMES: list[Frame] = [{"operation": "wait"}, b"content", b"more"]


@functools.cache
def _messages() -> list[bytes]:
    writer = MessageWriter(_ENVELOPE, REQUEST)
    key, first, second, third, end = writer.begin(), *map(writer.write, _FRAMES), writer.end()
    return [key + first + second + third + end, key + first + third + second + end, key + first + end]


def run_message(data: bytes) -> None:
    async def pieces() -> AsyncIterator[bytes]:
        for start in range(0, len(data), 50):
            yield data[start : start + 50]

    async def read() -> list[Frame]:
        return [frame async for frame in MessageReader(_ENVELOPE, REQUEST, pieces()).frames()]

    try:
        frames = asyncio.run(read())
    except DecryptionError, EncryptionKeyMissing:
        assert data != _messages()[0], "a genuine message is refused"
    else:
        assert frames == _FRAMES


TARGETS = (Target("standby_message", run_message, _messages, (b"\0" * 4, b"\xff" * 4, b"k\0")),)
