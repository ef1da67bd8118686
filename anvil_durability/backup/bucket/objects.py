"""Copies a bucket's backed-up objects from temporary tables to the live tables, one batch of keys per transaction."""

# ruff: noqa: S608 - names of tables are ours

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final
from uuid import UUID

from psycopg import sql
from psycopg.errors import UniqueViolation

from anvil_durability.backup.bucket.blob_rows import BLOBS, release_holds
from anvil_durability.backup.rows.snapshot import Connection
from anvil_durability.backup.rows.tables import columns_of
from anvil_durability.backup.targets.base import BackupFailed
from anvil_durability.backup.targets.lock import commit_under_lease
from dataplane.contracts.packs import PACK_WEIGHT_SQL
from dataplane.contracts.storage import BlobRecord
from dataplane.metadata.database.tables import (
    BLOB,
    BUCKET_STATE,
    JOURNAL,
    JOURNAL_SEQUENCE,
    OBJECT_VERSION,
    PACK,
    VERSION_PART,
    columns,
)
from dataplane.metadata.models import BlobRow
from dataplane.metadata.records.rows import BLOB_FIELDS, read_blob
from dataplane.metadata.tasks.kinds import JournalKind, ReplicationStatus
from dataplane.metadata.tasks.lease_guard import Lease
from dataplane.metadata.versions.updates.row_updates import PENDING_AGAIN

_BATCH_KEYS: Final = 32
VERSIONS: Final = "backup_version"
PARTS: Final = "backup_part"
PACK_COPIES: Final = "backup_pack_copy"

_SKIP_EXISTING_KEYS: Final = f"""
    WITH skipped AS (
        DELETE FROM {VERSIONS} v USING {OBJECT_VERSION} c
        WHERE c.bucket_id = %(bucket_id)s AND c.key = v.key AND c.is_current
        RETURNING v.key, v.version_id, v.etag, v.delete_marker, v.is_current AND c.delete_marker AS is_hidden,
            (v.version_id, v.etag) = (c.version_id, c.etag) AS is_same
    )
    SELECT s.key, s.version_id, o.id IS NULL FROM skipped s LEFT JOIN {OBJECT_VERSION} o
        ON o.bucket_id = %(bucket_id)s AND NOT o.is_current AND NOT o.delete_marker
        AND (o.key, o.version_id, o.etag) = (s.key, s.version_id, s.etag)
    WHERE NOT s.delete_marker AND NOT s.is_same AND (o.id IS NULL OR s.is_hidden)
    """
"""The statement that drops the keys that the bucket has, and selects their versions that it lacks or hides."""

# Another bucket has other replication rules, so nothing counts as copied to their destinations.
_RESET_REPLICATION: Final = f"""
    UPDATE {VERSIONS} SET replication_state = NULL, replication = CASE
        WHEN replication IN ('{ReplicationStatus.REPLICA}', '{ReplicationStatus.EXCLUDED}') THEN replication END
    WHERE bucket_id <> %(bucket_id)s AND (replication IS NOT NULL OR replication_state IS NOT NULL)
    """

# Whatever removed a version may have removed its replicas too, or left a delete marker at their destinations.
_VERIFY_REPLICAS: Final = f"""
    UPDATE {VERSIONS} SET {PENDING_AGAIN}, replication_state = coalesce(replication_state, '{{}}')
        || jsonb_build_object('verify', true, 'undeleted', is_current AND NOT delete_marker)
    WHERE replication NOT IN ('{ReplicationStatus.REPLICA}', '{ReplicationStatus.EXCLUDED}')
    """

PREPARE_TABLES: Final = (
    f"CREATE INDEX ON {VERSIONS} (key COLLATE \"C\", id)",
    _RESET_REPLICATION,
    _VERIFY_REPLICAS,
    f"CREATE UNIQUE INDEX ON {VERSIONS} (id)",
    f"DELETE FROM {PARTS} p WHERE NOT EXISTS (SELECT FROM {VERSIONS} v WHERE v.id = p.version_row_id)",
    f"CREATE INDEX ON {PARTS} (version_row_id)",
    f"CREATE UNIQUE INDEX ON {BLOBS} (id)",
    f"CREATE TEMPORARY TABLE {PACK_COPIES} (saved_id uuid PRIMARY KEY, id uuid NOT NULL)",
    f"ANALYZE {VERSIONS}",
    f"ANALYZE {PARTS}",
    f"ANALYZE {BLOBS}",
)  # fmt: skip

