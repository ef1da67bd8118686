"""Tracks each copy on a tier from before its upload until after its deletion.

Adopting and releasing a copy both lock its blob's row first, so a blob never refers to a released copy.
"""

from __future__ import annotations

from typing import NamedTuple
from uuid import UUID

from dataplane.contracts.storage import BlobRecord
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import BLOB, TASK, TIER, TIER_COPY, statement
from dataplane.metadata.models import TierRow
from dataplane.metadata.redundancy.recode_rows import switch_shards
from dataplane.metadata.tasks.kinds import TaskKind

PAGE_SIZE = 200

_UNCHANGED_TIER = f"{TIER} WHERE id = %(tier_id)s::bigint AND revision = %(revision)s::bigint FOR KEY SHARE"
RECORD_COPY = statement(
    f"""
    INSERT INTO {TIER_COPY} (id, blob_id, tier_id, size)
    SELECT %(copy_id)s::uuid, %(blob_id)s::uuid, id, %(size)s::bigint FROM {_UNCHANGED_TIER}
    """
)
LOCK_BLOB = statement(f"SELECT FROM {BLOB} WHERE id = %(blob_id)s::uuid FOR NO KEY UPDATE")
ADOPT_COPY = statement(
    f"""
    UPDATE {BLOB} SET tier_copy_id = %(copy_id)s::uuid, tier_id = %(tier_id)s::bigint
    WHERE id = %(blob_id)s::uuid AND refs > 0 AND coalesce(tier_copy_id, %(copy_id)s::uuid) = %(copy_id)s::uuid
        AND EXISTS (SELECT FROM {TIER_COPY} WHERE id = %(copy_id)s::uuid AND NOT is_released)
        AND EXISTS (SELECT FROM {_UNCHANGED_TIER})
    """
)
DETACH_COPY = statement(
    f"""
    UPDATE {BLOB} SET tier_copy_id = NULL, tier_id = NULL
    WHERE id = %(blob_id)s::uuid AND tier_copy_id = %(copy_id)s::uuid AND cardinality(stores) > 0
    """
)
_UNUSED = f"""
    blob_id = %(blob_id)s::uuid AND NOT is_released
    AND id IS DISTINCT FROM (SELECT tier_copy_id FROM {BLOB} WHERE id = %(blob_id)s::uuid)
    """
HAS_UNUSED = statement(f"SELECT FROM {TIER_COPY} WHERE {_UNUSED}")
# The row that tracks a blob's previous location exists for as long as a download or a snapshot may need that location.
RELEASE_UNUSED = statement(
    f"""
    WITH released AS (UPDATE {TIER_COPY} SET is_released = true, is_missing = false WHERE {_UNUSED} RETURNING id)
    INSERT INTO {TASK} (kind, payload, key)
    SELECT '{TaskKind.DELETE_TIER_COPY}',
        jsonb_build_object('copy_id', id, 'after', (SELECT coded_as FROM {BLOB} WHERE id = %(blob_id)s::uuid)), id::text
    FROM released ON CONFLICT DO NOTHING
    """
)
SET_VERSIONS = statement(
    f"""
    UPDATE {TIER_COPY} SET versions = %(versions)s::bigint
    WHERE id = %(copy_id)s::uuid AND versions <> %(versions)s::bigint
    """
)
_COPIES = f"""
    SELECT id, blob_id, size, tier_id, is_released, is_missing,
        coalesce((SELECT tier_copy_id = c.id FROM {BLOB} WHERE id = c.blob_id), false)
    FROM {TIER_COPY} c
    """
COPY_BY_ID = statement(f"{_COPIES} WHERE id = %(copy_id)s::uuid")
NEXT_COPIES = statement(f"{_COPIES} WHERE id > %(after)s::uuid ORDER BY id LIMIT {PAGE_SIZE}")
FIRST_OF_TIER = statement(
    f"""
    {_COPIES} WHERE id >= %(start)s::uuid AND tier_id = %(tier_id)s::bigint AND NOT is_released AND NOT is_missing
    ORDER BY id LIMIT 1
    """
)
IS_AWAITING_DELETION = statement(f"SELECT FROM {BLOB} WHERE id = %(blob_id)s::uuid AND refs = 0")
FORGET_COPY = statement(f"DELETE FROM {TIER_COPY} WHERE id = %(copy_id)s::uuid AND is_released")
MARK_MISSING = statement(
    f"UPDATE {TIER_COPY} SET is_missing = %(is_missing)s::bool WHERE id = %(copy_id)s::uuid AND NOT is_released"
)
COUNT_MISSING = statement(f"SELECT count(*) FROM {TIER_COPY} WHERE tier_id = %(tier_id)s::bigint AND is_missing")
REQUEUE = statement(
    f"""
    INSERT INTO {TASK} (kind, payload, key)
    VALUES (%(kind)s::text, jsonb_build_object(%(field)s::text, %(id)s::text), %(id)s::text) ON CONFLICT DO NOTHING
    """
)
SET_PROBLEM = statement(
    f"UPDATE {TIER} SET problem = %(problem)s::text WHERE id = %(tier_id)s::bigint AND problem <> %(problem)s::text"
)


