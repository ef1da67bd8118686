"""Replaces the ACL of a version and records the change in the journal."""

from __future__ import annotations

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import ObjectVersion
from dataplane.metadata.database.pool import Connection
from dataplane.metadata.journal.event_details import (
    origin_parameter,
)
from dataplane.metadata.tasks.kinds import JournalKind
from dataplane.metadata.versions.key_lock import lock_key
from dataplane.metadata.versions.updates.row_updates import require_unchanged, update_statement

SET_ACL = update_statement("acl = %(acl)s::text", JournalKind.ACL)


async def put_acl(connection: Connection, bucket: BucketRecord, version: ObjectVersion, acl: str) -> None:
    """Replace a version's ACL. Must be called inside a transaction.

    The request was authorized against `version`, so this fails if it has been replaced. The new one may have another
    owner.
    """
    locked = await lock_key(connection, bucket, version.key, version.version_id)
    await connection.execute(
        SET_ACL, {"row_id": require_unchanged(locked, version).id, "acl": acl or None, **origin_parameter()}
    )
