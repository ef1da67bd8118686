"""Reads and writes the rows of PersonalDB groups and their entries.

One statement inserts an entry and advances the group's head, and does nothing if the head has moved. A deleted group
keeps its row, without a bucket, until its entries have been deleted.
"""

from __future__ import annotations

import hashlib
import json
from dataclasses import dataclass
from typing import Any, Final
from uuid import UUID

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import ObjectVersion
from dataplane.contracts.storage import Encryption
from dataplane.crypto.content_keys import ContentCipher, ContentKeys, key_parameters, stored_key
from dataplane.crypto.keys import NONCE_BYTES, TAG_BYTES, DecryptionError
from dataplane.errors import NoSuchKey
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import BUCKET_STATE, PERSONALDB_ENTRY, PERSONALDB_GROUP, statement
from dataplane.metadata.versions.key_lock import lock_versions
from dataplane.personaldb.postgres.projection_rows import ProjectionRows

PAGE_ENTRIES: Final = 1_000
PAGE_BYTES: Final = 4 << 20
_DELETE_BATCH_SIZE: Final = 1_000

CREATE = statement(
    f"""
    WITH held AS MATERIALIZED (
        SELECT bucket_id FROM {BUCKET_STATE} WHERE bucket_id = %(bucket_id)s::bigint AND NOT deleted FOR KEY SHARE
    ), made AS (
        INSERT INTO {PERSONALDB_GROUP} (
            bucket_id, name, uid, tables, head_index, head_hash, held_bytes, encryption_key_id, wrapped_key
        )
        SELECT held.bucket_id, %(name)s::text, %(uid)s::text::uuid, %(tables)s::text::jsonb, 1, %(hash)s::text,
            %(size)s::bigint, %(key_id)s::text, %(wrapped_key)s::bytea
        FROM held
        ON CONFLICT (bucket_id, name) DO NOTHING
        RETURNING id
    )
    INSERT INTO {PERSONALDB_ENTRY} (group_id, index, statement, signature, payload, is_encrypted)
    SELECT id, 1, %(statement)s::text, %(signature)s::bytea, %(payload)s::bytea, %(is_encrypted)s::bool FROM made
    """
)
FIND = statement(
    f"""
    SELECT id, uid, head_index, head_hash, tables, snapshot_index, encryption_key_id, wrapped_key
    FROM {PERSONALDB_GROUP} WHERE bucket_id = %(bucket_id)s::bigint AND name = %(name)s::text
    """
)
ADD = statement(
    f"""
    WITH moved AS (
        UPDATE {PERSONALDB_GROUP}
        SET head_index = head_index + 1, head_hash = %(hash)s::text,
            held_bytes = held_bytes + %(size)s::bigint,
            tables = coalesce(%(tables)s::text::jsonb, tables),
            snapshot_index = CASE WHEN %(is_snapshot)s::bool THEN %(index)s::bigint ELSE snapshot_index END
        WHERE id = %(group_id)s::bigint AND bucket_id IS NOT NULL
            AND head_index = %(index)s::bigint - 1 AND head_hash = %(previous)s::text
        RETURNING id
    )
    INSERT INTO {PERSONALDB_ENTRY} (group_id, index, statement, signature, payload, is_encrypted)
    SELECT id, %(index)s::bigint, %(statement)s::text, %(signature)s::bytea, %(payload)s::bytea, %(is_encrypted)s::bool
    FROM moved
    """
)
# The key is read again, because the group may have received it since it was looked up.
PAGE = statement(
    f"""
    SELECT g.encryption_key_id, g.wrapped_key, index, statement, signature, payload, is_encrypted FROM (
        SELECT index, statement, signature, payload, is_encrypted,
            sum(coalesce(octet_length(payload), 0)) OVER (ORDER BY index) AS total
        FROM (
            SELECT index, statement, signature, payload, is_encrypted FROM {PERSONALDB_ENTRY}
            WHERE group_id = %(group_id)s::bigint AND index > %(after)s::bigint
            ORDER BY index LIMIT %(limit)s::bigint
        ) AS following
    ) AS summed JOIN {PERSONALDB_GROUP} g ON g.id = %(group_id)s::bigint
    WHERE total <= %(bytes)s::bigint OR index = %(after)s::bigint + 1
    ORDER BY index
    """
)
MARK_DELETED = statement(
    f"""
    UPDATE {PERSONALDB_GROUP} SET bucket_id = NULL
    WHERE bucket_id = %(bucket_id)s::bigint AND name = %(name)s::text
    """
)
LIST_DELETED = statement(f"SELECT id FROM {PERSONALDB_GROUP} WHERE bucket_id IS NULL LIMIT 10")
DELETE_ENTRIES = statement(
    f"""
    DELETE FROM {PERSONALDB_ENTRY} WHERE group_id = %(group_id)s::bigint AND index IN (
        SELECT index FROM {PERSONALDB_ENTRY} WHERE group_id = %(group_id)s::bigint
        ORDER BY index LIMIT %(limit)s::bigint
    )
    """
)
DELETE = statement(f"DELETE FROM {PERSONALDB_GROUP} WHERE id = %(group_id)s::bigint")


@dataclass(frozen=True, slots=True)
class PersonalDbGroup:
    id: int
    uid: str
    head_index: int
    head_hash: str
    tables: dict[str, Any]
    snapshot_index: int | None
    """The number of the newest snapshot entry, if there is one."""
    key: Encryption | None = None


