"""Checks the blocks and the index of a compressed blob, and passes the original bytes on to other checks."""

from __future__ import annotations

from collections.abc import Sequence

from dataplane.objects.compression.blocks import (
    INDEX_ENTRY,
    BlockSplitter,
    DamagedBlockError,
    block_count,
    decode_block,
    index_bytes,
)
from dataplane.ports import Digest

_WRONG_INDEX = "the index of the compressed blocks is wrong"


class BlockCheck:
    """A `dataplane.ports.Digest` for the stored bytes of a blob. Call `fault` after the last of them."""

    parallel = True

    def __init__(self, original_size: int, digests: Sequence[Digest]) -> None:
        self._size = original_size
        self._digests = digests
        self._splitter = BlockSplitter(range(block_count(original_size)))
        self._offset = 0
        self._index = bytearray()
        self._fault = ""

    def update(self, data: bytes, /) -> None:
        if self._fault:
            return
        try:
            for number, block in self._splitter.split(data):
                original = decode_block(block, number, self._size)
                for digest in self._digests:
                    digest.update(original)
                self._offset += len(block)
                self._index += INDEX_ENTRY.pack(self._offset)
        except DamagedBlockError as error:
            self._fault = str(error)
        else:
            if self._splitter.is_complete and self._splitter.rest.size > index_bytes(self._size):
                self._fault = _WRONG_INDEX

    def fault(self) -> str:
        """Describe the damage, or return "" if there is none."""
        if self._fault or not self._splitter.is_complete:
            return self._fault or "a compressed block is incomplete"
        return "" if self._splitter.rest.pop_all() == self._index[: index_bytes(self._size)] else _WRONG_INDEX
