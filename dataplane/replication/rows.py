"""The replication status and state of versions. Changing them does not change a version, so nothing is journaled."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any, NamedTuple

from dataplane.metadata.database.arrays import TextArray
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import INDEXED_BY_ID, OBJECT_VERSION, TASK, statement
from dataplane.metadata.tasks.kinds import ReplicationStatus, TaskKind
from dataplane.metadata.tasks.subqueues import LIVE, SUBQUEUE, Subject
from dataplane.metadata.versions.updates.row_updates import PENDING_AGAIN

VERSIONS_PER_PAGE = 100
KEYS_PER_PAGE = 1000
MAX_IDENTICAL_VERSIONS = 1000

_COMPLETED = f"'{ReplicationStatus.COMPLETED}'"
_PENDING = f"'{ReplicationStatus.PENDING}'"
_UNFINISHED = f"{_PENDING}, '{ReplicationStatus.FAILED}'"
_OF_KEY = "bucket_id = %(bucket_id)s::bigint AND key = %(key)s::text"
_SELECTED = """
    id, change, version_id, created, is_current, delete_marker, size, etag, tags, seal IS NOT NULL, replication,
    replication_state
"""
_NEEDS_REPLICATION = f"(replication IN ({_UNFINISHED}) OR (replication IS NULL AND created >= %(since)s::timestamptz))"


def _versions_of(key: str) -> str:
    """Return the subquery for all versions of a key, which two partial indexes hold."""
    of_key = f"bucket_id = %(bucket_id)s::bigint AND key = {key}"
    return f"""(
        SELECT * FROM {OBJECT_VERSION} WHERE {of_key} AND is_current
        UNION ALL
        SELECT * FROM {OBJECT_VERSION} WHERE {of_key} AND NOT is_current
    )"""


def _rows_named(version_id: str) -> str:
    """Return the subquery for a row's id. Rows are named by version id, since an arriving replica can renumber them."""
    return f"""(
        SELECT id FROM {OBJECT_VERSION} WHERE {_OF_KEY} AND version_id = {version_id} AND {INDEXED_BY_ID}
        UNION ALL
        SELECT id FROM {OBJECT_VERSION} WHERE {_OF_KEY} AND version_id = {version_id} AND is_current
    )"""


def _flagged(flag: str) -> str:
    return f"""{PENDING_AGAIN}, replication_state = coalesce(replication_state, '{{}}') || '{{"{flag}": true}}'"""


_VERSIONS = _versions_of("%(key)s::text")

WAITING = statement(
    f"""
    SELECT {_SELECTED} FROM {_VERSIONS} v
    WHERE id > %(after)s::bigint AND {_NEEDS_REPLICATION}
    ORDER BY id
    LIMIT {VERSIONS_PER_PAGE}
    """
)

NEWEST_COPIED = statement(
    f"""
    SELECT {_SELECTED} FROM {_VERSIONS} v
    WHERE id > %(after)s::bigint AND (
        replication_state -> 'replicas' -> %(destination)s::text IS NOT NULL
        OR replication_state -> 'untracked' IS NOT NULL
        OR (replication IN ({_COMPLETED}, {_PENDING}) AND replication_state -> 'replicas' IS NULL)
    )
    ORDER BY id DESC
    LIMIT 1
    """
)

IDENTICAL_VERSIONS = statement(
    f"""
    SELECT {_SELECTED} FROM {_VERSIONS} v
    WHERE etag = %(etag)s::text AND size = %(size)s::bigint AND delete_marker = %(delete_marker)s::boolean
        AND id <> %(row_id)s::bigint
    ORDER BY id DESC
    LIMIT {MAX_IDENTICAL_VERSIONS}
    """
)

# A version that changed while it was being copied is not complete.
SAVE_STATUS = statement(
    f"""
    UPDATE {OBJECT_VERSION} SET replication_state = %(state)s::text::jsonb, replication = CASE
        WHEN %(status)s::text = {_COMPLETED} AND change <> %(change)s::bigint THEN {_PENDING} ELSE %(status)s::text
    END
    WHERE id IN {_rows_named("%(version_id)s::text")}
    RETURNING replication
    """
)

MARK_CHANGED = statement(
    f"""
    UPDATE {OBJECT_VERSION} SET replication = {_PENDING}
    WHERE id IN {_rows_named("ANY (%(version_ids)s::text[])")} AND replication = {_COMPLETED}
    """
)

MARK_UNDELETED = statement(
    f"""
    UPDATE {OBJECT_VERSION} SET {_flagged("undeleted")}
    WHERE {_OF_KEY} AND is_current AND NOT delete_marker AND replication IN ({_COMPLETED}, {_UNFINISHED})
    """
)

MARK_FOR_VERIFICATION = statement(
    f"""
    UPDATE {OBJECT_VERSION} SET {_flagged("verify")}
    WHERE id = ANY (ARRAY(
        SELECT v.id FROM unnest(%(keys)s::text[]) AS listed (name) CROSS JOIN LATERAL {_versions_of("listed.name")} v
        WHERE v.replication IN ({_COMPLETED}, {_UNFINISHED})
    ))
    """
)

# The state of a replica is the id of the bucket that it came from.
ORIGIN = statement(
    f"""
    SELECT (replication_state ->> 'origin')::bigint FROM {OBJECT_VERSION}
    WHERE id IN {_rows_named("%(version_id)s::text")}
    """
)

SET_ORIGIN = statement(
    f"""
    UPDATE {OBJECT_VERSION} SET replication_state = jsonb_build_object('origin', %(origin)s::bigint)
    WHERE id IN {_rows_named("%(version_id)s::text")}
    """
)

