"""Looks up tiers and the progress of restores."""

from __future__ import annotations

from dataplane.metadata.database.replica import DatabaseReader
from dataplane.metadata.database.tables import BLOB, TIER, VERSION_PART, columns, statement
from dataplane.metadata.models import TierRow

_FIELDS = [field.name for field in TierRow._meta.fields]

TIER_BY_ID = statement(f"SELECT {columns(TierRow, *_FIELDS)} FROM {TIER} WHERE id = %(tier_id)s::bigint")
TIER_IDS = statement(f"SELECT name, id FROM {TIER} WHERE id > 0")
HAS_REMOTE_PART = statement(
    f"""
    SELECT FROM {VERSION_PART} p
    WHERE version_row_id = %(row_id)s::bigint AND (SELECT cardinality(stores) = 0 FROM {BLOB} WHERE id = p.blob_id)
    LIMIT 1
    """
)


async def read_tier(database: DatabaseReader, tier_id: int) -> TierRow | None:
    rows = await database.read(TIER_BY_ID, {"tier_id": tier_id})
    return TierRow(**dict(zip(_FIELDS, rows[0], strict=True))) if rows else None


async def tier_ids(database: DatabaseReader) -> dict[str, int]:
    """Return the IDs of the region's tiers by name."""
    return {row[0]: row[1] for row in await database.read(TIER_IDS, {})}


async def has_remote_part(database: DatabaseReader, row_id: int) -> bool:
    return bool(await database.read(HAS_REMOTE_PART, {"row_id": row_id}))
