"""Computes the layout of a blob's copy on a tier.

The content is encrypted in small blocks, so that a range fetches little more than it needs. It is split into objects
that a single PUT can carry, so an interrupted transfer never leaves a multipart upload behind.

All content is encrypted again: packs and unencrypted blobs need it, and the tags let a backup authenticate a download
without the blob's own key.
"""

from __future__ import annotations

import hmac
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final
from uuid import UUID

from dataplane.crypto.envelope import TAG_BYTES, SegmentCipher

FORMAT: Final = "anvil-v1"
BLOCK_BYTES: Final = 64 << 10
SEALED_BLOCK_BYTES: Final = BLOCK_BYTES + TAG_BYTES
BLOCKS_PER_OBJECT: Final = 16_384


@dataclass(frozen=True, slots=True)
class RemoteExtent:
    key: str
    blocks: range
    span: range
    """The bytes of the remote object that hold the blocks."""


@dataclass(frozen=True, slots=True)
class CopyLayout:
    id: UUID
    blob_id: UUID
    size: int
    """The length of the blob's content."""

    @property
    def blocks(self) -> int:
        return -(-self.size // BLOCK_BYTES)

    def cipher(self, data_key: bytes) -> SegmentCipher:
        binding = FORMAT.encode() + self.blob_id.bytes + self.id.bytes
        return SegmentCipher(hmac.digest(data_key, binding, "sha256"), binding)

    def objects(self) -> Iterator[RemoteExtent]:
        return self.extents(0, self.size)

    def extents(self, start: int, stop: int) -> Iterator[RemoteExtent]:
        """Yield the parts of the remote objects that hold the content's bytes [start, stop)."""
        first, end = start // BLOCK_BYTES, -(-stop // BLOCK_BYTES)
        while first < end:
            number, skipped = divmod(first, BLOCKS_PER_OBJECT)
            blocks = range(first, min(end, (number + 1) * BLOCKS_PER_OBJECT))
            length = min(self.size, blocks.stop * BLOCK_BYTES) - first * BLOCK_BYTES + len(blocks) * TAG_BYTES
            offset, name = skipped * SEALED_BLOCK_BYTES, str(self.blob_id)
            # The random end of the ID spreads the objects, because some stores keep a directory for each prefix.
            key = f"{FORMAT}/{name[-2:]}/{name[-4:-2]}/{name}.{self.id}.{number}"
            yield RemoteExtent(key, blocks, range(offset, offset + length))
            first = blocks.stop
