"""Handles the catalog's operations on namespaces and tables."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from functools import partial
from typing import Final
from urllib.parse import unquote

from dataplane.access import table_rights
from dataplane.access.table_rights import TableRight
from dataplane.errors import AccessDenied
from dataplane.tables.documents import (
    field,
    identifier_field,
    list_field,
    parse_change,
    parse_transaction,
    properties_field,
)
from dataplane.tables.errors import CatalogError, ErrorKind, bad_request
from dataplane.tables.names import TableName, check_name, location_of, parse_namespace
from dataplane.tables.warehouse import LoadedTable, no_table
from s3gateway.http.response import Response
from s3gateway.tables.call import CatalogCall, namespace_in_url
from s3gateway.tables.credentials import storage_fields, vend
from s3gateway.tables.responses import json_response

MAX_PAGE_SIZE: Final = 20_000


async def list_namespaces(call: CatalogCall) -> Response:
    text = unquote(call.request.query.get("parent"))  # pyiceberg encodes it twice.
    parent = namespace_in_url(text) if text else ""
    await call.warehouse.access.require(table_rights.LIST_NAMESPACES, parent)
    names, token = await _page(call, partial(call.warehouse.rows.list_namespaces, parent))
    return json_response({"namespaces": [name.split(".") for name in names], **token})


async def create_namespace(call: CatalogCall) -> Response:
    levels, properties = list_field(call.body, "namespace", str), properties_field(call.body, "properties")
    namespace = parse_namespace(levels)
    await call.warehouse.access.require(table_rights.PUT_NAMESPACE, namespace)
    await call.warehouse.rows.create_namespace(namespace, properties)
    return json_response({"namespace": levels, "properties": properties})


async def load_namespace(call: CatalogCall) -> Response:
    await call.warehouse.access.require(table_rights.GET_NAMESPACE, call.namespace)
    properties = await call.warehouse.rows.properties(call.namespace)
    return json_response({"namespace": call.namespace.split("."), "properties": properties})


async def namespace_exists(call: CatalogCall) -> Response:
    await load_namespace(call)
    return Response(204)


async def update_namespace(call: CatalogCall) -> Response:
    await call.warehouse.access.require(table_rights.PUT_NAMESPACE, call.namespace)
    updates, removals = properties_field(call.body, "updates"), set(list_field(call.body, "removals", str, []))
    if both := removals & updates.keys():
        raise CatalogError(ErrorKind.UNPROCESSABLE, f"The property {min(both)!r} cannot be both set and removed.")
    old = await call.warehouse.rows.update_properties(call.namespace, updates, removals)
    return json_response(
        {"updated": list(updates), "removed": sorted(removals & old), "missing": sorted(removals - old)}
    )


async def drop_namespace(call: CatalogCall) -> Response:
    await call.warehouse.access.require(table_rights.DROP_NAMESPACE, call.namespace)
    await call.warehouse.rows.drop_namespace(call.namespace)
    return Response(204)


async def list_tables(call: CatalogCall) -> Response:
    await call.warehouse.access.require(table_rights.LIST_TABLES, call.namespace)
    names, token = await _page(call, partial(call.warehouse.rows.list_tables, call.namespace))
    levels = call.namespace.split(".")
    return json_response({"identifiers": [{"namespace": levels, "name": name} for name in names], **token})


async def create_table(call: CatalogCall) -> Response:
    staged = field(call.body, "stage-create", bool, False)
    table = await call.warehouse.create(_new_name(call), call.body, staged=staged)
    return await _table_response(call, table, staged=staged)


async def register_table(call: CatalogCall) -> Response:
    location, overwrite = field(call.body, "metadata-location", str), field(call.body, "overwrite", bool, False)
    return await _table_response(call, await call.warehouse.register(_new_name(call), location, overwrite=overwrite))


async def load_table(call: CatalogCall) -> Response:
    async with _admitting_metadata_tables(call, table_rights.READ):
        table = await call.warehouse.load(call.table)
    return await _table_response(call, table)


async def table_exists(call: CatalogCall) -> Response:
    async with _admitting_metadata_tables(call, table_rights.EXISTS):
        await call.warehouse.find(call.table, table_rights.EXISTS)
    return Response(204)


async def load_credentials(call: CatalogCall) -> Response:
    table = await call.warehouse.find(call.table, table_rights.READ)
    return json_response({"storage-credentials": [await vend(call, table)]})


async def commit_table(call: CatalogCall) -> Response:
    if call.body.get("identifier") is not None and (named := identifier_field(call.body, "identifier")) != call.table:
        raise bad_request(f"The body names the table '{named}', but the URL names '{call.table}'.")
    (table,) = await call.warehouse.commit([parse_change(call.table, call.body)])
    location = location_of(call.warehouse.name, table.record.metadata_key)
    return json_response({"metadata-location": location}, metadata=table.metadata)


async def commit_transaction(call: CatalogCall) -> Response:
    await call.warehouse.commit(parse_transaction(call.body))
    return Response(204)


async def rename_table(call: CatalogCall) -> Response:
    await call.warehouse.rename(identifier_field(call.body, "source"), identifier_field(call.body, "destination"))
    return Response(204)


async def drop_table(call: CatalogCall) -> Response:
    purge = call.request.query.get("purgeRequested", "false").lower()
    if purge not in ("true", "false"):
        raise bad_request(f"purgeRequested must be true or false, not {purge!r}.")
    await call.warehouse.drop(call.table, call.mandate if purge == "true" else None)
    return Response(204)


@asynccontextmanager
async def _admitting_metadata_tables(call: CatalogCall, right: TableRight) -> AsyncIterator[None]:
    """Report `TABLE.NAME` as absent, not as forbidden, to a caller who has the right on TABLE.

    Java engines build tables such as `TABLE.snapshots` themselves, but only after that answer. The caller gets it even
    if a namespace of that name has such a table, and so learns nothing about the namespace.
    """
    try:
        yield
    except AccessDenied:
        if (base := call.base_table) is not None and await call.warehouse.permits(base, right):
            raise no_table(call.table) from None
        raise


def _new_name(call: CatalogCall) -> TableName:
    return TableName(call.namespace, check_name(field(call.body, "name", str), "table"))


async def _table_response(call: CatalogCall, table: LoadedTable, *, staged: bool = False) -> Response:
    fields = await storage_fields(call, table.record, staged=staged)
    if not staged:
        fields["metadata-location"] = location_of(call.warehouse.name, table.record.metadata_key)
    return json_response(fields, metadata=table.metadata)


async def _page(
    call: CatalogCall, read: Callable[[str, int], Awaitable[list[str]]]
) -> tuple[list[str], dict[str, str]]:
    """Return a page of names, and the response field with the next page's token if there is one."""
    query = call.request.query
    size, token = query.get("pageSize", str(MAX_PAGE_SIZE)), query.get("pageToken")
    if not re.fullmatch(r"[1-9][0-9]{0,9}", size):
        raise bad_request(f"pageSize must be a positive number, not {size!r}.")
    try:
        after = bytes.fromhex(token).decode()
    except ValueError:
        raise bad_request(f"The pageToken {token!r:.100} is not from this catalog. Start without one.") from None
    limit = min(int(size), MAX_PAGE_SIZE)
    names = await read(after and check_name(after, "listed"), limit + 1)
    if len(names) <= limit:
        return names, {}
    if "pageToken" not in query and "pageSize" not in query:  # The client would take one page for the whole list.
        raise bad_request(f"The list has more than {limit} names. Request pages with the setting rest-page-size.")
    return names[:limit], {"next-page-token": names[limit - 1].encode().hex()}
