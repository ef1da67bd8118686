"""Compares the restored blob rows with the shards that the nodes reported, and names what is lost."""

# ruff: noqa: S608 - the statements are built from constants

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, NamedTuple
from uuid import UUID

from anvil_durability.backup.rows.snapshot import Connection
from anvil_durability.snapshots.recovery.placement import ReportedShard, ShardEncoding, recover_placement
from anvil_durability.snapshots.recovery.staging import SUFFIX_CHARACTERS
from dataplane.contracts.storage import StoreRecord
from dataplane.metadata.database.tables import BLOB, OBJECT_VERSION, RETIRED_BLOBS, UPLOAD, UPLOAD_PART, VERSION_PART

_PAGE_SIZE: Final = 2000

_SHARDS_OF_BLOB: Final = f"""
    FROM recovery_shard s JOIN unnest(%(ids)s::text[], %(numbers)s::smallint[]) AS n (store_id, number) USING (store_id)
    WHERE s.suffix IN (right(b.id::text, {SUFFIX_CHARACTERS}), right(b.coded_as::text, {SUFFIX_CHARACTERS}))
        AND s.size = b.size AND s.segment_bytes = b.segment_bytes
        AND (s.shards_id IN (b.id, b.coded_as)
            OR NOT EXISTS (SELECT FROM {BLOB} other WHERE other.id = s.shards_id OR other.coded_as = s.shards_id))
    """

_BLOBS_OUT_OF_PLACE: Final = f"""
    SELECT b.id, coalesce(b.coded_as, b.id), b.size, b.k, b.m, b.stores, seen.shards
    FROM {BLOB} b, LATERAL (
        SELECT coalesce(json_agg(json_build_array(s.shards_id, s.k, s.m, s.index, n.number)), '[]') AS shards,
            count(*) FILTER (WHERE s.shards_id = coalesce(b.coded_as, b.id) AND b.stores[s.index + 1] = n.number)
                AS in_place
        {_SHARDS_OF_BLOB}
    ) seen
    WHERE seen.in_place < b.k + b.m AND cardinality(b.stores) > 0
    """

_MOVE: Final = f"UPDATE {BLOB} SET coded_as = nullif(%s, id), k = %s, m = %s, stores = %s::smallint[] WHERE id = %s"

_FALL_BACK_TO_TIERS: Final = f"""
    WITH restored AS (
        DELETE FROM recovery_lost l USING {BLOB} b WHERE b.id = l.id AND b.tier_copy_id IS NOT NULL RETURNING b.id
    )
    UPDATE {BLOB} SET stores = '{{}}', coded_as = gen_random_uuid() WHERE id IN (SELECT id FROM restored)
    """
# No object needs them, but they would count as unreadable until newer snapshots release them.
_EXPIRE_DELETED_RETIRED: Final = f"""
    UPDATE {RETIRED_BLOBS} SET retired = 'epoch' WHERE id IN (
        SELECT r.id FROM {RETIRED_BLOBS} r, unnest(r.blob_ids) AS blob_id JOIN recovery_lost l ON l.id = blob_id
    )
    """

_UNKNOWN_SHARDS: Final = f"""
    SELECT count(*), count(DISTINCT shards_id) FILTER (WHERE written > %s) FROM recovery_shard s
    WHERE NOT EXISTS (SELECT FROM {BLOB} b WHERE right(b.id::text, {SUFFIX_CHARACTERS}) = s.suffix)
        AND NOT EXISTS (SELECT FROM {BLOB} b WHERE b.coded_as = s.shards_id)
    """

_LOST_OBJECTS: Final = f"""
    SELECT bucket_id, key, version_id, upload_id, bool_and(may_return) FROM (
        SELECT v.bucket_id, v.key, v.version_id, '' AS upload_id, l.may_return
        FROM recovery_lost l JOIN {OBJECT_VERSION} v ON coalesce(v.blob_id, v.pack_id) = l.id
        UNION ALL
        SELECT v.bucket_id, v.key, v.version_id, '', l.may_return
        FROM recovery_lost l JOIN {VERSION_PART} p ON p.blob_id = l.id
            JOIN {OBJECT_VERSION} v ON v.id = p.version_row_id
        UNION ALL
        SELECT u.bucket_id, u.key, '', u.upload_id, l.may_return
        FROM recovery_lost l JOIN {UPLOAD_PART} p ON p.blob_id = l.id JOIN {UPLOAD} u ON u.id = p.upload_row_id
    ) lost
    GROUP BY bucket_id, key, version_id, upload_id ORDER BY bucket_id, key, version_id, upload_id
    """


