"""Stores the definitions and the build progress of text indexes.

Each build of an index is a numbered generation, and the active generation serves searches while the next is built.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Final, NamedTuple

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.storage import Encryption
from dataplane.crypto.content_keys import ContentKeys, key_parameters, stored_key
from dataplane.metadata.database.arrays import Int8Array
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import (
    BUCKET_STATE,
    INDEX_DOCUMENT,
    INDEX_ENTRY,
    INDEX_PASSAGE,
    INDEX_RETRY,
    TEXT_INDEX,
    Statement,
    columns,
    statement,
)
from dataplane.metadata.models import TextIndexRow
from dataplane.metadata.tasks.lease_guard import Lease, write_under_lease
from dataplane.search.model.definition import IndexDefinition, parse_definition
from dataplane.search.model.languages import NO_LANGUAGE
from dataplane.search.model.text_cipher import TextCipher

FORMAT: Final = 2
"""The format of new generations. Format 1 has the first analysis, no stems and no passages."""


class _Row(NamedTuple):
    id: int
    bucket_id: int
    created: datetime
    definition: dict[str, Any]
    generation: int
    building: int | None
    owner: str
    fields: list[tuple[str, str]]
    fields_since: int
    whole_since: int
    active: int
    progress: str
    progress_generation: int
    language: str
    active_language: str
    encryption_key_id: str | None
    wrapped_key: bytes | None
    encrypted_since: int


_SELECTED: Final = columns(TextIndexRow, *_Row._fields)

OF_BUCKET = statement(f"SELECT {_SELECTED} FROM {TEXT_INDEX} WHERE bucket_id = %(bucket_id)s::bigint")

ALL = statement(f"SELECT {_SELECTED} FROM {TEXT_INDEX} ORDER BY id")

ANY = statement(
    f"""
    SELECT EXISTS (SELECT FROM {TEXT_INDEX}),
        EXISTS (SELECT FROM {INDEX_DOCUMENT}) OR EXISTS (SELECT FROM {INDEX_ENTRY})
            OR EXISTS (SELECT FROM {INDEX_PASSAGE}) OR EXISTS (SELECT FROM {INDEX_RETRY})
    """
)

UNFINISHED = statement(f"SELECT EXISTS (SELECT FROM {TEXT_INDEX} WHERE building IS DISTINCT FROM active)")

DELETE_ORPHANED_RETRIES = statement(
    f"DELETE FROM {INDEX_RETRY} r WHERE NOT EXISTS (SELECT FROM {TEXT_INDEX} t WHERE t.id = r.index_id)"
)

_FIELDS_ONLY: Final = {"fields": "only"}
"""The marker of a fields-only index in the stored definition.

