"""Stores the namespaces and table pointers of a bucket in the regional database.

Changes to names and locations hold a lock on the bucket's state row, which does not block object writes. Commits to
existing tables lock only their own rows.
"""

from __future__ import annotations

import json
import logging
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final, NamedTuple, TypeVar

from dataplane.errors import MetadataUnavailable
from dataplane.metadata.database.arrays import TextArray
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.tables import BUCKET_STATE, ICEBERG_NAMESPACE, ICEBERG_TABLE, TASK, statement
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.metadata.tasks.task_enqueue import NewTask, enqueue
from dataplane.tables.errors import CatalogError, ErrorKind, StaleTableError, bad_request
from dataplane.tables.names import TableName, folders_of, parent_of

logger = logging.getLogger("dataplane.tables.rows")
Result = TypeVar("Result")

MAX_NAMESPACES: Final = 10_000
MAX_PROPERTIES_BYTES: Final = 16 << 10

_BUCKET = "bucket_id = %(bucket)s::bigint"
_NAMESPACE = f"{_BUCKET} AND parent = %(parent)s::text AND name = %(namespace)s::text"
_TABLE = f"{_BUCKET} AND namespace = %(namespace)s::text AND name = %(name)s::text"
_UNCHANGED = f"{_TABLE} AND metadata_key = %(expected)s::text"
_PAGE = "name > %(after)s::text ORDER BY name LIMIT %(limit)s::bigint"

LOCK_CATALOG = statement(f"SELECT deleted FROM {BUCKET_STATE} WHERE {_BUCKET} FOR NO KEY UPDATE")
GET_NAMESPACE = statement(f"SELECT properties::text FROM {ICEBERG_NAMESPACE} WHERE {_NAMESPACE}")
COUNT_NAMESPACES = statement(f"SELECT count(*) FROM {ICEBERG_NAMESPACE} WHERE {_BUCKET}")
LIST_NAMESPACES = statement(
    f"SELECT name FROM {ICEBERG_NAMESPACE} WHERE {_BUCKET} AND parent = %(namespace)s::text AND {_PAGE}"
)
PUT_NAMESPACE = statement(
    f"""
    INSERT INTO {ICEBERG_NAMESPACE} (bucket_id, parent, name, properties)
    VALUES (%(bucket)s::bigint, %(parent)s::text, %(namespace)s::text, %(properties)s::text::jsonb)
    ON CONFLICT (bucket_id, parent, name) DO UPDATE SET properties = excluded.properties
    """
)
DELETE_NAMESPACE = statement(f"DELETE FROM {ICEBERG_NAMESPACE} WHERE {_NAMESPACE}")
GET_TABLE = statement(f"SELECT uuid, prefix, metadata_key, metadata_sha256 FROM {ICEBERG_TABLE} WHERE {_TABLE}")
LIST_TABLES = statement(
    f"SELECT name FROM {ICEBERG_TABLE} WHERE {_BUCKET} AND namespace = %(namespace)s::text AND {_PAGE}"
)
INSERT_TABLE = statement(
    f"""
    INSERT INTO {ICEBERG_TABLE} (bucket_id, namespace, name, uuid, prefix, metadata_key, metadata_sha256)
    VALUES (%(bucket)s::bigint, %(namespace)s::text, %(name)s::text, %(uuid)s::text, %(prefix)s::text,
        %(metadata_key)s::text, %(metadata_sha256)s::text)
    """
)
SWAP_TABLE = statement(
    f"""
    UPDATE {ICEBERG_TABLE} SET metadata_key = %(metadata_key)s::text, metadata_sha256 = %(metadata_sha256)s::text
    WHERE {_UNCHANGED}
    """
)
RENAME_TABLE = statement(
    f"""
    UPDATE {ICEBERG_TABLE} SET namespace = %(new_namespace)s::text, name = %(new_name)s::text
    WHERE {_TABLE} AND prefix = %(prefix)s::text
    """
)
DELETE_TABLE = statement(f"DELETE FROM {ICEBERG_TABLE} WHERE {_TABLE} AND prefix = %(prefix)s::text")
DELETE_UNCHANGED_TABLE = statement(f"DELETE FROM {ICEBERG_TABLE} WHERE {_UNCHANGED}")
FIND_OVERLAP = statement(
    f"""
    SELECT
        EXISTS (SELECT FROM {ICEBERG_TABLE} WHERE {_BUCKET} AND prefix = ANY (%(ancestors)s::text[]))
        OR EXISTS (
            SELECT FROM {ICEBERG_TABLE} WHERE {_BUCKET} AND prefix > %(prefix)s::text AND prefix < %(end)s::text
        ),
        EXISTS (
            SELECT FROM {TASK} WHERE kind = '{TaskKind.PURGE_TABLE}' AND NOT dead AND key IS NOT NULL
                AND (starts_with(key, %(task_key)s::text) OR starts_with(%(task_key)s::text, key))
        )
    """
)


