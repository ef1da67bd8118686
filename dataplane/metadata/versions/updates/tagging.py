"""Replaces the tags of a version and records the change in the journal."""

from __future__ import annotations

from collections.abc import Mapping

from dataplane.contracts.buckets import BucketRecord, Versioning
from dataplane.contracts.objects import NULL_VERSION
from dataplane.metadata.database.pool import Connection
from dataplane.metadata.journal.event_details import (
    origin_parameter,
)
from dataplane.metadata.records.rows import json_or_none
from dataplane.metadata.tasks.kinds import JournalKind
from dataplane.metadata.versions.key_lock import lock_key
from dataplane.metadata.versions.updates.row_updates import require_object, update_statement

SET_TAGS = update_statement("tags = %(tags)s::text::jsonb", JournalKind.TAGS)
DROP_TAGS = update_statement("tags = NULL", JournalKind.NO_TAGS)


async def put_tags(
    connection: Connection, bucket: BucketRecord, key: str, version_id: str | None, tags: Mapping[str, str]
) -> str | None:
    """Replace a version's tags in the caller's transaction. Return its id, or None in an unversioned bucket."""
    locked = await lock_key(connection, bucket, key, version_id or NULL_VERSION)
    row = require_object(locked, version_id)
    await connection.execute(
        SET_TAGS if tags else DROP_TAGS, {"row_id": row.id, "tags": json_or_none(tags), **origin_parameter()}
    )
    return None if locked.versioning is Versioning.UNVERSIONED else row.version_id
