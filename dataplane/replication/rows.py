"""The replication status and state of versions. Changing them does not change a version, so nothing is journaled."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from datetime import datetime
from functools import partial
from typing import Any, NamedTuple

from dataplane.metadata.database.arrays import Int8Array, TextArray
from dataplane.metadata.database.batcher import Batcher
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import INDEXED_BY_ID, OBJECT_VERSION, TASK, Statement, statement
from dataplane.metadata.records.rows import WRITTEN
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
_SELECTED = f"""
    id, change, version_id, created, is_current, delete_marker, size, etag, tags, seal IS NOT NULL, replication,
    replication_state, {WRITTEN}
"""
_NEEDS_REPLICATION = (
    f"(replication IN ({_UNFINISHED}) OR (replication IS NULL AND {WRITTEN} >= %(since)s::timestamptz))"
)


def _versions_of(key: str) -> str:
    """Return the subquery for all versions of a key, which two partial indexes hold.

    OFFSET 0 keeps the planner from walking the primary key, which has the rows of all buckets.
    """
    of_key = f"bucket_id = %(bucket_id)s::bigint AND key = {key}"
    return f"""(
        SELECT * FROM {OBJECT_VERSION} WHERE {of_key} AND is_current
        UNION ALL
        SELECT * FROM {OBJECT_VERSION} WHERE {of_key} AND NOT is_current
        OFFSET 0
    )"""


def _rows_named(version_id: str, of_key: str = _OF_KEY) -> str:
    """Return the subquery for a row's id. Rows are named by version id, since an arriving replica can renumber them."""
    return f"""(
        SELECT id FROM {OBJECT_VERSION} WHERE {of_key} AND version_id = {version_id} AND {INDEXED_BY_ID}
        UNION ALL
        SELECT id FROM {OBJECT_VERSION} WHERE {of_key} AND version_id = {version_id} AND is_current
    )"""


def _flagged(flag: str) -> str:
    return f"""{PENDING_AGAIN}, replication_state = coalesce(replication_state, '{{}}') || '{{"{flag}": true}}'"""


_VERSIONS = _versions_of("%(key)s::text")

