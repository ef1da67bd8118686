"""Reads the heads of many PersonalDB groups in one statement."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import PERSONALDB_GROUP, statement

HEADS = statement(
    f"""
    SELECT id, head_index, head_hash FROM {PERSONALDB_GROUP}
    WHERE id = ANY(%(ids)s::bigint[]) AND bucket_id IS NOT NULL
    """
)


@dataclass(frozen=True, slots=True)
class HeadPosition:
    """The index and the hash of a group's last entry."""

    index: int
    hash: str


class HeadRows:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def heads(self, group_ids: Collection[int]) -> Mapping[int, HeadPosition]:
        """Return the head of each group by ID. Deleted groups are omitted."""
        rows = await self._pool.read(HEADS, {"ids": list(group_ids)})
        return {group_id: HeadPosition(index, head_hash) for group_id, index, head_hash in rows}