@dataclass(frozen=True, slots=True)
class StoredEntry:
    statement: str
    signature: bytes
    payload: bytes | None
    """The payload, or None if it is stored as an object."""

    @property
    def hash(self) -> str:
        return hashlib.sha256(self.statement.encode()).hexdigest()


@dataclass(frozen=True, slots=True)
class PayloadObject:
    """The object version that holds an entry's payload, and whose content has been verified."""

    bucket: BucketRecord
    version: ObjectVersion

    async def is_current(self, connection: Connection) -> bool:
        """Lock the key until the transaction ends, and return whether it still has this version."""
        [row] = await lock_versions(connection, self.bucket, [(self.version.key, None)])
        return row is not None and (row.id, row.created) == (self.version.row_id, self.version.last_modified)


class GroupRows:
    def __init__(self, pool: MetadataPool, keys: ContentKeys) -> None:
        self._keys = keys
        self._pool = pool
        self.projections = ProjectionRows(pool)

    async def create(self, bucket_id: int, name: str, uid: str, tables: dict[str, Any], entry: StoredEntry) -> bool:
        """Create a group with its first entry. Return False if the name is taken or the bucket has been deleted."""
        new = {"bucket_id": bucket_id, "name": name, "uid": uid, "tables": json.dumps(tables)}
        key = await self._keys.create()
        return bool(await self._pool.execute(CREATE, new | key_parameters(key) | self._parameters(entry, 1, key)))

    async def find(self, bucket_id: int, name: str) -> PersonalDbGroup:
        """Return the group with this name. Raises `NoSuchKey` if there is none."""
        rows = await self._pool.read(FIND, {"bucket_id": bucket_id, "name": name})
        if not rows:
            raise NoSuchKey(name)
        number, uid, *rest, key_id, wrapped_key = rows[0]
        rest.append(stored_key(key_id, wrapped_key))
        return PersonalDbGroup(number, str(UUID(str(uid))), *rest)

    async def add(
        self,
        group: PersonalDbGroup,
        index: int,
        previous: str,
        entry: StoredEntry,
        *,
        tables: dict[str, Any] | None = None,
        is_snapshot: bool = False,
        payload_object: PayloadObject | None = None,
    ) -> bool:
        """Append an entry. `tables` are those of a new schema.

        Return False if `previous` is not the head, the group was deleted, or the payload's object was replaced.
        """
        new: dict[str, Any] = {"group_id": group.id, "index": index, "previous": previous}
        new |= {"tables": None if tables is None else json.dumps(tables), "is_snapshot": is_snapshot}
        new |= self._parameters(entry, index, group.key)
        if payload_object is None:
            return bool(await self._pool.execute(ADD, new))

        async def add_if_current(connection: Connection) -> bool:
            return await payload_object.is_current(connection) and bool((await connection.execute(ADD, new)).rowcount)

        return await self._pool.transaction(add_if_current, what="an entry of a PersonalDB group")

    async def page(self, group: PersonalDbGroup, after: int, limit: int = PAGE_ENTRIES) -> list[StoredEntry]:
        """Return the entries that follow `after`, up to `PAGE_BYTES` of payload, but at least one if any exists."""
        parameters = {"group_id": group.id, "after": after, "limit": limit, "bytes": PAGE_BYTES}
        rows, entries = await self._pool.read(PAGE, parameters), []
        cipher = self._keys.cipher(key) if rows and (key := stored_key(*rows[0][:2])) else None
        for *_, index, text, signature, stored, is_encrypted in rows:
            payload = None if stored is None else bytes(stored)
            if is_encrypted:
                assert cipher is not None, "a group gets its key before any of its entries is encrypted"
                payload = _decrypt(cipher, bytes(stored), index)
            entries.append(StoredEntry(text, bytes(signature), payload))
        return entries

    async def delete(self, bucket_id: int, name: str) -> None:
        """Delete a group and its entries, and finish interrupted deletions. Raises `NoSuchKey` if there is none."""
        if not await self._pool.execute(MARK_DELETED, {"bucket_id": bucket_id, "name": name}):
            raise NoSuchKey(name)
        for (group_id,) in await self._pool.fetch(LIST_DELETED, {}):
            while await self._pool.execute(DELETE_ENTRIES, {"group_id": group_id, "limit": _DELETE_BATCH_SIZE}):
                pass
            await self._pool.execute(DELETE, {"group_id": group_id})

    def _parameters(self, entry: StoredEntry, index: int, key: Encryption | None) -> dict[str, Any]:
        plain = entry.payload
        sealed = None if key is None or plain is None else self._keys.cipher(key).seal(plain, entry_context(index))
        return {
            "statement": entry.statement,
            "hash": entry.hash,
            "signature": entry.signature,
            "payload": sealed or plain,
            "size": len(plain or b""),
            "is_encrypted": sealed is not None,
        }


def _decrypt(cipher: ContentCipher, stored: bytes, index: int) -> bytes:
    """Return a payload. A damaged one becomes zeros, so that readers report it by its hash and can repair the group."""
    try:
        return cipher.open(stored, entry_context(index))
    except DecryptionError:
        return bytes(max(0, len(stored) - NONCE_BYTES - TAG_BYTES))


def entry_context(index: int) -> str:
    """Return the context with which the payload of an entry is encrypted."""
    return f"entry {index}"