@dataclass(frozen=True, slots=True)
class TableRecord:
    name: TableName
    uuid: str
    prefix: str
    metadata_key: str
    metadata_sha256: str


class TableSwap(NamedTuple):
    old: TableRecord | None
    """The state that the table must still have, or None if it must not exist."""
    new: TableRecord


class CatalogRows:
    """The catalog of one bucket. All reads go to the primary, so they see every acknowledged commit."""

    def __init__(self, pool: MetadataPool, bucket_id: int) -> None:
        self._pool = pool
        self._bucket_id = bucket_id

    async def properties(self, namespace: str) -> dict[str, str]:
        return _properties(namespace, await self._pool.read(GET_NAMESPACE, self._in(namespace)))

    async def list_namespaces(self, parent: str, after: str, limit: int) -> list[str]:
        return await self._list(LIST_NAMESPACES, parent, after, limit)

    async def list_tables(self, namespace: str, after: str, limit: int) -> list[str]:
        return await self._list(LIST_TABLES, namespace, after, limit)

    async def create_namespace(self, namespace: str, properties: Mapping[str, str]) -> None:
        values, parent = self._in(namespace, properties=_encode(properties)), parent_of(namespace)

        async def create(connection: Connection) -> None:
            if await _select(connection, GET_NAMESPACE, values):
                raise CatalogError(ErrorKind.ALREADY_EXISTS, f"The namespace {namespace!r} already exists.")
            if parent and not await _select(connection, GET_NAMESPACE, self._in(parent)):
                raise bad_request(f"The parent namespace {parent!r} does not exist. Create it first.")
            if (await _select(connection, COUNT_NAMESPACES, values))[0][0] >= MAX_NAMESPACES:
                raise bad_request(f"A warehouse can have {MAX_NAMESPACES} namespaces. Drop one, or use another bucket.")
            await connection.execute(PUT_NAMESPACE, values)

        await self._change(create)

    async def update_properties(
        self, namespace: str, updates: Mapping[str, str], removals: Collection[str]
    ) -> set[str]:
        """Change the properties of a namespace, and return the names that it had before."""

        async def update(connection: Connection) -> set[str]:
            old = await self._require_namespace(connection, namespace)
            new = {name: value for name, value in {**old, **updates}.items() if name not in removals}
            await connection.execute(PUT_NAMESPACE, self._in(namespace, properties=_encode(new)))
            return set(old)

        return await self._change(update)

    async def drop_namespace(self, namespace: str) -> None:
        values = self._in(namespace, after="", limit=1)

        async def drop(connection: Connection) -> None:
            await self._require_namespace(connection, namespace)
            if await _select(connection, LIST_TABLES, values) or await _select(connection, LIST_NAMESPACES, values):
                message = f"The namespace {namespace!r} is not empty. Drop its tables and namespaces first."
                raise CatalogError(ErrorKind.NOT_EMPTY, message)
            await connection.execute(DELETE_NAMESPACE, values)

        await self._change(drop)

    async def table(self, name: TableName) -> TableRecord | None:
        rows = await self._pool.read(GET_TABLE, self._in(name.namespace, name=name.name))
        return TableRecord(name, *rows[0]) if rows else None

    async def overlaps_table(self, prefix: str) -> bool:
        return bool((await self._pool.read(FIND_OVERLAP, self._around(prefix)))[0][0])

    async def check_new_table(self, name: TableName, prefix: str) -> None:
        """Raise the error that inserting the table would raise now, so that no file is written in vain."""
        await self._pool.transaction(
            lambda connection: self._require_free(connection, name, prefix), what="the catalog"
        )

    async def swap(self, swaps: Sequence[TableSwap]) -> None:
        """Apply all swaps or none. Raises `StaleTableError` if a table is not in its expected state."""

        async def apply(connection: Connection) -> None:
            for old, new in sorted(swaps, key=lambda swap: swap.new.name):  # A fixed order prevents deadlocks.
                if old is None:
                    await self._require_free(connection, new.name, new.prefix)
                    await connection.execute(INSERT_TABLE, self._of(new))
                else:
                    await _change_row(connection, SWAP_TABLE, self._of(new, expected=old.metadata_key))

        await self._change(apply, locks_catalog=any(swap.old is None for swap in swaps))

    async def rename(self, table: TableRecord, name: TableName) -> None:
        async def rename(connection: Connection) -> None:
            await self._require_namespace(connection, name.namespace)
            if await self._exists(connection, name):
                raise table_exists(name)
            await _change_row(
                connection, RENAME_TABLE, self._of(table, new_namespace=name.namespace, new_name=name.name)
            )

        await self._change(rename)

    async def drop(self, table: TableRecord, purge_mandate: Mapping[str, Any] | None) -> None:
        """Remove a table. With a stored mandate, also queue the deletion of its files.

        The metadata decides whether a purge is allowed, so it must not have changed since it was read.
        """

        async def drop(connection: Connection) -> None:
            query = DELETE_TABLE if purge_mandate is None else DELETE_UNCHANGED_TABLE
            await _change_row(connection, query, self._of(table, expected=table.metadata_key))
            if purge_mandate is not None:
                payload = {"bucket": self._bucket_id, "prefix": table.prefix, "mandate": purge_mandate}
                await enqueue(connection, [NewTask(TaskKind.PURGE_TABLE, payload, self._task_key(table.prefix))])

        await self._change(drop)

    async def _change(self, work: Callable[[Connection], Awaitable[Result]], *, locks_catalog: bool = True) -> Result:
        async def locked(connection: Connection) -> Result:
            if await _select(connection, LOCK_CATALOG, {"bucket": self._bucket_id}) != [(False,)]:
                raise CatalogError(ErrorKind.NO_WAREHOUSE, "The bucket of this warehouse was deleted.")
            return await work(connection)

        try:
            return await self._pool.transaction(locked if locks_catalog else work, what="the catalog")
        except MetadataUnavailable as error:
            logger.warning("The outcome of a catalog change is unknown: %s", error)
            message = "The database did not confirm the change. Check whether it was applied before you repeat it."
            raise CatalogError(ErrorKind.COMMIT_UNKNOWN, message) from error

    async def _list(self, query: bytes, namespace: str, after: str, limit: int) -> list[str]:
        rows = await self._pool.read(query, self._in(namespace, after=after, limit=limit))
        if namespace and not rows:
            await self.properties(namespace)  # This raises an error if the namespace does not exist.
        return [name for (name,) in rows]

    async def _require_namespace(self, connection: Connection, namespace: str) -> dict[str, str]:
        return _properties(namespace, await _select(connection, GET_NAMESPACE, self._in(namespace)))

    async def _exists(self, connection: Connection, name: TableName) -> bool:
        return bool(await _select(connection, GET_TABLE, self._in(name.namespace, name=name.name)))

    async def _require_free(self, connection: Connection, name: TableName, prefix: str) -> None:
        await self._require_namespace(connection, name.namespace)
        [(has_table, has_purge)] = await _select(connection, FIND_OVERLAP, self._around(prefix))
        if await self._exists(connection, name):
            raise StaleTableError
        if has_table or has_purge:
            other = "another table" if has_table else "a dropped table whose files are being deleted"
            raise bad_request(f"The folder {prefix!r} overlaps {other}. Choose another location, or leave it out.")

    def _in(self, namespace: str, **more: Any) -> dict[str, Any]:
        return {"bucket": self._bucket_id, "namespace": namespace, "parent": parent_of(namespace), **more}

    def _of(self, table: TableRecord, **more: Any) -> dict[str, Any]:
        pointer = {"metadata_key": table.metadata_key, "metadata_sha256": table.metadata_sha256}
        return self._in(
            table.name.namespace, name=table.name.name, uuid=table.uuid, prefix=table.prefix, **pointer, **more
        )

    def _around(self, prefix: str) -> dict[str, Any]:
        return {
            "bucket": self._bucket_id,
            "prefix": prefix,
            "end": prefix[:-1] + "0",  # "0" follows "/" in byte order.
            "ancestors": TextArray(folders_of(prefix)),
            "task_key": self._task_key(prefix),
        }

    def _task_key(self, prefix: str) -> str:
        return f"{self._bucket_id}/{prefix}"


def table_exists(name: TableName) -> CatalogError:
    return CatalogError(ErrorKind.ALREADY_EXISTS, f"The table '{name}' already exists. Choose another name.")


async def _select(connection: Connection, query: bytes, values: dict[str, Any]) -> list[tuple[Any, ...]]:
    return await (await connection.execute(query, values)).fetchall()


async def _change_row(connection: Connection, query: bytes, values: dict[str, Any]) -> None:
    if not (await connection.execute(query, values)).rowcount:
        raise StaleTableError


def _properties(namespace: str, rows: Sequence[tuple[Any, ...]]) -> dict[str, str]:
    if not rows:
        raise CatalogError(ErrorKind.NO_NAMESPACE, f"The namespace {namespace!r} does not exist.")
    return dict(json.loads(rows[0][0]))


def _encode(properties: Mapping[str, str]) -> str:
    text = json.dumps(properties)
    if len(text) > MAX_PROPERTIES_BYTES:
        raise bad_request(f"The properties have {len(text)} bytes. A namespace can have {MAX_PROPERTIES_BYTES}.")
    return text
