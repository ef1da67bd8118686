"""Encrypts the entries that were stored by an earlier release, or while encryption at rest was off."""

from __future__ import annotations

from typing import Final

from dataplane.crypto.content_keys import ContentCipher
from dataplane.metadata.database.arrays import ByteaArray, Int8Array
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.database.tables import PERSONALDB_ENTRY, PERSONALDB_GROUP, statement
from dataplane.personaldb.postgres.group_rows import PAGE_BYTES, PAGE_ENTRIES, entry_context

_IS_PLAIN: Final = "NOT is_encrypted AND payload IS NOT NULL"
"""The condition of the partial index `personaldb_entry_plain`."""

NEXT_GROUP = statement(
    f"SELECT min(group_id) FROM {PERSONALDB_ENTRY} WHERE {_IS_PLAIN} AND group_id > %(after)s::bigint"
)
PAGE = statement(
    f"""
    SELECT index, payload FROM (
        SELECT index, payload, sum(octet_length(payload)) OVER (ORDER BY index) - octet_length(payload) AS before
        FROM (
            SELECT index, payload FROM {PERSONALDB_ENTRY} WHERE {_IS_PLAIN} AND group_id = %(group_id)s::bigint
            ORDER BY index LIMIT {PAGE_ENTRIES}
        ) AS following
    ) AS summed
    WHERE before < {PAGE_BYTES}
    """
)
REPLACE = statement(
    f"""
    UPDATE {PERSONALDB_ENTRY} e SET payload = n.sealed, is_encrypted = true
    FROM unnest(%(indexes)s::bigint[], %(payloads)s::bytea[]) AS n (index, sealed)
    WHERE e.group_id = %(group_id)s::bigint AND e.index = n.index AND e.index = ANY (%(indexes)s::bigint[])
    """
)


class PlainEntries:
    """The `PlainContent` of PersonalDB groups."""

    owner_table = PERSONALDB_GROUP

    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def next_owner(self, after: int) -> int | None:
        [(group_id,)] = await self._pool.read(NEXT_GROUP, {"after": after})
        return None if group_id is None else int(group_id)

    async def encrypt_page(self, owner_id: int, cipher: ContentCipher) -> bool:
        rows = await self._pool.read(PAGE, {"group_id": owner_id})
        payloads = ByteaArray([cipher.seal(bytes(payload), entry_context(index)) for index, payload in rows])
        parameters = {"group_id": owner_id, "indexes": Int8Array([index for index, _ in rows]), "payloads": payloads}
        return bool(rows) and bool(await self._pool.execute(REPLACE, parameters))
