"""Maps the methods and paths of the Iceberg REST protocol to their handlers."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable
from typing import Final, NamedTuple

from dataplane.tables.errors import CatalogError, ErrorKind
from s3gateway.http.percent import decode_query_component
from s3gateway.http.request import S3Request, header_text
from s3gateway.http.response import Response
from s3gateway.routing.spec import Operation, ResourceScope
from s3gateway.tables import operations
from s3gateway.tables.call import CatalogCall
from s3gateway.tables.responses import json_response

CATALOG_PREFIX: Final = b"/_iceberg/"
"""The beginning of all catalog paths. No bucket can have this name."""

Handler = Callable[[CatalogCall], Awaitable[Response]]


class Route(NamedTuple):
    operation: Operation
    """The record for metrics, traces and logs."""
    template: str
    pattern: re.Pattern[bytes]
    handler: Handler


def _route(name: str, method: str, template: str, handler: Handler) -> Route:
    pattern = re.compile(CATALOG_PREFIX + re.sub(r"\{(\w+)\}", r"(?P<\1>[^/]+)", template).encode())
    return Route(Operation(f"Iceberg{name}", method, ResourceScope.BUCKET, ""), template, pattern, handler)


async def _get_config(call: CatalogCall) -> Response:
    endpoints = [f"{route.operation.method} /{route.template}" for route in ROUTES if "{prefix}" in route.template]
    return json_response({"defaults": {}, "overrides": {"prefix": call.warehouse.name}, "endpoints": endpoints})


_NAMESPACES: Final = "v1/{prefix}/namespaces"
_NAMESPACE: Final = _NAMESPACES + "/{namespace}"
_TABLE: Final = _NAMESPACE + "/tables/{table}"

ROUTES: Final[tuple[Route, ...]] = (
    _route("LoadTable", "GET", _TABLE, operations.load_table),
    _route("CommitTable", "POST", _TABLE, operations.commit_table),
    _route("TableExists", "HEAD", _TABLE, operations.table_exists),
    _route("DropTable", "DELETE", _TABLE, operations.drop_table),
    _route("LoadCredentials", "GET", _TABLE + "/credentials", operations.load_credentials),
    _route("ListTables", "GET", _NAMESPACE + "/tables", operations.list_tables),
    _route("CreateTable", "POST", _NAMESPACE + "/tables", operations.create_table),
    _route("RegisterTable", "POST", _NAMESPACE + "/register", operations.register_table),
    _route("RenameTable", "POST", "v1/{prefix}/tables/rename", operations.rename_table),
    _route("CommitTransaction", "POST", "v1/{prefix}/transactions/commit", operations.commit_transaction),
    _route("ListNamespaces", "GET", _NAMESPACES, operations.list_namespaces),
    _route("CreateNamespace", "POST", _NAMESPACES, operations.create_namespace),
    _route("LoadNamespace", "GET", _NAMESPACE, operations.load_namespace),
    _route("NamespaceExists", "HEAD", _NAMESPACE, operations.namespace_exists),
    _route("DropNamespace", "DELETE", _NAMESPACE, operations.drop_namespace),
    _route("UpdateNamespace", "POST", _NAMESPACE + "/properties", operations.update_namespace),
    _route("GetConfig", "GET", "v1/config", _get_config),
)


def match_route(request: S3Request) -> tuple[Route, dict[str, str]]:
    """Return the route and its parameters. They are decoded like a query, because Java sends a space as a plus."""
    for route in ROUTES:
        if route.operation.method == request.method and (match := route.pattern.fullmatch(request.raw_path)):
            return route, {name: decode_query_component(value) for name, value in match.groupdict().items()}
    raise CatalogError(
        ErrorKind.UNSUPPORTED,
        f"The catalog does not support {request.method} {header_text(request.raw_path):.200}. Its URI ends with "
        "/_iceberg, and GET /_iceberg/v1/config?warehouse=BUCKET lists its endpoints.",
    )
