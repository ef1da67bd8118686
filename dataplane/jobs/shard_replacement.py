"""Reads newly written shards back, and only then points a blob's row to them.

After a crash at any point, the row names a complete set of either old or new shards. The orphan sweep removes the other
files, and a DeleteObject task removes replaced shards after a grace period for reads in progress.
"""

from __future__ import annotations

import asyncio
from typing import Protocol

from dataplane.contracts.storage import BlobRecord
from dataplane.errors import OperationAborted
from dataplane.shards.maintenance.inspect import ShardState, ThrottleCallback, inspect_shard
from dataplane.tasks.lease_state import HeldLease
from dataplane.transport.base import ShardFailure, ShardTransport


class ShardRows(Protocol):
    """The rows of blobs, implemented by `dataplane.metadata.redundancy.recode_rows`."""

    async def change_shards(self, lease: HeldLease | None, old: BlobRecord, new: BlobRecord) -> bool:
        """Point a blob's row to its new shards.

        Return False if the row no longer matches `old`. Raises `LeaseLostError` or `OperationAborted`.
        """
        ...


async def replace_shards(
    transport: ShardTransport,
    rows: ShardRows,
    old: BlobRecord,
    new: BlobRecord,
    *,
    lease: HeldLease | None = None,
    pace: ThrottleCallback | None = None,
) -> bool:
    """Verify the shards of `new`, which have their own ID, and switch to them. Return False if the row has changed.

    The new shards are deleted if they are certainly unused. After any other error, such as a lost connection to the
    database, the row may name them. Raises `ShardFailure` or any error of `change_shards`.
    """
    assert new.shards_id != old.shards_id
    await verify_or_delete(transport, new, pace)
    try:
        is_switched = await rows.change_shards(lease, old, new)
    except OperationAborted:
        await _delete(transport, new)
        raise
    if not is_switched:
        await _delete(transport, new)
    return is_switched


async def verify_or_delete(transport: ShardTransport, blob: BlobRecord, pace: ThrottleCallback | None = None) -> None:
    """Read back shards that no row refers to yet. Unless all are intact, delete them and raise `ShardFailure`.

    With `pace`, the shards are read one at a time.
    """
    checks = (inspect_shard(transport, blob, index, full=True, pace=pace) for index in range(blob.profile.shards))
    findings = await asyncio.gather(*checks) if pace is None else [await check for check in checks]
    for store, finding in zip(blob.stores, findings, strict=True):
        if finding.state is not ShardState.GOOD:
            await _delete(transport, blob)
            raise ShardFailure(f"a new shard could not be read back from store {store}: {finding.detail}")


async def _delete(transport: ShardTransport, blob: BlobRecord) -> None:
    await transport.delete(blob.shards_id, dict(enumerate(blob.stores)))