_NEXT_KEYS: Final = f"""
    SELECT DISTINCT key COLLATE "C" AS key FROM {VERSIONS} WHERE key COLLATE "C" > %s ORDER BY 1 LIMIT {_BATCH_KEYS}
    """

_BLOB_REFERENCES: Final = f"""
    SELECT blob_id, count(*) FROM (
        SELECT blob_id FROM {VERSIONS} WHERE key = ANY (%(keys)s) AND blob_id IS NOT NULL
        UNION ALL
        SELECT p.blob_id FROM {PARTS} p JOIN {VERSIONS} v ON v.id = p.version_row_id WHERE v.key = ANY (%(keys)s)
    ) used GROUP BY blob_id ORDER BY blob_id
    """

_LOCK_BUCKET: Final = f"SELECT FROM {BUCKET_STATE} WHERE bucket_id = %s AND NOT deleted FOR KEY SHARE"

_ADD_REFERENCES: Final = f"UPDATE {BLOB} SET refs = refs + %s WHERE id = %s AND refs > 0"
"""The statement that adds references to a blob if the cluster still has it."""

_USE_PACKS: Final = f"""
    WITH used AS (
        SELECT pack_id, sum({PACK_WEIGHT_SQL}) AS size FROM {VERSIONS}
        WHERE key = ANY (%s) AND pack_id IS NOT NULL GROUP BY pack_id
    )
    , locked AS (
        UPDATE {PACK} p SET live_bytes = live_bytes + used.size, size = greatest(p.size, live_bytes + used.size),
            idle_since = clock_timestamp()
        FROM used JOIN {PACK_COPIES} c ON c.saved_id = used.pack_id WHERE p.id = c.id RETURNING p.id
    )
    SELECT (SELECT count(*) FROM used) = (SELECT count(*) FROM locked)
    """
"""The statement that keeps the packs of some keys from being released, and returns whether all of them exist."""


@dataclass(slots=True)
class BucketRestoreReport:
    """Counts the results of a restore and reports each version that is omitted or changed."""

    notify: Callable[[str], None]
    keys: int = 0
    left_out: int = 0
    changed: int = 0
    repaired: int = 0
    """The blobs and packs whose unreadable content was replaced, in full or in part."""
    behind_marker: int = 0
    """Objects of the backup that the bucket still has, but behind a delete marker."""
    superseded: int = 0
    """Versions that the bucket lacks and does not get, because their key has another version or a marker."""
    is_recreated: bool = False
    """Whether the bucket itself was missing, and has been brought back."""

    def omit(self, what: str, reason: str) -> None:
        self.left_out += 1
        self.notify(f"{what} is left out: {reason}.")

    def record_unrepaired(self, key: str, version_id: str, reason: str) -> None:
        self.left_out += 1
        self.notify(f"{_version(key, version_id)} is still unreadable: {reason}.")

    def record_acl_change(self, key: str, version_id: str, reason: str) -> None:
        self.changed += 1
        self.notify(f"{_version(key, version_id)} loses {reason}.")


def _version(key: str, version_id: str) -> str:
    return f"{key!r} (version {version_id})" if version_id else repr(key)


def exclude_versions(
    connection: Connection, condition: str, values: Mapping[str, Any], reason: str, report: BucketRestoreReport
) -> None:
    """Exclude the versions that match an SQL condition from the restore.

    Excluding a current version also excludes the older versions of its key, because one of them would otherwise be
    served in its place.
    """
    for selected in (f"key IN (SELECT key FROM {VERSIONS} WHERE is_current AND ({condition}))", condition):
        query = f"DELETE FROM {VERSIONS} WHERE {selected} RETURNING key, version_id, coalesce({condition}, false)"
        for key, version_id, is_affected in connection.cursor().stream(query, values):
            report.omit(_version(key, version_id), reason if is_affected else "the current version is left out")
    connection.commit()


