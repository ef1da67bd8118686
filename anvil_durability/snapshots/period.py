"""Tells packing which past states of the database a recovery can return to."""

from __future__ import annotations

from math import inf

from anvil_durability.snapshots.catalog import LEASE_NAME, SnapshotCatalog
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import LEASE, statement
from dataplane.shards.snapshot_ids import snapshot_seconds

_CATALOG = statement(f"SELECT cursor, expires > clock_timestamp() FROM {LEASE} WHERE name = '{LEASE_NAME}'")  # noqa: S608
NO_SNAPSHOTS = (inf, -inf)


async def snapshot_period(pool: MetadataPool) -> tuple[float, float]:
    """Return two Unix times that enclose the instants of all snapshots that are kept or being written."""
    [(cursor, is_writing)] = await pool.read(_CATALOG, {}) or [(None, False)]
    catalog = SnapshotCatalog.from_cursor(cursor)
    if not catalog.kept:
        return (-inf, inf) if is_writing else NO_SNAPSHOTS
    # A snapshot counts as scrubbed when it is complete.
    return float(snapshot_seconds(catalog.kept[0].prefix)), inf if is_writing else catalog.scrubbed_at
