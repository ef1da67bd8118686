"""Helpers for updating a version in place, which find its row and build an update that also writes the journal."""

from __future__ import annotations

from dataplane.contracts.buckets import Versioning
from dataplane.contracts.objects import ObjectVersion
from dataplane.errors import InvalidArgument, MarkerNotAllowed, NoSuchKey, NoSuchVersion, OperationAborted
from dataplane.metadata.database.tables import JOURNAL, JOURNAL_SEQUENCE, OBJECT_VERSION, Statement, statement
from dataplane.metadata.journal.event_details import (
    returned_details,
)
from dataplane.metadata.tasks.kinds import JournalKind, ReplicationStatus
from dataplane.metadata.versions.key_lock import LockedKey, LockedRow

REPLICATED_CHANGES = frozenset((JournalKind.TAGS, JournalKind.NO_TAGS, JournalKind.LOCK, JournalKind.ACL))
"""The kinds of in-place changes that are propagated to replicas."""
PENDING_AGAIN = f"""
    replication = CASE replication WHEN '{ReplicationStatus.COMPLETED}' THEN '{ReplicationStatus.PENDING}'
        ELSE replication END
"""


def update_statement(assignments: str, kind: JournalKind, *, many: bool = False) -> Statement:
    """Return the statement that updates the locked version row `row_id` and records the change in the journal.

    If this kind of change is replicated, the status of a replicated version is reset to pending. With `many`, the
    statement takes the array `row_ids` instead.
    """
    row_ids = "ANY (%(row_ids)s::bigint[])" if many else "%(row_id)s::bigint"
    if kind in REPLICATED_CHANGES:
        assignments = f"{assignments}, {PENDING_AGAIN}"
    return statement(
        f"""
        WITH changed AS (
            UPDATE {OBJECT_VERSION} SET {assignments}, change = nextval('{JOURNAL_SEQUENCE}')
            WHERE id = {row_ids}
            RETURNING bucket_id, key, version_id, size, etag, change, {returned_details()}
        )
        INSERT INTO {JOURNAL} (id, bucket_id, size, bytes_delta, versions_delta, kind, key, version_id, etag, details)
        SELECT change, bucket_id, size, 0, 0, {kind:d}, key, version_id, etag, details FROM changed
        """
    )


def require_object(held: LockedKey, version_id: str | None) -> LockedRow:
    """Return the row of the given version, or of the current one if `version_id` is None.

    Raises NoSuchKey, NoSuchVersion, MarkerNotAllowed or InvalidArgument.
    """
    row = held.current if version_id is None else held.version(version_id)
    if row is None:
        if version_id and held.versioning is Versioning.UNVERSIONED:
            raise InvalidArgument("versionId", version_id, "Invalid version id specified")
        raise NoSuchKey(held.key) if version_id is None else NoSuchVersion(held.key, version_id)
    if row.delete_marker:
        if version_id is None:
            raise NoSuchKey(held.key, delete_marker_version_id=row.version_id)
        raise MarkerNotAllowed(held.key, row.version_id, row.created.timestamp())
    return row


def require_unchanged(held: LockedKey, version: ObjectVersion) -> LockedRow:
    """Return the row of a version that was looked up earlier. Raises OperationAborted if it is gone or replaced."""
    row = held.version(version.version_id)
    if row is None or row.created != version.last_modified:
        raise OperationAborted(f"the key {version.key!r}")
    return row
