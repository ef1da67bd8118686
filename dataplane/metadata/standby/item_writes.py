"""Writes the other region's items. Call `begin` first in each transaction."""

from __future__ import annotations

import json
from collections.abc import Sequence
from typing import Any, Final, NamedTuple

from dataplane.contracts.buckets import Versioning
from dataplane.contracts.standby import FOLLOWED_DETAIL, ItemKind, ItemName
from dataplane.metadata.buckets.bucket_rows import LOCK_STATE
from dataplane.metadata.database.arrays import ByteaArray, Int8Array, TextArray
from dataplane.metadata.database.key_locks import LOCK_KEYS
from dataplane.metadata.database.pool import Connection
from dataplane.metadata.database.tables import (
    BUCKET_STATE,
    JOURNAL,
    JOURNAL_SEQUENCE,
    OBJECT_VERSION,
    RETIRED_BLOBS,
    RETURNED_VERSION,
    UPLOAD,
    UPLOAD_PART,
    statement,
)
from dataplane.metadata.models import PutTokenRow, RenameTokenRow, UserLeaseRow
from dataplane.metadata.standby import pair_rows
from dataplane.metadata.standby.items import (
    LOCK_SETTINGS,
    PLAIN_NAMES,
    UPLOAD_COLUMNS,
    VERSION_METADATA,
    State,
    columns_except,
    name_parameters,
    version_named,
)
from dataplane.metadata.standby.pair_rows import Pair
from dataplane.metadata.tasks.kinds import JournalKind

PARTS_KEPT_SECONDS: Final = 120
"""How long the blobs of a completed upload wait for its version, which would otherwise have to fetch them again."""

_BUCKET: Final = "bucket_id = %(bucket_id)s::bigint"
_STATE: Final = "%(state)s::text::jsonb"
_METADATA: Final = ", ".join(VERSION_METADATA)
_UPLOAD: Final = ", ".join(UPLOAD_COLUMNS)

PUT_VERSIONS = statement(
    """
    SELECT follow_version(%(bucket_id)s::bigint, key, name, state::jsonb, state::jsonb -> 'parts', body)
    FROM unnest(%(keys)s::text[], %(names)s::text[], %(states)s::text[], %(bodies)s::bytea[])
        AS i (key, name, state, body)
    """
)
UPDATE_VERSION = statement(
    f"""
    WITH changed AS (
        UPDATE {OBJECT_VERSION} v SET ({_METADATA}) = (SELECT {_METADATA} FROM jsonb_populate_record(v, {_STATE})),
            change = CASE WHEN %(kind)s::bigint IS NULL THEN change ELSE nextval('{JOURNAL_SEQUENCE}') END
        WHERE id = (SELECT id FROM ({version_named("%(key)s::text", "%(name)s::text")}) found)
        RETURNING bucket_id, key, version_id, size, etag, change
    )
    INSERT INTO {JOURNAL} (id, bucket_id, size, bytes_delta, versions_delta, kind, key, version_id, etag, details)
    SELECT change, bucket_id, size, 0, 0, %(kind)s::bigint, key, version_id, etag, '{{"{FOLLOWED_DETAIL}": true}}'
    FROM changed WHERE %(kind)s::bigint IS NOT NULL
    """
)
_EVENTS: Final = {
    "retain_until": JournalKind.LOCK,
    "lock_mode": JournalKind.LOCK,
    "legal_hold": JournalKind.LOCK,
    "acl": JournalKind.ACL,
    "storage_class": JournalKind.STORAGE_CLASS,
    "restored_until": JournalKind.RESTORE_BEGUN,
}
_INVISIBLE: Final = frozenset(("replication", "replication_state", "arrived"))

PUT_UPLOAD = statement(
    f"""
    INSERT INTO {UPLOAD} AS u (bucket_id, {_UPLOAD})
    SELECT %(bucket_id)s::bigint, {_UPLOAD} FROM jsonb_populate_record(NULL::{UPLOAD}, {_STATE})
    ON CONFLICT (upload_id) DO UPDATE SET (completed, result_version_id, result_etag)
        = (excluded.completed, excluded.result_version_id, excluded.result_etag)
    WHERE u.completed IS NULL OR NOT %(keeps_completed)s::boolean
    """
)
RETIRE_PARTS = statement(
    f"""
    WITH gone AS (
        DELETE FROM {UPLOAD_PART}
        WHERE upload_row_id = (SELECT id FROM {UPLOAD} WHERE upload_id = %(name)s::text AND completed IS NOT NULL)
        RETURNING blob_id, size
    )
    INSERT INTO {RETIRED_BLOBS} (blob_ids, size, first_created, retired)
    SELECT array_agg(blob_id), greatest(sum(size), 1), now(), now() + interval '{PARTS_KEPT_SECONDS} seconds'
    FROM gone HAVING count(*) > 0
    """
)
ABORT_UPLOAD = statement("SELECT abort_upload(%(bucket_id)s::bigint, %(name)s::text)")
PUT_PART = statement(f"SELECT refusal FROM put_upload_part(%(bucket_id)s::bigint, %(key)s::text, {_STATE}, true)")
DATE_PART = statement(
    f"""
    UPDATE {UPLOAD_PART} SET created = ({_STATE} ->> 'created')::timestamptz
    WHERE upload_row_id = (SELECT id FROM {UPLOAD} WHERE upload_id = %(key)s::text) AND number = %(name)s::text::integer
    """
)