Older releases ignore this member, but reject any other new one.
"""

# The existing generation serves searches until the new one is complete, unless it lacks the full text.
PUT = statement(
    f"""
    INSERT INTO {TEXT_INDEX} AS t (bucket_id, owner, definition, fields, language, fields_since, building)
    VALUES (
        %(bucket_id)s::bigint, %(owner)s::text, %(definition)s::text::jsonb, %(fields)s::text::jsonb,
        %(language)s::text, 1, 1
    )
    ON CONFLICT (bucket_id) DO UPDATE SET
        owner = excluded.owner, definition = excluded.definition, fields = excluded.fields,
        language = excluded.language,
        fields_since = CASE WHEN t.fields = excluded.fields THEN t.fields_since
            ELSE greatest(t.generation, t.building) + 1 END,
        generation = CASE WHEN t.definition ? 'fields' AND NOT excluded.definition ? 'fields' THEN 0
            ELSE t.generation END,
        active = CASE WHEN t.definition ? 'fields' AND NOT excluded.definition ? 'fields' THEN 0 ELSE t.active END,
        building = greatest(t.generation, t.building) + 1, reached = ''
    """
)

REMOVE = statement(f"DELETE FROM {TEXT_INDEX} WHERE bucket_id = %(bucket_id)s::bigint")

# This does one lookup per indexed bucket, regardless of the total number of buckets.
REMOVE_FOR_DELETED_BUCKETS = statement(
    f"""
    DELETE FROM {TEXT_INDEX} WHERE id = ANY (ARRAY(
        SELECT t.id FROM {TEXT_INDEX} t
        JOIN LATERAL (SELECT FROM {BUCKET_STATE} s WHERE s.bucket_id = t.bucket_id AND s.deleted LIMIT 1) gone ON true
        ORDER BY t.id
    ))
    """
)

START_REBUILD = statement(
    f"""
    UPDATE {TEXT_INDEX} SET building = greatest(generation, building) + 1, reached = '',
        whole_since = greatest(generation, building) + 1
    WHERE true
    """
)

# The active generation can no longer serve searches.
DISCARD_AND_REBUILD = statement(
    f"""
    UPDATE {TEXT_INDEX} SET building = greatest(generation, building) + 1, generation = 0, active = 0, reached = ''
    WHERE id = ANY (%(ids)s::bigint[])
    """
)

_NEXT_GENERATION: Final = """
    CASE WHEN generation = 0 AND active = 0 AND progress_generation <> building THEN building
        ELSE greatest(generation, building) + 1 END
    """
"""The first generation that has no documents yet."""

# A generation under an earlier key can no longer serve searches.
SET_KEY = statement(
    f"""
    UPDATE {TEXT_INDEX} SET encryption_key_id = %(key_id)s::text, wrapped_key = %(wrapped_key)s::bytea,
        building = {_NEXT_GENERATION}, encrypted_since = {_NEXT_GENERATION}, reached = '',
        active = CASE WHEN wrapped_key IS NULL OR active < encrypted_since THEN active ELSE 0 END
    WHERE id = %(index_id)s::bigint
    """
)

# The generation must still match, because a client may have requested a rebuild in the meantime.
SAVE_PROGRESS = statement(
    f"""
    UPDATE {TEXT_INDEX} SET progress = %(reached)s::text, progress_generation = building
    WHERE id = %(index_id)s::bigint AND building = %(generation)s::bigint
    """
)

COMPLETE = statement(
    f"""
    UPDATE {TEXT_INDEX} SET active = building, active_language = %(language)s::text, generation = 0
    WHERE id = %(index_id)s::bigint AND building = %(generation)s::bigint
    """
)


def _find_obsolete(table: str) -> Statement:
    """Build a query for the obsolete generations in a table. It skips from one generation to the next."""
    return statement(
        f"""
        WITH RECURSIVE found AS (
            (SELECT index_id, generation FROM {table} ORDER BY index_id, generation LIMIT 1)
            UNION ALL
            SELECT next.index_id, next.generation FROM found, LATERAL (
                SELECT d.index_id, d.generation FROM {table} d
                WHERE (d.index_id, d.generation) > (found.index_id, found.generation)
                ORDER BY d.index_id, d.generation LIMIT 1
            ) next
        )
        SELECT index_id, generation FROM found WHERE NOT EXISTS (
            SELECT FROM {TEXT_INDEX} t
            WHERE t.id = found.index_id AND found.generation IN (t.generation, t.active, t.building)
        )
        """
    )


def _remove_obsolete(table: str) -> Statement:
    return statement(
        f"""
        DELETE FROM {table} WHERE (index_id, generation, key) IN (
            SELECT index_id, generation, key FROM {table}
            WHERE index_id = %(index_id)s::bigint AND generation = %(generation)s::bigint
            ORDER BY key LIMIT %(limit)s::bigint
        )
        """
    )


OBSOLETE_GENERATIONS: Final = [
    (_find_obsolete(table), _remove_obsolete(table)) for table in (INDEX_DOCUMENT, INDEX_ENTRY, INDEX_PASSAGE)
]
"""The statements that find and delete obsolete generations, as one pair per table."""


@dataclass(frozen=True, slots=True)
class TextIndex:
    id: int
    bucket_id: int
    created: datetime
    definition: IndexDefinition
    generation: int
    """The generation that serves searches, or 0 if there is none yet."""
    building: int | None
    reached: str
    """The key at which the build resumes. All keys before it are indexed."""
    owner: str
    """The name of the bucket's tenant, or "" if it was not recorded."""
    fields_since: int = 0
    """The first generation that has the fields of the definition."""
    whole_since: int = 0
    """The first generation that has missed no change."""
    format: int = FORMAT
    language: str = NO_LANGUAGE
    """The format and the language of `generation`. `building` has the current format and the definition's language."""
    key: Encryption | None = None
    encrypted_since: int = 0
    """The first generation that is encrypted with `key`."""

    def cipher(self, keys: ContentKeys, generation: int) -> TextCipher | None:
        """Return the cipher of a generation, or None if it is in plain text. Raises as `ContentKeys.cipher` does."""
        if self.key is None or generation < self.encrypted_since or (generation, 1) == (self.generation, self.format):
            return None
        return TextCipher(keys.cipher(self.key))

    @property
    def generations(self) -> list[int]:
        """The generations that must be updated when objects change: the active one and the one being built, if any."""
        return [each for each in (self.generation, self.building) if each]

    @property
    def begun(self) -> list[int]:
        """The generations that may already have documents."""
        return self.generations if self.reached else self.generations[: self.generation > 0]


