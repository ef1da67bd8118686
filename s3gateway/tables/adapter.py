"""Processes a request to the Iceberg catalog from authentication to response."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Final

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.principals import Principal
from dataplane.errors import DomainError
from dataplane.runtime.extras import install_advice
from dataplane.tables.catalog import TableCatalog
from dataplane.tables.documents import MAX_REQUEST_BYTES, parse_request
from dataplane.tables.errors import CatalogError, ErrorKind, StaleTableError, bad_request
from dataplane.tables.files import MetadataFiles
from dataplane.tables.rows import CatalogRows
from dataplane.tables.warehouse import Warehouse
from dataplane.telemetry.failed_requests import Failure
from s3gateway.admission.body_buffer import read_full_body
from s3gateway.admission.inflight import InflightLimits, InflightRequests
from s3gateway.auth.authenticate import Authenticator
from s3gateway.authorization.bucket_lookup import look_up_bucket
from s3gateway.authorization.condition_values import request_values
from s3gateway.delegation.calls import DelegatedCalls
from s3gateway.delegation.delegates import GatewayDelegate
from s3gateway.http.errors import S3Error
from s3gateway.http.headers import check_header_size
from s3gateway.http.response import Response
from s3gateway.operations.call import Call
from s3gateway.routing.addressing import check_bucket_name
from s3gateway.routing.spec import Operation, ResourceScope
from s3gateway.services import GatewayServices
from s3gateway.tables.access import GatewayCatalogAccess
from s3gateway.tables.authentication import CatalogAuthenticator
from s3gateway.tables.call import CatalogCall
from s3gateway.tables.responses import error_response
from s3gateway.tables.routes import CATALOG_PREFIX, match_route

MAX_ATTEMPTS: Final = 20
"""The number of times that an operation runs while its requirements hold but other commits overtake it."""
_REQUEST_MEMORY_FACTOR: Final = 8
_METADATA_COPIES: Final = 3
"""A commit holds the old metadata, the new metadata and the response."""
_OAUTH_PATH: Final = CATALOG_PREFIX + b"v1/oauth/tokens"
_GET_TOKEN: Final = Operation("IcebergGetToken", "POST", ResourceScope.SERVICE, "")


class CatalogAdapter:
    """The handler of catalog requests. Each worker has one instance."""

    def __init__(self, services: GatewayServices, signatures: Authenticator) -> None:
        self._catalog = catalog = services.tables
        self._authenticator = (
            None if catalog is None else CatalogAuthenticator(services.directory, signatures, catalog.jwt_secret)
        )
        self._flights = InflightRequests(InflightLimits())

    async def handle(self, call: Call, now_seconds: float) -> Response:
        try:
            return await self._perform(call, now_seconds)
        except (CatalogError, DomainError, S3Error) as error:
            response = error_response(error)
            call.context.failure = Failure.of(error, response.status)
            return Response(response.status) if call.request.method == "HEAD" else response

    async def _perform(self, call: Call, now_seconds: float) -> Response:
        context, request = call.context, call.request
        if self._catalog is None or self._authenticator is None:
            message = f"This node has no Iceberg catalog: {install_advice('iceberg')}, and restart the node."
            raise CatalogError(ErrorKind.UNSUPPORTED, message)
        check_header_size(request.headers, call.settings.max_header_bytes)
        if (request.method, request.raw_path) == ("POST", _OAUTH_PATH):
            context.operation = _GET_TOKEN
            return await self._authenticator.issue_token(
                context, await _read_body(call, call.settings.small_body_bytes)
            )
        route, path = match_route(request)
        context.operation, context.logged_as = route.operation, f"REST.{request.method}.ICEBERG"
        identify = partial(self._authenticator.authenticate, request, None, now_seconds)
        body = await _read_body(call, MAX_REQUEST_BYTES, identify)
        principal = context.principal = await self._authenticator.authenticate(request, body, now_seconds)
        call.flight.assign_caller(principal)
        await call.flight.hold_verified(_REQUEST_MEMORY_FACTOR * len(body))
        context.bucket = await _find_bucket(call, path.get("prefix") or request.query.get("warehouse"))
        context.bucket_name = context.bucket.name
        is_small = len(body) <= call.settings.small_body_bytes
        document = parse_request(body) if is_small else await asyncio.to_thread(parse_request, body)
        warehouse = self._warehouse(self._catalog, call, principal, now_seconds)
        catalog_call = CatalogCall(request, path, document, principal, call.mandate, warehouse, now_seconds)
        for _ in range(MAX_ATTEMPTS):
            with suppress(StaleTableError):
                return await route.handler(catalog_call)
        # This is not reported as a conflict, because the last winner may have been a duplicate of this request.
        raise CatalogError(ErrorKind.UNAVAILABLE, f"Other commits changed the table {MAX_ATTEMPTS} times. Try again.")

    def _warehouse(self, catalog: TableCatalog, call: Call, principal: Principal, now_seconds: float) -> Warehouse:
        bucket = call.bucket
        reserved: dict[str, int] = {}

        async def reserve_memory(key: str, size: int) -> None:
            folder = key.rpartition("/")[0]  # Another attempt reuses the reservation for the same table.
            if (more := size - reserved.get(folder, 0)) > call.settings.small_body_bytes:
                await call.hold(more * _METADATA_COPIES)
                reserved[folder] = size

        calls = DelegatedCalls(call.services, self._flights, call.mandate, principal)
        values = replace(request_values(call.request, principal, call.settings, now_seconds), bucket=bucket)
        files = MetadataFiles(bucket, GatewayDelegate(calls), reserve_memory)
        access = GatewayCatalogAccess(principal, bucket, values, calls, call.context)
        return Warehouse(catalog, CatalogRows(catalog.pool, bucket.id), files, access)


async def _read_body(call: Call, max_bytes: int, identify: Callable[[], Awaitable[Principal]] | None = None) -> bytes:
    free_bytes = call.settings.small_body_bytes
    try:
        return await read_full_body(
            call.request, call.stream, call.flight, identify, max_bytes=max_bytes, free_bytes=free_bytes
        )
    except S3Error as error:
        if error.code != "MaxMessageLengthExceeded":
            raise
        raise bad_request(f"The request body exceeds {max_bytes} bytes. Send smaller changes.") from None


async def _find_bucket(call: Call, warehouse: str) -> BucketRecord:
    name = warehouse.removeprefix("s3://").removesuffix("/")
    if not name:
        raise bad_request("The request names no warehouse. Set the client's `warehouse` to the name of a bucket.")
    try:
        check_bucket_name(name)
        bucket = await look_up_bucket(call.directory, name)
    except S3Error:
        message = f"The warehouse {name!r:.100} is not a bucket. Create the bucket first."
        raise CatalogError(ErrorKind.NO_WAREHOUSE, message) from None
    if bucket.region != call.settings.region:
        raise bad_request(f"The bucket {name!r} is in the region {bucket.region!r}. Connect to a node of that region.")
    return bucket
