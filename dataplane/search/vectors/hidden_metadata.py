"""Encrypts the non-filterable metadata of vectors, which typically holds the text that a vector stands for.

The column `hidden` holds a JSON object if it is in plain text, and a JSON string of Base64 if it is encrypted.
"""

from __future__ import annotations

import base64
import json
from collections.abc import Mapping
from typing import Any, Final

from dataplane.crypto.content_keys import ContentCipher
from dataplane.metadata.database.arrays import TextArray
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import VECTOR_INDEX, VECTOR_ITEM, statement

_IS_PLAIN: Final = "jsonb_typeof(hidden) = 'object'"
"""The condition of the partial index `vector_item_plain`."""

# The embeddings of text indexes have no non-filterable keys, and hold only a time in that column.
NEXT_INDEX = statement(
    f"""
    SELECT i.id FROM {VECTOR_INDEX} i
    JOIN LATERAL (SELECT FROM {VECTOR_ITEM} WHERE index_id = i.id AND {_IS_PLAIN} ORDER BY key LIMIT 1) plain ON true
    WHERE i.id > %(after)s::bigint AND i.bucket_id IS NOT NULL AND i.hidden_keys <> '[]' ORDER BY i.id LIMIT 1
    """
)
LOCK_PAGE = statement(
    f"""
    SELECT key, hidden FROM {VECTOR_ITEM} WHERE index_id = %(index_id)s::bigint AND {_IS_PLAIN}
    ORDER BY key LIMIT 100 FOR NO KEY UPDATE SKIP LOCKED
    """
)
REPLACE = statement(
    f"""
    UPDATE {VECTOR_ITEM} v SET hidden = n.sealed::jsonb
    FROM unnest(%(keys)s::text[], %(hidden)s::text[]) AS n (key, sealed)
    WHERE v.index_id = %(index_id)s::bigint AND v.key = n.key AND v.key = ANY (%(keys)s::text[])
    """
)


def stored_hidden(hidden: Mapping[str, Any], key: str, cipher: ContentCipher | None) -> str:
    """Return the JSON for the column of the vector with this key."""
    text = json.dumps(hidden, ensure_ascii=False)
    return text if cipher is None else f'"{base64.b64encode(cipher.seal(text.encode(), key)).decode()}"'


def open_hidden(stored: Mapping[str, Any] | str | None, key: str, cipher: ContentCipher | None) -> Mapping[str, Any]:
    """Return the metadata in the column. Raises `DecryptionError`."""
    if not isinstance(stored, str):
        return stored or {}
    assert cipher is not None, "an index gets its key before any of its vectors is encrypted"
    return dict(json.loads(cipher.open(base64.b64decode(stored), key)))


class PlainVectorMetadata:
    """The `PlainContent` of vector indexes."""

    owner_table = VECTOR_INDEX

    def __init__(self, pool: MetadataPool) -> None:
        self._pool = pool

    async def next_owner(self, after: int) -> int | None:
        rows = await self._pool.read(NEXT_INDEX, {"after": after})
        return int(rows[0][0]) if rows else None

    async def encrypt_page(self, owner_id: int, cipher: ContentCipher) -> bool:
        async def work(connection: Connection) -> bool:
            rows = await (await connection.execute(LOCK_PAGE, {"index_id": owner_id})).fetchall()
            if rows:
                keys = TextArray([key for key, _ in rows])
                hidden = TextArray([stored_hidden(plain, key, cipher) for key, plain in rows])
                await connection.execute(REPLACE, {"index_id": owner_id, "keys": keys, "hidden": hidden})
            return bool(rows)

        return await self._pool.transaction(work, what="a vector index")
