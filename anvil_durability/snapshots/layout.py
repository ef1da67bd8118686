"""Describes where the bytes of one snapshot are stored.

The table files are concatenated and cut into pieces. Each piece is an erasure-coded blob, and all pieces use the same
stores. Piece 0 is the descriptor, of which every store holds a full copy.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Final

from anvil_durability.backup.manifest import new_id
from dataplane.contracts.storage import BlobRecord, ErasureProfile
from dataplane.shards.snapshot_ids import piece_id, snapshot_seconds

SEGMENT_BYTES: Final = 1 << 20
PIECE_BYTES: Final = 8 << 20
DESCRIPTOR_PIECE: Final = 0
_FULL_COPY: Final = ErasureProfile(1, 0)


def snapshot_name(prefix: str) -> str:
    """Return the name by which operators know a snapshot: its time, as for backups."""
    return new_id(datetime.fromtimestamp(snapshot_seconds(prefix), UTC))


@dataclass(frozen=True, slots=True)
class SnapshotLayout:
    prefix: str
    """The common prefix of the IDs of the snapshot's pieces."""
    k: int
    m: int
    stores: tuple[int, ...]
    """The number of the store for each shard index."""
    copies: tuple[int, ...]
    """The stores that hold the descriptor."""
    size: int = 0
    """The total length of the table files in bytes."""
    descriptor_bytes: int = 0
    piece_bytes: int = PIECE_BYTES

    @classmethod
    def from_json(cls, fields: Mapping[str, Any]) -> SnapshotLayout:
        known = {name: fields[name] for name in cls.__slots__}
        return cls(**{**known, "stores": tuple(known["stores"]), "copies": tuple(known["copies"])})

    @property
    def name(self) -> str:
        return snapshot_name(self.prefix)

    @property
    def profile(self) -> ErasureProfile:
        return ErasureProfile(self.k, self.m)

    @property
    def piece_numbers(self) -> range:
        return range(1, -(-self.size // self.piece_bytes) + 1)

    def piece(self, number: int) -> BlobRecord:
        """Return the blob of a piece. The table files are encrypted already, so the blob itself is not."""
        size = min(self.piece_bytes, self.size - (number - 1) * self.piece_bytes)
        return BlobRecord(piece_id(self.prefix, number), size, self.profile, SEGMENT_BYTES, self.stores, None)

    def descriptor(self, store: int) -> BlobRecord:
        """Return the blob of the descriptor's copy on a store."""
        blob_id = piece_id(self.prefix, DESCRIPTOR_PIECE)
        return BlobRecord(blob_id, self.descriptor_bytes, _FULL_COPY, SEGMENT_BYTES, (store,), None)
