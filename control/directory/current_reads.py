"""Reads bucket documents and lists of buckets for clients, who must see what any other worker has just written."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from functools import partial
from typing import Any, Final

from django.db import connection

from control.directory.batch_loader import BatchLoader
from control.directory.bucket_records import IS_VISIBLE
from control.directory.keyed_query import KeyedQuery
from control.directory.orm_threads import OrmThreadPool
from control.directory.standby_threads import StandbyThreadPool
from dataplane.contracts.buckets import DocumentKind, ListedBucket
from dataplane.metadata.database.replica import DatabaseReader

_DOCUMENT: Final = KeyedQuery(
    "documents",
    """
    SELECT text FROM control_bucketdocument
    WHERE bucket_id = split_part(wanted.key, '/', 1)::bigint AND kind = split_part(wanted.key, '/', 2)
        AND name = substring(wanted.key FROM '^[^/]*/[^/]*/(.*)')
    """,
)
_BUCKETS: Final = f"""
    SELECT name, (SELECT name FROM control_region WHERE id = bucket.region_id), created_at FROM control_bucket AS bucket
    WHERE tenant_id = %(tenant_id)s AND {IS_VISIBLE} AND name > %(after)s AND starts_with(name, %(prefix)s)
    ORDER BY bucket.name LIMIT %(limit)s
"""


class CurrentReads:
    """Uses `reader` if there is one, which takes a third of the time of Django's connection in a thread."""

    def __init__(
        self, threads: OrmThreadPool | StandbyThreadPool, reader: DatabaseReader | None, *, prepare: bool
    ) -> None:
        self._threads = threads
        self._reader = reader
        self._prepare = prepare
        self._documents = BatchLoader("documents", self._load_documents)

    def document(self, bucket_id: int, kind: DocumentKind, name: str) -> asyncio.Future[str | None]:
        return asyncio.shield(self._documents.start(f"{bucket_id}/{kind}/{name}"))

    async def buckets(self, tenant_id: int, prefix: str, after: str, limit: int) -> list[ListedBucket]:
        parameters = {"tenant_id": tenant_id, "prefix": prefix, "after": after, "limit": limit}
        if self._reader is None:
            rows = await self._threads.submit(_rows, _BUCKETS, parameters)
        else:
            rows = await self._reader.read(_BUCKETS.encode(), parameters)
        return list(map(ListedBucket._make, rows))

    async def _load_documents(self, keys: Sequence[str]) -> dict[str, str]:
        if self._reader is not None:
            return dict(await _DOCUMENT.read(self._reader, keys))
        rows = await self._threads.submit(partial(_DOCUMENT.rows, prepare=self._prepare), keys)
        return {key: row.text for key, row in rows.items()}


def _rows(query: str, parameters: dict[str, Any]) -> list[tuple[Any, ...]]:
    with connection.cursor() as cursor:
        cursor.execute(query, parameters)
        return list(cursor.fetchall())
