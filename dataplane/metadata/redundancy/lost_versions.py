"""Stores the object versions that a verification or a restore has found lost, in a lease row that is never acquired.

Each entry has a fingerprint of the version and of the blobs that hold its data. Deleting, overwriting or repairing the
version changes it, and the entry then no longer counts until the version has been verified again.
"""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from typing import Any, Final, NamedTuple

from django.db import connections

from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import BLOB, LEASE, OBJECT_VERSION, VERSION_PART, statement

LOST_VERSIONS: Final = "lost-versions"
MAX_LISTED: Final = 1000

READ = statement(f"SELECT cursor::text FROM {LEASE} WHERE name = '{LOST_VERSIONS}'")
LOCK = statement(
    f"""
    INSERT INTO {LEASE} AS l (name, holder, token, expires) VALUES ('{LOST_VERSIONS}', '', 0, now())
    ON CONFLICT (name) DO UPDATE SET token = l.token RETURNING cursor::text
    """
)
WRITE = statement(f"UPDATE {LEASE} SET cursor = %(cursor)s::text::jsonb WHERE name = '{LOST_VERSIONS}'")
DESCRIBE = statement(
    f"""
    SELECT v.id, v.key, md5(concat_ws(' ', extract(epoch FROM v.created), v.etag, v.pack_checksum, (
        SELECT string_agg(concat(b.id, b.coded_as, b.tier_copy_id), ' ' ORDER BY b.id) FROM {BLOB} b
        WHERE b.refs > 0 AND b.id = ANY (
            coalesce(v.blob_id, v.pack_id) || ARRAY(SELECT blob_id FROM {VERSION_PART} WHERE version_row_id = v.id)
        )
    )))
    FROM {OBJECT_VERSION} v WHERE v.id = ANY (%(row_ids)s::bigint[]) AND NOT v.delete_marker
    """
)
BUCKETS_WITH_VERSIONS = statement(
    f"""
    SELECT bucket FROM unnest(%(bucket_ids)s::bigint[]) AS bucket
    CROSS JOIN LATERAL (SELECT FROM {OBJECT_VERSION} WHERE bucket_id = bucket AND is_current LIMIT 1) found
    """
)


class VersionState(NamedTuple):
    key: str
    fingerprint: str


@dataclass(frozen=True, slots=True)
class LostVersion:
    bucket_id: int
    depth: str
    """The depth of the verification that found the loss. A shallower one may not see it."""
    fingerprint: str
    found_at: float
    checked_at: float


@dataclass(slots=True)
class LostVersions:
    listed: dict[int, LostVersion] = field(default_factory=dict)
    """Up to `MAX_LISTED` versions, by row ID."""
    unlisted: dict[int, str] = field(default_factory=dict)
    """The buckets that have further lost versions, each with the depth that found them."""

    @classmethod
    def parse(cls, rows: Sequence[Sequence[Any]]) -> LostVersions:
        document = json.loads(rows[0][0]) if rows and rows[0][0] else {}
        return cls(
            {int(row_id): LostVersion(**fields) for row_id, fields in document.get("listed", {}).items()},
            {int(bucket_id): depth for bucket_id, depth in document.get("unlisted", {}).items()},
        )


class LostVersionRows:
    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def read(self) -> LostVersions:
        return LostVersions.parse(await self._pool.read(READ, {}))

    async def describe(self, row_ids: Collection[int]) -> dict[int, VersionState]:
        """Return the current state of those versions that still exist."""
        rows = await self._pool.read(DESCRIBE, {"row_ids": list(row_ids)}) if row_ids else ()
        return {row_id: VersionState(key, fingerprint) for row_id, key, fingerprint in rows}

    async def add(self, buckets: Mapping[int, int], more_buckets: Collection[int], depth: str) -> None:
        """List versions, given by row ID with their buckets. `more_buckets` have further lost versions."""
        states, now = await self.describe(buckets), time.time()

        def apply(lost: LostVersions) -> None:
            lost.unlisted |= dict.fromkeys(more_buckets, depth)
            for row_id, state in states.items():
                if row_id in lost.listed or len(lost.listed) < MAX_LISTED:
                    lost.listed[row_id] = LostVersion(buckets[row_id], depth, state.fingerprint, now, now)
                else:
                    lost.unlisted[buckets[row_id]] = depth

        await self.change(apply)

    async def change(self, apply: Callable[[LostVersions], None]) -> None:
        """Modify the entries under a lock."""

        async def work(connection: Connection) -> None:
            lost = LostVersions.parse(await (await connection.execute(LOCK, {})).fetchall())
            apply(lost)
            await connection.execute(WRITE, {"cursor": json.dumps(asdict(lost))})

        await self._pool.transaction(work, what="the list of lost objects")


def read_current(alias: str = "regional") -> LostVersions:
    """Return the entries that still apply, over Django's connection."""
    with connections[alias].cursor() as cursor:
        cursor.execute(READ.decode())
        lost = LostVersions.parse(cursor.fetchall())
        if not lost.listed and not lost.unlisted:
            return lost
        cursor.execute(DESCRIBE.decode(), {"row_ids": list(lost.listed)})
        fingerprints = {row_id: fingerprint for row_id, _, fingerprint in cursor.fetchall()}
        cursor.execute(BUCKETS_WITH_VERSIONS.decode(), {"bucket_ids": list(lost.unlisted)})
        return LostVersions(
            {row_id: each for row_id, each in lost.listed.items() if fingerprints.get(row_id) == each.fingerprint},
            {bucket_id: lost.unlisted[bucket_id] for (bucket_id,) in cursor.fetchall()},
        )
