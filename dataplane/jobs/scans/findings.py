"""The protocols through which scrubs and sweeps look up blobs and report damage."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Protocol
from uuid import UUID

from dataplane.contracts.storage import BlobRecord, RepairReason
from dataplane.shards.maintenance.inspect import ShardState

REPAIR_REASONS: Mapping[ShardState, RepairReason] = {
    ShardState.MISSING: RepairReason.MISSING,
    ShardState.CORRUPT: RepairReason.CORRUPT,
}
"""The repair reason for each reportable shard state. Unreachable shards are not reported, since they may be intact."""


class KnownBlob(Protocol):
    """A blob row, as returned by `dataplane.metadata.redundancy.sweep_rows`."""

    @property
    def blob(self) -> BlobRecord: ...

    @property
    def refs(self) -> int:
        """The reference count. At 0, the blob's shards are awaiting deletion."""
        ...

    def names(self, store: int, index: int) -> bool:
        """Return whether shard `index` belongs on the given store."""
        ...


class BlobRows(Protocol):
    async def blobs(self, shards_ids: Sequence[UUID]) -> Mapping[UUID, KnownBlob]:
        """Return the blob rows for the given shard file IDs, keyed by those IDs."""
        ...


class DamageReporter(Protocol):
    """A recipient of damage reports, implemented by `dataplane.jobs.redundancy.repair_queue.RepairQueue`."""

    def report(self, blob_id: UUID, index: int, reason: RepairReason, *, parity: int = 0) -> None:
        """Report a damaged shard. This never blocks or fails."""
        ...