def exclude_blob(
    connection: Connection, keys: Sequence[str], blob_id: UUID, reason: str, report: BucketRestoreReport
) -> None:
    """Exclude the versions of `keys` that refer to the blob from the restore."""
    in_parts = f"EXISTS (SELECT FROM {PARTS} p WHERE p.version_row_id = {VERSIONS}.id AND p.blob_id = %(blob_id)s)"
    condition = f"key = ANY (%(keys)s) AND (coalesce(blob_id, pack_id) = %(blob_id)s OR {in_parts})"
    exclude_versions(connection, condition, {"keys": list(keys), "blob_id": blob_id}, reason, report)


def exclude_without_server_key(connection: Connection, key_ids: Sequence[str], report: BucketRestoreReport) -> None:
    """Exclude the versions that none of the given server keys can decrypt."""
    lacks_key = "encryption_key_id <> ALL (%(ids)s)"
    condition = f"""
        {lacks_key} OR seal ->> 'server_key' <> ALL (%(ids)s)
        OR EXISTS (SELECT FROM {BLOBS} b WHERE b.id = blob_id AND b.{lacks_key})
        OR EXISTS (
            SELECT FROM {PARTS} p JOIN {BLOBS} b ON b.id = p.blob_id
            WHERE p.version_row_id = {VERSIONS}.id AND b.{lacks_key}
        )
        """
    reason = "its server key is missing from ANVIL_SECRET_ENCRYPTION_PREVIOUS_KEYS"
    exclude_versions(connection, condition, {"ids": ["", *key_ids]}, reason, report)


def exclude_without_blob_row(connection: Connection, report: BucketRestoreReport) -> None:
    """Exclude the versions that refer to a blob of which the backup has no row."""
    condition = f"""
        EXISTS (
            SELECT FROM (
                SELECT coalesce({VERSIONS}.blob_id, {VERSIONS}.pack_id) AS id
                UNION ALL SELECT blob_id FROM {PARTS} p WHERE p.version_row_id = {VERSIONS}.id
            ) used WHERE used.id IS NOT NULL AND NOT EXISTS (SELECT FROM {BLOBS} b WHERE b.id = used.id)
        )
        """
    exclude_versions(connection, condition, {}, "its content was already lost when the backup was made", report)


def totals(connection: Connection, keys: Sequence[str] | None = None) -> tuple[int, int, int]:
    """Return the numbers of keys, versions and bytes that are to be restored: for these keys, or for all."""
    query = f"SELECT count(*) FILTER (WHERE is_current), count(*), coalesce(sum(size), 0)::bigint FROM {VERSIONS}"
    found = (
        connection.execute(query) if keys is None else connection.execute(f"{query} WHERE key = ANY (%s)", [[*keys]])
    )
    [(key_count, versions, size)] = found.fetchall()
    connection.rollback()
    return key_count, versions, size


def skip_existing_keys(connection: Connection, bucket_id: int, report: BucketRestoreReport) -> None:
    """Exclude the keys that the bucket has from the restore, and report the versions that stay missing as a result."""
    for key, version_id, is_missing in connection.cursor().stream(_SKIP_EXISTING_KEYS, {"bucket_id": bucket_id}):
        if is_missing:
            report.superseded += 1
            report.notify(f"{_version(key, version_id)} is not restored: its key has another version or a marker now.")
        else:
            report.behind_marker += 1


def next_keys(connection: Connection, after: str) -> list[str]:
    return [key for (key,) in connection.execute(_NEXT_KEYS, [after])]


def blobs_of(connection: Connection, keys: Sequence[str]) -> tuple[dict[UUID, int], list[BlobRecord]]:
    """Return the number of references from `keys` to each blob, and the blobs that the cluster lacks."""
    needed = dict(connection.execute(_BLOB_REFERENCES, {"keys": list(keys)}).fetchall())
    query = f"""
        SELECT {columns(BlobRow, *BLOB_FIELDS)} FROM {BLOBS} b
        WHERE id = ANY (%s) AND NOT EXISTS (SELECT FROM {BLOB} o WHERE o.id = b.id AND o.refs > 0)
        """
    missing = [read_blob(row) for row in connection.execute(query, [list(needed)])]
    connection.rollback()  # Do not leave a transaction open while content is written.
    return needed, missing


