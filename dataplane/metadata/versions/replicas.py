"""Orders a replica among the versions of its key by its creation time, so that clusters agree on the order.

The row `id` orders the versions of a key. If a replica is older than existing versions, those get new row ids. Imported
versions are placed in the same way.
"""

from __future__ import annotations

from datetime import datetime

from dataplane.contracts.buckets import Versioning
from dataplane.contracts.guards import ImportedVersion, ObservedVersion
from dataplane.contracts.objects import NULL_VERSION
from dataplane.errors import PreconditionFailed
from dataplane.metadata.database.pool import Connection
from dataplane.metadata.database.tables import OBJECT_VERSION, VERSION_PART, statement
from dataplane.metadata.versions.key_lock import LockedKey, LockedRow

_NEWER_AMONG = f"""
    SELECT id FROM {OBJECT_VERSION}
    WHERE bucket_id = %(bucket_id)s::bigint AND key = %(key)s::text
        AND (created, version_id) > (%(created)s::timestamptz, %(version_id)s::text) AND id <> %(row_id)s::bigint
    """
# Current and noncurrent versions are in separate indexes. OFFSET 0 keeps the planner from walking the primary key.
_NEWER = f"""
    SELECT id FROM ({_NEWER_AMONG} AND is_current UNION ALL {_NEWER_AMONG} AND NOT is_current OFFSET 0) of_key
    ORDER BY id
    """

# The subquery is sorted before ids are taken, so that they keep their order.
RENUMBER_NEWER = statement(
    f"""
    WITH raised AS MATERIALIZED (
        SELECT id, nextval('{OBJECT_VERSION}_id_seq') AS fresh FROM ({_NEWER}) AS newer
    )
    , parts AS (
        UPDATE {VERSION_PART} p SET version_row_id = raised.fresh FROM raised
        WHERE p.version_row_id = ANY (ARRAY(SELECT id FROM raised)) AND p.version_row_id = raised.id
    )
    UPDATE {OBJECT_VERSION} v SET id = raised.fresh FROM raised
    WHERE v.id = ANY (ARRAY(SELECT id FROM raised)) AND v.id = raised.id
    """
)


def is_latest(held: LockedKey, version_id: str, created: datetime) -> bool:
    """Return whether an arriving replica is the newest version. Raises `PreconditionFailed` if it already exists."""
    if held.version(version_id) is not None:
        raise PreconditionFailed("the version is not replicated yet")
    current = held.current
    return current is None or (current.created, current.version_id) < (created, version_id)


def admit_import(held: LockedKey, imported: ImportedVersion, *, is_marker: bool) -> tuple[LockedRow | None, bool]:
    """Return the row that an imported version replaces, and whether the version becomes current.

    Raises `PreconditionFailed` if the import would replace a version other than `imported.replaces` or hide one other
    than `imported.current`. Raises `ObjectLocked` if Object Lock protects the replaced version.
    """
    if held.versioning is Versioning.UNVERSIONED and (is_marker or imported.version_id != NULL_VERSION):
        raise PreconditionFailed("the bucket has versioning")
    replaced, current = held.version(imported.version_id), held.current
    if (replaced and _observed(replaced)) != imported.replaces:
        raise PreconditionFailed("the version is as the import last saw it")
    if replaced is not None:
        if replaced.created > imported.created:
            raise PreconditionFailed("the imported version is not older than the one that it replaces")
        held.require_removable(replaced)
    other = None if current is replaced else current
    latest = other is None or (other.created, other.version_id) < (imported.created, imported.version_id)
    if latest and imported.is_noncurrent:
        raise PreconditionFailed("a newer version exists")
    if latest and other is not None and _observed(other) != imported.current:
        raise PreconditionFailed("the current version is as the import last saw it")
    return replaced, latest


def _observed(row: LockedRow) -> ObservedVersion:
    return ObservedVersion(row.created.replace(microsecond=0), row.etag)


async def renumber_newer(
    connection: Connection, held: LockedKey, row_id: int, version_id: str, created: datetime
) -> None:
    """Give new row ids to the versions that are newer than the replica just written as `row_id`."""
    parameters = {
        "bucket_id": held.bucket_id,
        "key": held.key,
        "row_id": row_id,
        "version_id": version_id,
        "created": created,
    }
    await connection.execute(RENUMBER_NEWER, parameters)