KEYS = statement(
    f"""
    SELECT key FROM {OBJECT_VERSION}
    WHERE bucket_id = %(bucket_id)s::bigint AND is_current AND key > %(after)s::text
    ORDER BY key
    LIMIT {KEYS_PER_PAGE}
    """
)

# Delete markers without a status are ignored, because older releases set none on those that lifecycle rules created.
PENDING_KEYS = statement(
    f"""
    SELECT listed.name FROM unnest(%(keys)s::text[]) AS listed (name)
    CROSS JOIN LATERAL (
        SELECT FROM {_versions_of("listed.name")} v
        WHERE {_NEEDS_REPLICATION} AND (replication IS NOT NULL OR NOT delete_marker)
        LIMIT 1
    ) found
    """
)

QUEUED = statement(
    f"""
    SELECT count(*) FROM (
        SELECT FROM {TASK}
        WHERE kind = '{TaskKind.REPLICATE_OBJECT}' AND {LIVE} AND {SUBQUEUE} = ANY (%(subqueues)s::text[])
        LIMIT %(limit)s::bigint
    ) found
    """
)


class ReplicationVersion(NamedTuple):
    row_id: int
    change: int
    version_id: str
    created: datetime
    is_current: bool
    delete_marker: bool
    size: int
    etag: str
    tags: Mapping[str, str] | None
    is_sealed: bool
    """Whether the version is encrypted with SSE-C or SSE-KMS."""
    status: str | None
    state: Mapping[str, Any] | None

    @property
    def was_completed(self) -> bool:
        return self.status in (ReplicationStatus.COMPLETED, ReplicationStatus.PENDING)


class KeyReplicationRows:
    """Reads and updates the replication state of the versions of one key."""

    def __init__(self, pool: MetadataPool, bucket_id: int, key: str) -> None:
        self._pool = pool
        self._name = key
        self._key = {"bucket_id": bucket_id, "key": key}

    def in_bucket(self, bucket_id: int) -> KeyReplicationRows:
        return KeyReplicationRows(self._pool, bucket_id, self._name)

    async def origin(self, version_id: str) -> int | None:
        """Return the id of the bucket that a replica came from, if that was recorded."""
        rows = await self._pool.read(ORIGIN, {**self._key, "version_id": version_id})
        return rows[0][0] if rows else None

    async def set_origin(self, version_id: str, bucket_id: int) -> None:
        await self._pool.execute(SET_ORIGIN, {**self._key, "version_id": version_id, "origin": bucket_id})

    async def waiting(self, since: datetime, after: int) -> list[ReplicationVersion]:
        """Return a page of the versions after the row `after` that are pending or have failed, the oldest first."""
        return [
            ReplicationVersion(*row)
            for row in await self._pool.read(WAITING, {**self._key, "since": since, "after": after})
        ]

    async def newest_copied(self, destination: str, after: int) -> ReplicationVersion | None:
        """Return the newest version after the row `after` that has, or may have, a replica at the destination."""
        rows = await self._pool.read(NEWEST_COPIED, {**self._key, "destination": destination, "after": after})
        return ReplicationVersion(*rows[0]) if rows else None

    async def identical_versions(self, version: ReplicationVersion) -> list[ReplicationVersion]:
        """Return the other versions that have the same content, the newest first."""
        alike = {"etag": version.etag, "size": version.size, "delete_marker": version.delete_marker}
        return [
            ReplicationVersion(*row)
            for row in await self._pool.read(IDENTICAL_VERSIONS, {**self._key, **alike, "row_id": version.row_id})
        ]

    async def save_status(
        self, version: ReplicationVersion, status: str | None, state: Mapping[str, Any] | None
    ) -> bool:
        """Store a version's replication status and the state of its replicas.

        Return False if the version could not be marked COMPLETED because it has changed since it was read.
        """
        parameters = {
            **self._key,
            "version_id": version.version_id,
            "change": version.change,
            "status": status,
            "state": None if state is None else json.dumps(state),
        }
        return all(stored == status for (stored,) in await self._pool.fetch(SAVE_STATUS, parameters))

    async def mark_changed(self, version_ids: Sequence[str]) -> None:
        """Make completed versions pending. Nodes of older releases change versions without doing so."""
        await self._pool.execute(MARK_CHANGED, {**self._key, "version_ids": TextArray(version_ids)})

    async def mark_undeleted(self) -> None:
        """Mark the current version for a check against the destinations, because a delete marker was removed."""
        await self._pool.execute(MARK_UNDELETED, self._key)


class ReplicationRows:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    def of_key(self, bucket_id: int, key: str) -> KeyReplicationRows:
        return KeyReplicationRows(self._pool, bucket_id, key)

    async def keys(self, bucket_id: int, after: str) -> list[str]:
        """Return the next `KEYS_PER_PAGE` keys, in order."""
        return [row[0] for row in await self._pool.read(KEYS, {"bucket_id": bucket_id, "after": after})]

    async def pending_keys(self, bucket_id: int, keys: Sequence[str], since: datetime) -> list[str]:
        """Return those of the keys that have a pending or a failed version."""
        parameters = {"bucket_id": bucket_id, "keys": TextArray(keys), "since": since}
        return [row[0] for row in await self._pool.read(PENDING_KEYS, parameters)]

    async def mark_for_verification(self, bucket_id: int, keys: Sequence[str]) -> None:
        """Mark all replicated versions of the keys for a check against their destinations."""
        await self._pool.execute(MARK_FOR_VERIFICATION, {"bucket_id": bucket_id, "keys": TextArray(keys)})

    async def has_queued(self, bucket_id: int, count: int) -> bool:
        """Return whether at least `count` keys of the bucket have a task."""
        subqueues = TextArray(Subject("bucket", bucket_id).subqueues)
        [[found]] = await self._pool.read(QUEUED, {"subqueues": subqueues, "limit": count})
        return bool(found >= count)
