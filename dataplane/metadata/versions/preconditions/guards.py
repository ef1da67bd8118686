"""Checks the native API's version, metadata and lease conditions and idempotency tokens in a write transaction.

The key's lock serializes two puts with the same token. If their keys differ, the token's row decides which one wins.
"""

from __future__ import annotations

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.guards import PutBefore, PutToken, RecordedPut, WriteGuards
from dataplane.contracts.objects import CommitResult, NewVersion, WriteConditions
from dataplane.errors import PreconditionFailed, TokenReused
from dataplane.metadata.database.pool import Connection, MetadataPool, WriteRaceError
from dataplane.metadata.database.tables import OBJECT_VERSION, PUT_TOKEN, statement
from dataplane.metadata.listings.keyspace import prefix_end
from dataplane.metadata.tasks.user_lease_rows import require_fence
from dataplane.metadata.versions.key_lock import LockedKey, LockedRow
from dataplane.metadata.versions.preconditions.client_tokens import TOKEN_PRUNE_LIMIT, TOKEN_SECONDS, prune_statement

USER_METADATA = statement(f"SELECT user_metadata FROM {OBJECT_VERSION} WHERE id = %(row_id)s::bigint")

LATER_KEY = statement(
    f"""
    SELECT key FROM {OBJECT_VERSION}
    WHERE bucket_id = %(bucket_id)s::bigint AND is_current AND NOT delete_marker
        AND key > %(key)s::text AND key < %(end)s::text
    ORDER BY key LIMIT 1
    """
)

PUT_OF_TOKEN = statement(
    f"""
    SELECT request, version_id, etag, size, written, key FROM {PUT_TOKEN}
    WHERE bucket_id = %(bucket_id)s::bigint AND token = %(token)s::text
    """
)

SAVE_TOKEN = statement(
    f"""
    INSERT INTO {PUT_TOKEN} (bucket_id, token, request, version_id, etag, size, written, key)
    VALUES (%(bucket_id)s::bigint, %(token)s::text, %(request)s::bytea, %(version_id)s::text, %(etag)s::text,
        %(size)s::bigint, %(written)s::timestamptz, %(key)s::text)
    ON CONFLICT DO NOTHING
    """
)

PRUNE_TOKENS = prune_statement(PUT_TOKEN)


async def previous_put(pool: MetadataPool, bucket: BucketRecord, token: PutToken) -> RecordedPut | None:
    """Return the result of an earlier put with this token, or None. Raises `TokenReused` if the request differed."""
    rows = await pool.read(PUT_OF_TOKEN, {"bucket_id": bucket.id, "token": token.token})
    return _read_previous_put(token, rows[0]) if rows else None


async def require_guards(
    connection: Connection, locked: LockedKey, row: LockedRow | None, conditions: WriteConditions
) -> None:
    """Check the native API's conditions against `row`, the version that is being overwritten or deleted.

    Raises `PreconditionFailed`, `TokenReused`, `PutBefore` or `LeaseLost`.
    """
    if not isinstance(conditions, WriteGuards):
        return
    if conditions.token is not None:
        parameters = {"bucket_id": locked.bucket_id, "token": conditions.token.token}
        found = await (await connection.execute(PUT_OF_TOKEN, parameters, binary=True)).fetchone()
        if found is not None:
            raise PutBefore(_read_previous_put(conditions.token, found))
    if conditions.fence is not None:
        await require_fence(connection, locked.bucket_id, conditions.fence)
    if conditions.last_in_prefix is not None:
        bounds = {"bucket_id": locked.bucket_id, "key": locked.key, "end": prefix_end(conditions.last_in_prefix)}
        if await (await connection.execute(LATER_KEY, bounds, binary=True)).fetchone() is not None:
            raise PreconditionFailed("no later key has the prefix")
    if not conditions.needs_object:
        return
    if row is None or row.delete_marker:
        raise PreconditionFailed("the object exists")
    if conditions.version_id not in (None, row.version_id):
        raise PreconditionFailed("version_id")
    if conditions.user_metadata:
        cursor = await connection.execute(USER_METADATA, {"row_id": row.id}, binary=True)
        [metadata] = await cursor.fetchone() or [None]
        if not conditions.user_metadata.items() <= (metadata or {}).items():
            raise PreconditionFailed("metadata")


async def save_put_token(
    connection: Connection, new: NewVersion, conditions: WriteConditions, committed: CommitResult
) -> None:
    """Store the put's result under its idempotency token, if any. Call this after the write, in its transaction."""
    if not isinstance(conditions, WriteGuards) or conditions.token is None:
        return
    parameters = {
        "bucket_id": new.bucket_id,
        "token": conditions.token.token,
        "request": conditions.token.request,
        "version_id": committed.version_id,
        "etag": new.etag,
        "size": new.size,
        "written": committed.last_modified,
        "key": new.key,
    }
    if not (await connection.execute(SAVE_TOKEN, parameters)).rowcount:
        raise WriteRaceError  # A put of another key stored this token first. The retry will find it.
    await connection.execute(PRUNE_TOKENS, {"older_than_seconds": TOKEN_SECONDS, "limit": TOKEN_PRUNE_LIMIT})


def _read_previous_put(token: PutToken, row: tuple[object, ...]) -> RecordedPut:
    request, *rest = row
    if bytes(request) != token.request:  # type: ignore[call-overload]
        raise TokenReused(token.token)
    return RecordedPut(*rest)  # type: ignore[arg-type]
