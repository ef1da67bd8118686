"""Reads the items of a bucket in the form in which regions compare and send them, and pages through their names.

An item's state is a JSON object with those columns of its row that do not depend on where the region stores it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from django.db import models

from dataplane.contracts.standby import ItemKind, ItemName
from dataplane.metadata.database.arrays import TextArray
from dataplane.metadata.database.pool import Connection
from dataplane.metadata.database.tables import (
    BLOB,
    BUCKET_STATE,
    INDEXED_BY_ID,
    OBJECT_VERSION,
    STANDBY_CHANGE,
    TEXT_INDEX,
    UPLOAD,
    UPLOAD_PART,
    VERSION_PART,
    Statement,
    statement,
)
from dataplane.metadata.models import UploadPartRow, UploadRow, VersionPartRow
from dataplane.metadata.records.rows import ATTRIBUTE_FIELDS, DEFAULT_RETENTION_FIELDS

State = dict[str, Any]


def columns_except(model: type[models.Model], *omitted: str) -> tuple[str, ...]:
    return tuple(each.column for each in model._meta.concrete_fields if each.column and each.column not in omitted)


VERSION_METADATA: Final = (
    *(name for name in ATTRIBUTE_FIELDS if name != "seal"),
    "checksum_algorithm", "checksum_value", "checksum_type", "restored_until", "replication", "replication_state",
    "arrived",
)  # fmt: skip
"""The columns that are made equal in a version that both regions have. Each region rewraps a seal by itself."""
VERSION_CONTENT: Final = (
    "created",
    "etag",
    "size",
    "delete_marker",
    "part_count",
    "compressed_size",
    "seal",
    "blob_id",
)
UPLOAD_COLUMNS: Final = columns_except(UploadRow, "id", "bucket_id")
PART_COLUMNS: Final = columns_except(UploadPartRow, "upload_row_id")
LOCK_SETTINGS: Final = ("versioning", "object_lock", *DEFAULT_RETENTION_FIELDS)
PLAIN_NAMES: Final = {ItemKind.LEASE: "name", ItemKind.PUT_TOKEN: "token", ItemKind.RENAME_TOKEN: "token"}
"""The column that names a row in each table whose rows follow unchanged."""

_BUCKET: Final = "bucket_id = %(bucket_id)s::bigint"


def _object(alias: str, names: Sequence[str]) -> str:
    return f"(SELECT to_jsonb(r) FROM (SELECT {', '.join(f'{alias}.{name}' for name in names)}) r)"


def _states(lookup: str) -> Statement:
    return statement(
        f"""
        SELECT i.place - 1, found.state
        FROM unnest(%(keys)s::text[], %(names)s::text[]) WITH ORDINALITY AS i (key, name, place),
            LATERAL ({lookup} LIMIT 1) AS found (state)
        """
    )


def version_named(key: str, name: str) -> str:
    """Return the query for a version's row. Two partial indexes hold the versions."""
    of_key = f"SELECT * FROM {OBJECT_VERSION} WHERE {_BUCKET} AND key = {key} AND version_id = {name}"
    return f"{of_key} AND {INDEXED_BY_ID} UNION ALL {of_key} AND is_current LIMIT 1"


_VERSION: Final = _object("v", (*VERSION_CONTENT, *VERSION_METADATA))
OWN_VERSIONS = _states(f"SELECT {_VERSION} FROM ({version_named('i.key', 'i.name')}) v")
"""The query for versions without the location of their content."""
READ_STATES: Final = {
    ItemKind.VERSION: _states(
        f"""
        SELECT {_VERSION} || jsonb_build_object(
            'row_id', v.id, 'has_body', v.body IS NOT NULL OR v.pack_id IS NOT NULL, 'parts', (
                SELECT coalesce(jsonb_agg({_object("p", columns_except(VersionPartRow, "version_row_id"))}), '[]')
                FROM {VERSION_PART} p WHERE v.part_count > 0 AND p.version_row_id = v.id
            )
        ) FROM ({version_named("i.key", "i.name")}) v
        """
    ),
    ItemKind.UPLOAD: _states(f"SELECT {_object('u', UPLOAD_COLUMNS)} FROM {UPLOAD} u WHERE upload_id = i.name"),
    ItemKind.PART: _states(
        f"""
        SELECT {_object("p", PART_COLUMNS)} || jsonb_build_object('upload', {_object("u", UPLOAD_COLUMNS)})
        FROM {UPLOAD} u JOIN {UPLOAD_PART} p ON p.upload_row_id = u.id AND p.number = i.name::integer
        WHERE u.upload_id = i.key
        """
    ),
    **{
        kind: _states(f"SELECT to_jsonb(t) FROM {kind} t WHERE {_BUCKET} AND t.{name} = i.name")
        for kind, name in PLAIN_NAMES.items()
    },
    ItemKind.PUT_TOKEN: _states(
        f"""
        SELECT to_jsonb(t) || jsonb_build_object('awaits_version', (
            SELECT true FROM {STANDBY_CHANGE} c WHERE {_BUCKET} AND c.kind = '{ItemKind.VERSION}'
                AND c.key = t.key COLLATE "C" AND c.name = coalesce(t.version_id, '') COLLATE "C"
        )) FROM {ItemKind.PUT_TOKEN} t WHERE {_BUCKET} AND t.token = i.name
        """
    ),
}