def commit(
    connection: Connection,
    keys: Sequence[str],
    bucket_id: int,
    needed: Mapping[UUID, int],
    hold_ids: Sequence[int],
    *,
    lease: Lease,
    report: BucketRestoreReport,
) -> bool:
    """Insert the versions of `keys` and their blob references in one transaction, which also ends the holds.

    Return False and leave the live tables unchanged if a blob was deleted or a client wrote one of the keys in the
    meantime. Raise `LeaseLostError` if the lease has ended, because key rotation then assumes that no restore runs.
    """
    if not connection.execute(_LOCK_BUCKET, [bucket_id]).rowcount:
        raise BackupFailed("the bucket was deleted while it was restored")
    if connection.execute(_USE_PACKS, [list(keys)]).fetchone() != (True,):
        connection.rollback()
        return False
    for blob_id, ref_count in needed.items():
        if not connection.execute(_ADD_REFERENCES, [ref_count, blob_id]).rowcount:
            connection.rollback()
            return False
    release_holds(connection, hold_ids)
    try:
        _insert_versions(connection, keys, bucket_id)
    except UniqueViolation:
        connection.rollback()
        skip_existing_keys(connection, bucket_id, report)
        connection.commit()
        return False
    commit_under_lease(connection, lease)
    return True


def _insert_versions(connection: Connection, keys: Sequence[str], bucket_id: int) -> None:
    """Insert the versions and parts of `keys` with new row ids, preserving the order of each key's versions.

    Each version gets a journal entry, which updates usage, indexes and watches.
    """
    own = ("id", "bucket_id", "change", "arrived", "pack_id")
    kept = [name for name in columns_of(connection, OBJECT_VERSION) if name not in own]
    of_part = [name for name in columns_of(connection, VERSION_PART) if name != "version_row_id"]
    connection.execute(
        sql.SQL(
            """
            WITH chosen AS MATERIALIZED (
                SELECT id AS old_id, nextval(pg_get_serial_sequence({table_name}, 'id')) AS new_id,
                    nextval({journal_numbers}) AS change
                FROM (SELECT id FROM {versions} WHERE key = ANY (%(keys)s) ORDER BY key, id) ordered
            )
            , parts AS (
                INSERT INTO {part_table} (version_row_id, {of_part})
                SELECT c.new_id, {selected_of_part} FROM chosen c JOIN {parts} p ON p.version_row_id = c.old_id
            )
            , events AS (
                INSERT INTO {journal} (id, bucket_id, size, bytes_delta, versions_delta, kind, key, version_id, etag)
                SELECT c.change, %(bucket_id)s, v.size, v.size, 1,
                    CASE WHEN v.delete_marker THEN {marker} ELSE {put} END, v.key, v.version_id, v.etag
                FROM chosen c JOIN {versions} v ON v.id = c.old_id
            )
            INSERT INTO {table} (id, bucket_id, change, arrived, pack_id, {kept})
            SELECT c.new_id, %(bucket_id)s, c.change, clock_timestamp(),
                (SELECT id FROM {copies} WHERE saved_id = v.pack_id), {selected}
            FROM chosen c JOIN {versions} v ON v.id = c.old_id
            """
        ).format(
            table_name=sql.Literal(OBJECT_VERSION),
            versions=sql.Identifier(VERSIONS),
            part_table=sql.Identifier(VERSION_PART),
            of_part=_names(of_part),
            selected_of_part=_names(of_part, "p"),
            copies=sql.Identifier(PACK_COPIES),
            parts=sql.Identifier(PARTS),
            table=sql.Identifier(OBJECT_VERSION),
            kept=_names(kept),
            journal=sql.Identifier(JOURNAL),
            journal_numbers=sql.Literal(JOURNAL_SEQUENCE),
            marker=sql.Literal(JournalKind.DELETE_MARKER.value),
            put=sql.Literal(JournalKind.PUT.value),
            selected=_names(kept, "v"),
        ),
        {"keys": list(keys), "bucket_id": bucket_id},
    )


def _names(names: Sequence[str], of: str = "") -> sql.Composed:
    return sql.SQL(", ").join(sql.Identifier(of, name) if of else sql.Identifier(name) for name in names)
