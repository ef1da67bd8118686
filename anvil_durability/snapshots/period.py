"""Tells the jobs that remove data which past states of the database a recovery can return to."""

from __future__ import annotations

from anvil_durability.snapshots.catalog import LEASE_NAME, SnapshotCatalog
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import LEASE, statement

_CATALOG = statement(
    f"""
    SELECT cursor, expires > clock_timestamp(), extract(epoch FROM clock_timestamp())::float8
    FROM {LEASE} WHERE name = '{LEASE_NAME}'
    """  # noqa: S608
)


async def snapshot_period(pool: MetadataPool) -> tuple[float, float]:
    """Return two Unix times that enclose the instants of all snapshots that are kept or being written."""
    [(cursor, is_writing, now)] = await pool.read(_CATALOG, {}) or [(None, False, 0.0)]
    catalog = SnapshotCatalog.from_cursor(cursor)
    catalog.correct_clock(now)
    return catalog.period(is_writing=is_writing)