class RecordedCopy(NamedTuple):
    id: UUID
    blob_id: UUID
    size: int
    tier_id: int
    is_released: bool
    is_missing: bool
    is_used: bool


class TierCopyRows:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def record(self, tier: TierRow, copy_id: UUID, blob_id: UUID, size: int) -> bool:
        """Record an upload before it begins. Return False if the tier has been changed or removed."""
        return await self._pool.execute(RECORD_COPY, {**_parameters(tier, copy_id, blob_id), "size": size}) > 0

    async def adopt(self, tier: TierRow, copy_id: UUID, old: BlobRecord, new: BlobRecord) -> None:
        """Point a blob at a verified copy and give it the shards of `new`, unless something has changed meanwhile."""
        parameters = _parameters(tier, copy_id, old.id)

        async def work(connection: Connection) -> None:
            await connection.execute(LOCK_BLOB, parameters)
            if (await connection.execute(ADOPT_COPY, parameters)).rowcount and new.places != old.places:
                await switch_shards(connection, old, new)

        await self._pool.transaction(work, what="a transition")

    async def detach(self, blob: BlobRecord) -> None:
        """Stop using a blob's copy. This does nothing unless the blob has shards."""
        assert blob.tier_copy is not None
        await self._pool.execute(DETACH_COPY, {"blob_id": blob.id, "copy_id": blob.tier_copy.id})

    async def release_unused(self, blob_id: UUID) -> None:
        """Queue the deletion of the blob's copies to which it does not refer."""
        parameters = {"blob_id": blob_id}

        async def work(connection: Connection) -> None:
            await connection.execute(LOCK_BLOB, parameters)
            await connection.execute(RELEASE_UNUSED, parameters)

        if await self._pool.read(HAS_UNUSED, parameters):
            await self._pool.transaction(work, what="a copy on a tier")

    async def set_versions(self, copy_id: UUID, versions: int) -> None:
        await self._pool.execute(SET_VERSIONS, {"copy_id": copy_id, "versions": versions})

    async def find(self, copy_id: UUID) -> RecordedCopy | None:
        rows = await self._pool.read(COPY_BY_ID, {"copy_id": copy_id})
        return RecordedCopy(*rows[0]) if rows else None

    async def page(self, after: UUID) -> list[RecordedCopy]:
        return [RecordedCopy(*row) for row in await self._pool.read(NEXT_COPIES, {"after": after})]

    async def first_of_tier(self, tier_id: int, start: UUID) -> RecordedCopy | None:
        """Return the tier's oldest copy from `start` on that is neither released nor missing."""
        rows = await self._pool.read(FIRST_OF_TIER, {"tier_id": tier_id, "start": start})
        return RecordedCopy(*rows[0]) if rows else None

    async def is_awaiting_deletion(self, blob_id: UUID) -> bool:
        return bool(await self._pool.read(IS_AWAITING_DELETION, {"blob_id": blob_id}))

    async def forget(self, copy_id: UUID) -> None:
        await self._pool.execute(FORGET_COPY, {"copy_id": copy_id})

    async def mark_missing(self, copy_id: UUID, *, is_missing: bool) -> bool:
        """Record the result of a scrub. Return False if the copy has been released."""
        return await self._pool.execute(MARK_MISSING, {"copy_id": copy_id, "is_missing": is_missing}) > 0

    async def count_missing(self, tier_id: int) -> int:
        [(count,)] = await self._pool.read(COUNT_MISSING, {"tier_id": tier_id})
        return int(count)

    async def requeue(self, copy: RecordedCopy) -> None:
        """Make sure that an unused copy has the task that deals with it. A recovery or an operator can lose one."""
        if copy.is_released:
            parameters = {"kind": TaskKind.DELETE_TIER_COPY.value, "field": "copy_id", "id": str(copy.id)}
        else:
            parameters = {"kind": TaskKind.PLACE_BLOB.value, "field": "blob_id", "id": str(copy.blob_id)}
        await self._pool.execute(REQUEUE, parameters)

    async def set_problem(self, tier_id: int, problem: str) -> None:
        await self._pool.execute(SET_PROBLEM, {"tier_id": tier_id, "problem": problem})


def _parameters(tier: TierRow, copy_id: UUID, blob_id: UUID) -> dict[str, object]:
    return {"tier_id": tier.id, "revision": tier.revision, "copy_id": copy_id, "blob_id": blob_id}
