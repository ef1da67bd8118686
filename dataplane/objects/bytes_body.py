"""A `dataplane.ports.Body` over in-memory bytes, for objects that the server writes itself."""

from __future__ import annotations

from collections.abc import AsyncIterator, Sequence
from typing import Final

from dataplane.checksums import Md5Digest
from dataplane.contracts.checksums import Checksum
from dataplane.ports import Digest

_PIECE_BYTES: Final = 1 << 20


class BytesBody:
    checksum: Checksum | None = None

    def __init__(self, data: bytes) -> None:
        self._data = data
        self._md5 = Md5Digest()

    @property
    def length(self) -> int:
        return len(self._data)

    @property
    def digests(self) -> Sequence[Digest]:
        return [self._md5]

    async def pieces(self) -> AsyncIterator[bytes]:
        for start in range(0, len(self._data), _PIECE_BYTES):
            yield self._data[start : start + _PIECE_BYTES]

    def finish(self) -> BytesBody:
        return self

    @property
    def md5_hex(self) -> str:
        return self._md5.digest().hex()
