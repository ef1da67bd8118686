"""Stores the definitions and the progress of projections, which are files derived from PersonalDB groups."""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import Any, Final

from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import PERSONALDB_ENTRY, PERSONALDB_GROUP, statement

_BATCH_SIZE: Final = 100

SET = statement(
    f"""
    UPDATE {PERSONALDB_GROUP}
    SET projections = %(definition)s::text::jsonb, projected_index = 0, projection_fault = NULL,
        projection_mandate = %(mandate)s::text::jsonb, projection_retry_at = NULL
    WHERE id = %(group_id)s::bigint
    """
)
GET = statement(
    f"""
    SELECT projections, projected_index, projection_fault, projected_readers, projection_mandate
    FROM {PERSONALDB_GROUP} WHERE id = %(group_id)s::bigint
    """
)
DUE = statement(
    f"""
    SELECT bucket_id, name FROM {PERSONALDB_GROUP}
    WHERE projections IS NOT NULL AND projected_index < head_index AND bucket_id IS NOT NULL
        AND (projection_retry_at IS NULL OR projection_retry_at <= now())
    ORDER BY id LIMIT {_BATCH_SIZE}
    """
)
WITH_READERS = statement(
    f"""
    SELECT id, bucket_id, name FROM {PERSONALDB_GROUP}
    WHERE projections IS NOT NULL AND projected_readers IS NOT NULL AND bucket_id IS NOT NULL AND id > %(after)s::bigint
    ORDER BY id LIMIT %(limit)s::bigint
    """
)
SAVE_PROGRESS = statement(
    f"""
    UPDATE {PERSONALDB_GROUP}
    SET projected_index = %(index)s::bigint, projection_fault = %(fault)s::text, projected_readers = %(readers)s::text
    WHERE id = %(group_id)s::bigint AND projections = %(definition)s::text::jsonb
        AND projection_mandate IS NOT DISTINCT FROM %(mandate)s::text::jsonb
    """
)
POSTPONE = statement(
    f"""
    UPDATE {PERSONALDB_GROUP}
    SET projection_fault = %(fault)s::text, projection_retry_at = now() + make_interval(secs => %(seconds)s::float8)
    WHERE id = %(group_id)s::bigint AND projections = %(definition)s::text::jsonb
        AND projection_mandate IS NOT DISTINCT FROM %(mandate)s::text::jsonb
    """
)
FIRST_MISSING = statement(
    f"""
    SELECT statement FROM {PERSONALDB_ENTRY} WHERE group_id = %(group_id)s::bigint AND index = %(index)s::bigint + 1
    """
)


@dataclass(frozen=True, slots=True)
class ProjectionState:
    definition: dict[str, Any]
    index: int
    """The last entry that the files include, or 0 until they are written."""
    fault: str | None = None
    readers: str | None = None
    """A fingerprint of the access that relationships gave the files' readers, or None if there are no readers."""
    mandate: dict[str, Any] | None = None
    """The author of the definition, or None if an earlier release stored it."""


class ProjectionRows:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def set(self, group_id: int, definition: dict[str, Any], mandate: dict[str, Any]) -> None:
        text = json.dumps(definition) if definition else None
        await self._pool.execute(SET, {"group_id": group_id, "definition": text, "mandate": json.dumps(mandate)})

    async def get(self, group_id: int) -> ProjectionState:
        for definition, index, fault, readers, mandate in await self._pool.read(GET, {"group_id": group_id}):
            return ProjectionState(definition or {}, index, fault, readers, mandate)
        return ProjectionState({}, 0)

    async def due(self) -> list[tuple[int, str]]:
        """Return the bucket ID and name of groups whose projections are out of date."""
        return [(bucket_id, name) for bucket_id, name in await self._pool.read(DUE, {})]

    async def with_readers(self, after: int, limit: int) -> list[tuple[int, int, str]]:
        """Return the ID, bucket ID and name of groups whose projections depend on relationships."""
        rows = await self._pool.read(WITH_READERS, {"after": after, "limit": limit})
        return [(number, bucket_id, name) for number, bucket_id, name in rows]

    async def reach(self, group_id: int, projected: ProjectionState) -> None:
        """Record the progress of a group's projections, unless their definition has been replaced."""
        given = {"index": projected.index, "fault": projected.fault, "readers": projected.readers}
        await self._pool.execute(SAVE_PROGRESS, {**_unchanged(group_id, projected), **given})

    async def postpone(self, group_id: int, projected: ProjectionState, fault: str, seconds: float) -> None:
        """Record why the projection files could not be written. They stay out of date until a retry after `seconds`."""
        await self._pool.execute(POSTPONE, {**_unchanged(group_id, projected), "fault": fault, "seconds": seconds})

    async def first_missing(self, group_id: int, index: int) -> str | None:
        """Return the statement (the signed description) of the entry after `index`, or None if there is none."""
        rows = await self._pool.read(FIRST_MISSING, {"group_id": group_id, "index": index})
        return str(rows[0][0]) if rows else None


def _unchanged(group_id: int, projected: ProjectionState) -> dict[str, Any]:
    """Return the parameters that match the group only if it still has the definition of `projected`."""
    mandate = None if projected.mandate is None else json.dumps(projected.mandate)
    return {"group_id": group_id, "definition": json.dumps(projected.definition), "mandate": mandate}