_PLAIN_COLUMNS: Final = {
    kind: ", ".join(columns_except(model))
    for kind, model in zip(PLAIN_NAMES, (UserLeaseRow, PutTokenRow, RenameTokenRow), strict=True)
}
PUT_PLAIN: Final = {
    kind: statement(
        f"""
        INSERT INTO {kind} ({names}) SELECT {names} FROM jsonb_populate_record(NULL::{kind}, {_STATE})
        ON CONFLICT (bucket_id, {PLAIN_NAMES[kind]}) DO UPDATE
        SET ({names}) = (SELECT {names} FROM (SELECT excluded.*) e)
        """
    )
    for kind, names in _PLAIN_COLUMNS.items()
}
DELETE_PLAIN: Final = {
    kind: statement(f"DELETE FROM {kind} WHERE {_BUCKET} AND {name} = %(name)s::text")
    for kind, name in PLAIN_NAMES.items()
}

_LOCK_SETTINGS: Final = ", ".join(LOCK_SETTINGS)
SET_LOCK_SETTINGS = statement(
    f"""
    UPDATE {BUCKET_STATE} s SET ({_LOCK_SETTINGS}) = (SELECT {_LOCK_SETTINGS} FROM jsonb_populate_record(s, {_STATE})),
        epoch = epoch + 1
    WHERE {_BUCKET}
    """
)
ALLOW_VERSIONS = statement(
    f"""
    UPDATE {BUCKET_STATE} SET versioning = {Versioning.SUSPENDED:d}, epoch = epoch + 1 WHERE bucket_id = (
        SELECT bucket_id FROM {BUCKET_STATE} WHERE {_BUCKET} AND versioning = {Versioning.UNVERSIONED:d} FOR UPDATE
    )
    """
)
REPORT = statement(
    f"""
    INSERT INTO {RETURNED_VERSION} (bucket_id, key, version_id, outcome)
    SELECT %(bucket_id)s::bigint, * FROM unnest(%(keys)s::text[], %(names)s::text[], %(outcomes)s::text[])
    """
)


class VersionWrite(NamedTuple):
    name: ItemName
    state: State | None
    """The version with the location of its content in this region, or None to remove it."""
    body: bytes | None = None


async def begin(connection: Connection, pair: Pair, keys: Sequence[str] = ()) -> None:
    """Lock the keys and the pair, and let the transaction pass the triggers. Raises `PairChanged`."""
    await connection.execute(pair_rows.BYPASS_TRIGGERS)
    await connection.execute(LOCK_KEYS, {"bucket_id": Int8Array([pair.bucket_id] * len(keys)), "key": TextArray(keys)})
    await pair_rows.require_unchanged(connection, pair)


async def put_versions(connection: Connection, bucket_id: int, writes: Sequence[VersionWrite]) -> list[bool]:
    """Replace or remove versions in order. The result is False for each whose content has been released."""
    if not writes:
        return []
    parameters = name_parameters(bucket_id, [each.name for each in writes]) | {
        "states": TextArray([None if each.state is None else json.dumps(each.state) for each in writes]),
        "bodies": ByteaArray([each.body for each in writes]),
    }
    return [is_written for (is_written,) in await (await connection.execute(PUT_VERSIONS, parameters)).fetchall()]


async def update_version(connection: Connection, bucket_id: int, name: ItemName, changes: State) -> None:
    """Change columns of `VERSION_METADATA`, with a journal row if clients can see that."""
    events = [int(_EVENTS.get(column, JournalKind.TAGS)) for column in changes if column not in _INVISIBLE]
    await connection.execute(
        UPDATE_VERSION, _parameters(bucket_id, name, changes) | {"kind": min(events, default=None)}
    )


async def put_other(connection: Connection, bucket_id: int, name: ItemName, state: State | None) -> bool:
    """Write or remove an item that is not a version. Return False if the blob of a part has been released."""
    parameters = _parameters(bucket_id, name, state)
    if name.kind == ItemKind.PART:
        return state is None or await _put_part(connection, parameters, state["upload"])
    if name.kind != ItemKind.UPLOAD:
        await connection.execute((DELETE_PLAIN if state is None else PUT_PLAIN)[ItemKind(name.kind)], parameters)
    elif state is None:
        await connection.execute(ABORT_UPLOAD, parameters)
    else:
        await connection.execute(PUT_UPLOAD, parameters | {"keeps_completed": False})
        await connection.execute(RETIRE_PARTS, parameters)
    return True


async def _put_part(connection: Connection, parameters: dict[str, Any], upload: State) -> bool:
    await connection.execute(PUT_UPLOAD, parameters | {"state": json.dumps(upload), "keeps_completed": True})
    [(refusal,)] = await (await connection.execute(PUT_PART, parameters)).fetchall()
    if refusal is None:
        await connection.execute(DATE_PART, parameters)
    return bool(refusal != "source released")


async def set_lock_settings(connection: Connection, bucket_id: int, settings: State) -> None:
    await connection.execute(LOCK_STATE, {"bucket_id": bucket_id})
    await connection.execute(SET_LOCK_SETTINGS, {"bucket_id": bucket_id, "state": json.dumps(settings)})


async def allow_versions(connection: Connection, bucket_id: int) -> None:
    """Suspend the versioning of a bucket that never had any, so that a key can keep two versions."""
    await connection.execute(ALLOW_VERSIONS, {"bucket_id": bucket_id})


async def report(connection: Connection, bucket_id: int, outcomes: dict[ItemName, str]) -> None:
    if outcomes:
        texts = TextArray([str(each) for each in outcomes.values()])
        await connection.execute(REPORT, name_parameters(bucket_id, list(outcomes)) | {"outcomes": texts})


def _parameters(bucket_id: int, name: ItemName, state: State | None) -> dict[str, Any]:
    return {"bucket_id": bucket_id, "key": name.key, "name": name.name, "state": json.dumps(state)}