@dataclass(slots=True)
class BlobCounts:
    moved: int = 0
    """Blobs whose shards were moved or re-encoded after the snapshot."""
    degraded: int = 0
    """Blobs that are readable but lack shards."""
    unknown_files: int = 0
    """Shard files that belong to no blob of the snapshot."""
    later: int = 0
    """The blobs among those files that were written after the snapshot."""
    remote: int = 0
    """Blobs on tiers, which a recovery does not contact."""


class LostObject(NamedTuple):
    bucket_id: int
    key: str
    version_id: str
    upload_id: str
    may_return: bool
    """Whether it becomes readable if the stores that were not reported come back."""

    def as_row(self, bucket_names: Mapping[int, str]) -> dict[str, Any]:
        """Return the row that a command prints."""
        return {
            "state": "unavailable" if self.may_return else "lost",
            "bucket": bucket_names.get(self.bucket_id, f"(deleted bucket {self.bucket_id})"),
            "key": self.key,
            "version": self.version_id or None,
            "upload": self.upload_id or None,
        }


def adopt_shards(
    connection: Connection, region: Sequence[StoreRecord], reported: Collection[str], instant_seconds: float
) -> BlobCounts:
    """Update the restored blob rows with the locations at which the nodes found their shards.

    Unreadable blobs go into a temporary table for `lost_objects`.
    """
    counts = BlobCounts()
    by_number = {store.number: store for store in region}
    unchecked = {store.number for store in region if store.id not in reported}
    connection.execute("CREATE TEMPORARY TABLE recovery_lost (id uuid, may_return bool) ON COMMIT DROP")
    connection.execute(f"ANALYZE recovery_shard, {BLOB}")
    stores = {"ids": [store.id for store in region], "numbers": [store.number for store in region]}
    with connection.cursor("blobs_out_of_place") as blobs, connection.cursor() as writer:
        blobs.execute(_BLOBS_OUT_OF_PLACE, stores)
        while page := blobs.fetchmany(_PAGE_SIZE):
            moves, losses = [], []
            for blob_id, shards_id, size, k, m, numbers, shards in page:
                coding = ShardEncoding(shards_id, k, m)
                placement = recover_placement(
                    coding, numbers, map(_reported_shard, shards), region=by_number, unchecked=unchecked
                )
                if (placement.coding, list(placement.stores)) != (coding, numbers):
                    moves.append((*placement.coding, list(placement.stores), blob_id))
                if size and not placement.is_readable:  # An empty part needs no shards.
                    losses.append((blob_id, placement.found + placement.unchecked >= placement.coding.k))
                elif not placement.is_complete:
                    counts.degraded += 1
            writer.executemany(_MOVE, moves)
            writer.executemany("INSERT INTO recovery_lost VALUES (%s, %s)", losses)
            counts.moved += len(moves)
    connection.execute(_FALL_BACK_TO_TIERS)
    [(counts.remote,)] = connection.execute(f"SELECT count(*) FROM {BLOB} WHERE tier_copy_id IS NOT NULL")
    connection.execute(_EXPIRE_DELETED_RETIRED)
    [(counts.unknown_files, counts.later)] = connection.execute(_UNKNOWN_SHARDS, [instant_seconds])
    return counts


def lost_objects(connection: Connection) -> Iterator[list[LostObject]]:
    """Yield pages of the versions and uploads that cannot be read. Their blobs must be in `recovery_lost`."""
    with connection.cursor("lost_objects") as cursor:
        cursor.execute(_LOST_OBJECTS)
        while page := cursor.fetchmany(_PAGE_SIZE):
            yield [LostObject(*row) for row in page]


def _reported_shard(fields: Sequence[Any]) -> ReportedShard:
    shards_id, k, m, index, store = fields
    return ReportedShard(ShardEncoding(UUID(shards_id), k, m), index, store)