_LIMIT: Final = "LIMIT %(limit)s::bigint"
_AFTER: Final = "(%(key)s::text, %(name)s::text)"
NEXT_NAMES: Final = {
    ItemKind.VERSION: statement(
        f"""
        (SELECT key, version_id FROM {OBJECT_VERSION} WHERE {_BUCKET} AND is_current AND key > %(key)s::text
            ORDER BY key {_LIMIT})
        UNION
        (SELECT key, version_id FROM {OBJECT_VERSION}
            WHERE {_BUCKET} AND {INDEXED_BY_ID} AND (key, version_id) > {_AFTER} ORDER BY key, version_id {_LIMIT})
        ORDER BY 1, 2 {_LIMIT}
        """
    ),
    ItemKind.UPLOAD: statement(
        f"""
        SELECT key, upload_id FROM {UPLOAD} WHERE {_BUCKET} AND completed IS NULL AND (key, upload_id) > {_AFTER}
        ORDER BY key, upload_id {_LIMIT}
        """
    ),
    ItemKind.PART: statement(
        f"""
        SELECT u.upload_id, p.name FROM (
            SELECT id, upload_id FROM {UPLOAD} WHERE {_BUCKET} AND completed IS NULL AND upload_id >= %(key)s::text
            ORDER BY upload_id OFFSET 0
        ) u, LATERAL (SELECT number::text COLLATE "C" AS name FROM {UPLOAD_PART} WHERE upload_row_id = u.id OFFSET 0) p
        WHERE (u.upload_id, p.name) > {_AFTER} ORDER BY 1, 2 {_LIMIT}
        """
    ),
    **{
        kind: statement(
            f"SELECT '', {name} FROM {kind} WHERE {_BUCKET} AND {name} > %(name)s::text ORDER BY 2 {_LIMIT}"
        )
        for kind, name in PLAIN_NAMES.items()
    },
}

SETTINGS = statement(
    f"""
    SELECT {_object("s", LOCK_SETTINGS)}, (
        SELECT {_object("t", ("owner", "definition", "fields", "language"))} FROM {TEXT_INDEX} t WHERE {_BUCKET}
    )
    FROM {BUCKET_STATE} s WHERE {_BUCKET}
    """
)

PRESENT_BLOBS = statement(f"SELECT id FROM {BLOB} WHERE id = ANY (%(blob_ids)s::uuid[]) AND refs > 0")


async def read_states(connection: Connection, bucket_id: int, names: Sequence[ItemName]) -> dict[ItemName, State]:
    """Return the states of those of the items that exist."""
    found: dict[ItemName, State] = {}
    for kind, query in READ_STATES.items():
        found |= await read_with(connection, query, bucket_id, [name for name in names if name.kind == kind])
    return found


async def read_with(
    connection: Connection, query: Statement, bucket_id: int, names: Sequence[ItemName]
) -> dict[ItemName, State]:
    if not names:
        return {}
    rows = await (await connection.execute(query, name_parameters(bucket_id, names))).fetchall()
    return {names[place]: state for place, state in rows}


def name_parameters(bucket_id: int, names: Sequence[ItemName]) -> dict[str, Any]:
    kinds, keys, item_names = (TextArray([str(name[index]) for name in names]) for index in range(3))
    return {"bucket_id": bucket_id, "kinds": kinds, "keys": keys, "names": item_names}


async def next_names(connection: Connection, bucket_id: int, after: ItemName, limit: int) -> list[ItemName]:
    """Return the names of the next items, which are all of one kind. The list is empty after the last item."""
    kinds = list(NEXT_NAMES)
    for kind in kinds[kinds.index(ItemKind(after.kind)) :]:
        start = after if kind == after.kind else ItemName(kind)
        parameters = {"bucket_id": bucket_id, "key": start.key, "name": start.name, "limit": limit}
        if rows := await (await connection.execute(NEXT_NAMES[kind], parameters)).fetchall():
            return [ItemName(kind.value, *row) for row in rows]
    return []


async def read_settings(connection: Connection, bucket_id: int) -> tuple[State, State | None]:
    """Return the bucket's versioning and Object Lock settings, and the definition of its text index."""
    [(lock_settings, index)] = await (await connection.execute(SETTINGS, {"bucket_id": bucket_id})).fetchall()
    return lock_settings, index
