"""Replaces unreadable content with its copy from a backup.

A blob never changes, so only its shards are replaced. No version is deleted or added, and object lock is not affected.
"""

# ruff: noqa: S608 - names of tables are ours

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import aclosing
from typing import Final
from uuid import UUID

from anvil_durability.backup.bucket.objects import PARTS, VERSIONS, BucketRestoreReport
from anvil_durability.backup.cluster_stores import ClusterStores
from anvil_durability.backup.rows.snapshot import Connection
from anvil_durability.backup.targets.base import DamagedFile
from dataplane.contracts.storage import BlobRecord
from dataplane.errors import TierUnavailable
from dataplane.metadata.listings.inventory import Inventory
from dataplane.metadata.redundancy.recode_rows import RecodeRows
from dataplane.shards.maintenance.coded_content import verify_or_delete
from dataplane.shards.reading.fragments import TooFewFragmentsError
from dataplane.tasks.lease_state import HeldLease

_CONTENT: Final = "backup_content"

LIST_CONTENT: Final = (
    f"CREATE TEMPORARY TABLE {_CONTENT} (id uuid PRIMARY KEY)",
    f"""
    INSERT INTO {_CONTENT}
    SELECT coalesce(blob_id, pack_id) FROM {VERSIONS} WHERE coalesce(blob_id, pack_id) IS NOT NULL
    UNION SELECT p.blob_id FROM {PARTS} p JOIN {VERSIONS} v ON v.id = p.version_row_id
    """,
)
"""The statements that list the bucket's blobs and packs. They must run before existing keys are skipped."""


async def repair_content(
    connection: Connection,
    stores: ClusterStores,
    write_from_backup: Callable[[BlobRecord], Awaitable[BlobRecord]],
    lease: HeldLease,
    report: BucketRestoreReport,
) -> None:
    """Read each listed blob that the cluster still has, and give the unreadable ones new shards.

    Raises `ShardFailure` if new shards cannot be written or read back. That blob then keeps its old ones.
    """
    inventory, rows, after = Inventory(stores.pool), RecodeRows(stores.pool), UUID(int=0)
    while page := await asyncio.to_thread(_next_page, connection, after):
        for blob_id in page:
            while (blob := await inventory.blob(blob_id)) and not await _is_readable(stores, blob):
                try:
                    written = await write_from_backup(blob)
                except DamagedFile as damage:
                    report.omit(f"The repair of blob {blob_id}", str(damage))
                    break
                await verify_or_delete(stores.transport, written)
                if await rows.change_shards(lease, blob, written):  # Otherwise the blob was moved or deleted meanwhile.
                    report.repaired += 1
                    break
        after = page[-1]


def _next_page(connection: Connection, after: UUID) -> list[UUID]:
    page = connection.execute(f"SELECT id FROM {_CONTENT} WHERE id > %s ORDER BY id LIMIT 1000", [after]).fetchall()
    connection.rollback()  # Do not leave a transaction open while content is read.
    return [blob_id for (blob_id,) in page]


async def _is_readable(stores: ClusterStores, blob: BlobRecord) -> bool:
    try:
        async with aclosing(stores.read_content(blob)) as segments:
            async for _ in segments:
                pass
    except (TooFewFragmentsError, TierUnavailable):
        return False
    return True
