"""Looks up tiers and the progress of restores."""

from __future__ import annotations

from collections.abc import Sequence

from dataplane.metadata.database.arrays import TextArray
from dataplane.metadata.database.replica import DatabaseReader
from dataplane.metadata.database.tables import (
    BLOB,
    INDEXED_BY_ID,
    OBJECT_VERSION,
    TIER,
    VERSION_PART,
    columns,
    statement,
)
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


def has_blob_with(condition: str) -> str:
    """Return the SQL for whether the version `v` has data in a blob or pack that meets the condition."""
    return f"""EXISTS (
        SELECT FROM (
            SELECT coalesce(v.blob_id, v.pack_id) AS id
            UNION ALL SELECT blob_id FROM {VERSION_PART} WHERE version_row_id = v.id
        ) used WHERE (SELECT {condition} FROM {BLOB} WHERE id = used.id)
    )"""


IS_REMOTE = has_blob_with("cardinality(stores) = 0")
"""The SQL for whether any data of the version `v` is only on a tier."""
_LISTED_VERSION = f"""
    SELECT id, blob_id, pack_id FROM {OBJECT_VERSION} WHERE bucket_id = %(bucket_id)s::bigint AND key = i.key
    """
REMOTE_AMONG = statement(
    f"""
    SELECT i.place - 1
    FROM unnest(%(keys)s::text[], %(version_ids)s::text[]) WITH ORDINALITY AS i (key, version_id, place),
    LATERAL (
        {_LISTED_VERSION} AND is_current AND coalesce(version_id = i.version_id, true)
        UNION ALL {_LISTED_VERSION} AND {INDEXED_BY_ID} AND version_id = i.version_id LIMIT 1
    ) v
    WHERE {IS_REMOTE}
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


async def remote_among(
    database: DatabaseReader, bucket_id: int, versions: Sequence[tuple[str, str | None]]
) -> list[int]:
    """Return the positions of the versions with data that is only on a tier. The ID None means the current version."""
    parameters = {
        "bucket_id": bucket_id,
        "keys": TextArray([key for key, _ in versions]),
        "version_ids": TextArray([version_id for _, version_id in versions]),
    }
    return [place for (place,) in await database.read(REMOTE_AMONG, parameters)]
