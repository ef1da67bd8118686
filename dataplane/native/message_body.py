"""Adapts a stream of gRPC messages to the `dataplane.ports.Body` interface.

gRPC ends the stream of a disconnected client like any other. A body is therefore complete only if it reaches its
declared size or, without one, a message has `last` set.
"""

from __future__ import annotations

import base64
from collections.abc import AsyncIterator, Awaitable, Sequence
from typing import Any, Final, Protocol

from dataplane.checksums import Md5Digest, RunningDigest, new_digest
from dataplane.contracts.checksums import Checksum, ChecksumAlgorithm
from dataplane.contracts.connection import FlowControl
from dataplane.errors import BadDigest, EntityTooLarge, IncompleteBody, InvalidArgument
from dataplane.native.object_messages import MAX_PIECE_BYTES
from dataplane.native.zero_copy import data_buffers
from dataplane.objects.settings import MAX_PART_BYTES
from dataplane.ports import Digest
from dataplane.runtime.transfer_memory import TransferMemory

SHA256_BYTES: Final = 32


class ReceiveThrottle(Protocol):
    def received(self, count: int) -> Awaitable[None]: ...


def flow_control_of(context: Any) -> FlowControl | None:
    """Return the flow control of a call. Only Anvil's server has it."""
    return getattr(context, "flow_control", None)


async def read_first_message(requests: AsyncIterator[Any]) -> Any:
    """Return the first message of a stream. Raises `InvalidArgument` if it is missing or has no header."""
    first = await anext(requests, None)
    if first is None or not first.HasField("header"):
        raise InvalidArgument("header", "", "the first message must have it")
    return first


class MessageBody:
    """An object body that is read from a gRPC stream.

    `first` comes from `read_first_message`. Later messages contain only `data` and `last`.
    """

    def __init__(
        self, first: Any, rest: AsyncIterator[Any], pace: ReceiveThrottle, *, kept: ChecksumAlgorithm | None = None
    ) -> None:
        """Validate the header and set up the digests. Raises `InvalidArgument` or `EntityTooLarge`.

        `kept` is the algorithm of the checksum to store. It defaults to SHA-256 if the client sent one, and otherwise
        to CRC64NVME, as in S3.
        """
        size: int | None = first.header.size if first.header.HasField("size") else None
        sha256: bytes = first.header.sha256
        if sha256 and len(sha256) != SHA256_BYTES:
            raise InvalidArgument("sha256", sha256.hex()[:100], f"a SHA-256 has {SHA256_BYTES} bytes")
        if size is not None and size < 0:
            raise InvalidArgument("size", size, "it is a number of bytes")
        if size is not None and size > MAX_PART_BYTES:
            raise EntityTooLarge(size, MAX_PART_BYTES)
        self._first = first
        self.length = sum(map(len, data_buffers(first))) if size is None and first.last else size
        self.memory: TransferMemory | None = None
        self._rest = rest
        self._pace = pace
        self._size = size
        self._sha256 = sha256
        self._received = 0
        self._complete = False
        self._md5 = Md5Digest()
        self._algorithm = kept or (ChecksumAlgorithm.SHA256 if sha256 else ChecksumAlgorithm.CRC64NVME)
        self._running: dict[ChecksumAlgorithm, RunningDigest] = {self._algorithm: new_digest(self._algorithm)}
        if sha256 and self._algorithm is not ChecksumAlgorithm.SHA256:
            self._running[ChecksumAlgorithm.SHA256] = new_digest(ChecksumAlgorithm.SHA256)
        self.checksum: Checksum | None = None

    @property
    def digests(self) -> Sequence[Digest]:
        return [self._md5, *self._running.values()]

    async def pieces(self) -> AsyncIterator[bytes]:
        message, self._first, ended = self._first, None, False
        while message is not None:
            parts = data_buffers(message)
            size = sum(map(len, parts))
            if size > MAX_PIECE_BYTES:
                raise InvalidArgument("data", f"{size} bytes", f"a message has at most {MAX_PIECE_BYTES}")
            self._received += size
            if self._received > (MAX_PART_BYTES if self._size is None else self._size):
                raise self._wrong_length()
            if size:
                await self._pace.received(size)
                for part in parts:
                    yield part
                    del part
            if message.last:
                ended = True
                break
            del message, parts  # The next message may take long.
            message = await anext(self._rest, None)
            if message is not None and message.HasField("header"):
                raise InvalidArgument("header", "", "only the first message has one")
        self._complete = self._received == self._size or (ended and self._size is None)

    def _wrong_length(self) -> EntityTooLarge | IncompleteBody:
        if self._size is None and self._received > MAX_PART_BYTES:
            return EntityTooLarge(self._received, MAX_PART_BYTES)
        return IncompleteBody(self._size, self._received)

    def finish(self) -> MessageBody:
        if not self._complete:
            raise self._wrong_length()
        if self._sha256 and (computed := self._running[ChecksumAlgorithm.SHA256].digest()) != self._sha256:
            raise BadDigest("sha256", self._sha256.hex(), computed.hex())
        self.checksum = Checksum(self._algorithm, base64.b64encode(self._running[self._algorithm].digest()).decode())
        return self

    @property
    def md5_hex(self) -> str:
        return self._md5.hexdigest()