class IndexRows:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def of_bucket(self, bucket_id: int) -> TextIndex | None:
        rows = await self._pool.read(OF_BUCKET, {"bucket_id": bucket_id})
        return _read(rows[0]) if rows else None

    async def all(self) -> Sequence[TextIndex]:
        return [_read(row) for row in await self._pool.read(ALL, {})]

    async def any(self) -> tuple[bool, bool]:
        """Return whether any index exists, and whether any index data exists. Data outlives a deleted index."""
        [(indexes, contents)] = await self._pool.read(ANY, {})
        return bool(indexes), bool(contents)

    async def unfinished(self) -> bool:
        """Return whether any index is being built."""
        [(found,)] = await self._pool.read(UNFINISHED, {})
        return bool(found)

    async def put(self, bucket: BucketRecord, definition: IndexDefinition) -> None:
        """Create the bucket's index, or start rebuilding it with this definition."""
        document = {"prefix": definition.prefix, "suffix": definition.suffix}
        parameters = {
            "bucket_id": bucket.id,
            "owner": bucket.tenant_name,
            "language": definition.language,
            "fields": json.dumps([*definition.fields.items()]),
            "definition": json.dumps(document | _FIELDS_ONLY if definition.fields_only else document),
        }
        await self._pool.execute(PUT, parameters)

    async def remove(self, bucket_id: int) -> bool:
        return bool(await self._pool.execute(REMOVE, {"bucket_id": bucket_id}))

    # For the builder

    async def remove_for_deleted_buckets(self, lease: Lease) -> None:
        """Delete the indexes of deleted buckets."""
        await self._write(lease, REMOVE_FOR_DELETED_BUCKETS, {})

    async def rebuild_all(self, connection: Connection) -> None:
        """Start rebuilding all indexes, because changes were lost from the journal."""
        await connection.execute(START_REBUILD)

    async def discard_and_rebuild(self, connection: Connection, ids: Collection[int]) -> None:
        """Discard and rebuild the given indexes, whose words were lost from the word store."""
        await connection.execute(DISCARD_AND_REBUILD, {"ids": Int8Array([*ids])})

    async def set_key(self, lease: Lease, index: TextIndex, key: Encryption | None) -> None:
        """Start to build the index with another key."""
        await self._write(lease, SET_KEY, {"index_id": index.id, **key_parameters(key)})

    async def obsolete_generations(self) -> list[tuple[int, int]]:
        """Return the index ID and number of each obsolete generation that still has documents."""
        return [
            (index_id, generation) for index_id, generation in await self._pool.read(OBSOLETE_GENERATIONS[0][0], {})
        ]

    async def reach(self, connection: Connection, index: TextIndex, key: str) -> None:
        """Record that the build has indexed all keys before `key`."""
        assert index.building is not None, "only what is being built has a place"
        reached = {"index_id": index.id, "generation": index.building, "reached": key}
        await connection.execute(SAVE_PROGRESS, reached)

    async def complete(self, lease: Lease, index: TextIndex) -> None:
        """Activate the newly built generation, so that it serves searches."""
        language = "" if index.definition.fields_only else index.definition.language
        await self._write(lease, COMPLETE, {"index_id": index.id, "generation": index.building, "language": language})

    async def remove_obsolete(self, lease: Lease, *, limit: int) -> int:
        """Delete about `limit` rows of obsolete generations, and return how many were deleted."""
        deleted = await self._write(lease, DELETE_ORPHANED_RETRIES, {})
        for remains, remove in OBSOLETE_GENERATIONS:
            for index_id, generation in await self._pool.read(remains, {}):
                parameters = {"index_id": index_id, "generation": generation, "limit": limit - deleted}
                deleted += await self._write(lease, remove, parameters)
                if deleted >= limit:
                    return deleted
        return deleted

    async def _write(self, lease: Lease, query: bytes, parameters: dict[str, Any]) -> int:
        async def work(connection: Connection) -> int:
            return (await connection.execute(query, parameters)).rowcount

        return await write_under_lease(self._pool, lease, work, what="the text indexes")


def _read(selected: Sequence[Any]) -> TextIndex:
    row = _Row(*selected)
    fields_only = "fields" in row.definition
    definition = parse_definition(
        {**row.definition, "fields": dict(row.fields), "fields_only": fields_only, "language": row.language}
    )
    active = row.active
    return TextIndex(
        row.id,
        row.bucket_id,
        row.created,
        definition,
        active or row.generation,
        None if row.building == active else row.building,
        row.progress if active != row.building == row.progress_generation else "",
        row.owner,
        row.fields_since,
        row.whole_since,
        format=1 if row.generation and not active else FORMAT,
        language=row.active_language if active and row.active_language else NO_LANGUAGE,
        key=stored_key(row.encryption_key_id, row.wrapped_key),
        encrypted_since=row.encrypted_since,
    )