WAITING = statement(
    f"""
    SELECT listed.name, found.* FROM unnest(%(keys)s::text[]) AS listed (name)
    CROSS JOIN LATERAL (
        SELECT {_SELECTED} FROM {_versions_of("listed.name")} v
        WHERE id > %(after)s::bigint AND {_NEEDS_REPLICATION}
        ORDER BY id
        LIMIT %(limit)s::bigint
    ) found
    ORDER BY found.id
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


def _save_status(lock: str) -> Statement:
    """Build the statement that stores `StatusUpdate`s.

    A version that changed while it was copied is not complete. Only its own commit makes a version a replica.
    """
    return statement(
        f"""
        WITH item AS MATERIALIZED (
            SELECT i.*, locked.id FROM unnest(
                %(bucket_ids)s::bigint[], %(keys)s::text[], %(version_ids)s::text[], %(changes)s::bigint[],
                %(statuses)s::text[], %(states)s::text[]
            ) WITH ORDINALITY AS i (bucket_id, key, version_id, change, status, state, place)
            CROSS JOIN LATERAL (
                SELECT id FROM {OBJECT_VERSION}
                WHERE id = ({_rows_named("i.version_id", "bucket_id = i.bucket_id AND key = i.key")} LIMIT 1)
                {lock}
            ) locked
        )
        UPDATE {OBJECT_VERSION} v SET (replication_state, replication) = (
            SELECT state::jsonb, CASE
                WHEN status = '{ReplicationStatus.REPLICA}' THEN v.replication
                WHEN status = {_COMPLETED} AND change <> v.change THEN {_PENDING}
                ELSE status
            END
            FROM item WHERE id = v.id
        )
        WHERE v.id = ANY (ARRAY(SELECT id FROM item))
        RETURNING (SELECT place FROM item WHERE id = v.id), v.replication
        """
    )


SAVE_STATUS = _save_status("FOR NO KEY UPDATE")
# Waiting for one row while holding others could deadlock.
SAVE_STATUSES = _save_status("FOR NO KEY UPDATE SKIP LOCKED")

MARK_CHANGED = statement(
    f"""
    UPDATE {OBJECT_VERSION} SET replication = {_PENDING}
    WHERE id = ANY (ARRAY{_rows_named("ANY (%(version_ids)s::text[])")}) AND replication = {_COMPLETED}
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
    WHERE id = ANY (ARRAY{_rows_named("%(version_id)s::text")})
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
        WHERE {_NEEDS_REPLICATION} AND (replication IS NOT NULL OR NOT delete_marker OR arrived IS NOT NULL)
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
    written: datetime
    """See `ObjectVersion.written`."""

    @property
    def was_completed(self) -> bool:
        return self.status in (ReplicationStatus.COMPLETED, ReplicationStatus.PENDING)


class StatusUpdate(NamedTuple):
    bucket_id: int
    key: str
    version_id: str
    change: int
    status: str | None
    state: Mapping[str, Any] | None


class KeyReplicationRows:
    """Reads and updates the replication state of the versions of one key."""

    def __init__(self, pool: MetadataPool, shared: ReplicationRows, bucket_id: int, key: str) -> None:
        self._shared = shared
        self._bucket_id = bucket_id
        self._pool = pool
        self._name = key
        self._key = {"bucket_id": bucket_id, "key": key}

    async def origin(self, version_id: str) -> int | None:
        """Return the id of the bucket that a replica came from, if that was recorded."""
        rows = await self._pool.read(ORIGIN, {**self._key, "version_id": version_id})
        return rows[0][0] if rows else None

    async def set_origin(self, version_id: str, bucket_id: int) -> None:
        state = {"origin": bucket_id}
        await self._shared.save(
            StatusUpdate(self._bucket_id, self._name, version_id, 0, ReplicationStatus.REPLICA, state)
        )

    async def waiting(self, since: datetime, after: int) -> list[ReplicationVersion]:
        """Return a page of the versions after the row `after` that are pending or have failed, the oldest first."""
        return (await self._shared.waiting(self._bucket_id, [self._name], since, after=after))[self._name]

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
        update = StatusUpdate(self._bucket_id, self._name, version.version_id, version.change, status, state)
        return await self._shared.save(update)

    async def mark_changed(self, version_ids: Sequence[str]) -> None:
        """Make completed versions pending. Nodes of older releases change versions without doing so."""
        await self._pool.execute(MARK_CHANGED, {**self._key, "version_ids": TextArray(version_ids)})

    async def mark_undeleted(self) -> None:
        """Mark the current version for a check against the destinations, because a delete marker was removed."""
        await self._pool.execute(MARK_UNDELETED, self._key)


class ReplicationRows:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool
        self._updates: Batcher[StatusUpdate, bool | None] = Batcher(
            "replication statuses", partial(self._save_all, SAVE_STATUSES), identity=lambda update: update[:3]
        )

    def of_key(self, bucket_id: int, key: str) -> KeyReplicationRows:
        return KeyReplicationRows(self._pool, self, bucket_id, key)

    async def waiting(
        self, bucket_id: int, keys: Sequence[str], since: datetime, *, after: int = 0, limit: int = VERSIONS_PER_PAGE
    ) -> dict[str, list[ReplicationVersion]]:
        """Return up to `limit` pending or failed versions of each key, the oldest first."""
        parameters = {"bucket_id": bucket_id, "keys": TextArray(keys), "since": since, "after": after, "limit": limit}
        found: dict[str, list[ReplicationVersion]] = {key: [] for key in keys}
        for key, *row in await self._pool.read(WAITING, parameters):
            found[key].append(ReplicationVersion(*row))
        return found

    async def save(self, update: StatusUpdate) -> bool:
        """Store an update together with concurrent ones. Return False if the version got another status."""
        is_stored = await self._updates.submit(update)
        for _ in range(2):  # The writer for which the first attempt waits may renumber the row.
            if is_stored is None:
                [is_stored] = await self._save_all(SAVE_STATUS, [update])
        return is_stored is not False

    async def _save_all(self, query: Statement, updates: Sequence[StatusUpdate]) -> list[bool | None]:
        """Return whether each version got its status, or None if its row is locked or gone."""
        parameters = {
            "bucket_ids": Int8Array([each.bucket_id for each in updates]),
            "keys": TextArray([each.key for each in updates]),
            "version_ids": TextArray([each.version_id for each in updates]),
            "changes": Int8Array([each.change for each in updates]),
            "statuses": TextArray([each.status for each in updates]),
            "states": TextArray([None if each.state is None else json.dumps(each.state) for each in updates]),
        }
        stored: dict[int, str | None] = dict(await self._pool.fetch(query, parameters))
        return [stored[place] == each.status if place in stored else None for place, each in enumerate(updates, 1)]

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
