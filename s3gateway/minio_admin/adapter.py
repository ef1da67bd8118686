"""Handles requests to MinIO's admin API from authentication to response, separately from the S3 pipeline."""

from __future__ import annotations

import hashlib
import json
import logging
import re
import time
from collections.abc import AsyncGenerator
from contextlib import aclosing, suppress
from dataclasses import replace
from functools import partial
from typing import Final

from dataplane.contracts.minio_admin import (
    MinioAdminError,
    MinioAdminRequest,
    MinioMonitoring,
    unsupported_route,
)
from dataplane.contracts.principals import Credential, Principal
from dataplane.errors import DomainError, Unavailable
from dataplane.ports import Accounts, Directory
from dataplane.telemetry.failed_requests import Failure
from s3gateway.admission.body_buffer import read_full_body
from s3gateway.admission.inflight import InflightRequest
from s3gateway.auth.authenticate import Authenticator, find_credential
from s3gateway.authorization.condition_values import request_values
from s3gateway.authorization.context import RequestContext
from s3gateway.http.errors import S3Error
from s3gateway.http.headers import check_header_size
from s3gateway.http.request import S3Request
from s3gateway.http.response import Response
from s3gateway.http.stream import RequestStream
from s3gateway.minio_admin.error_codes import to_admin_error
from s3gateway.minio_admin.metrics_token import token_credential
from s3gateway.routing.spec import Operation, ResourceScope
from s3gateway.settings import KIB, GatewaySettings

logger = logging.getLogger("s3gateway.minio_admin.adapter")

MINIO_PREFIX: Final = b"/minio/"
MAX_BODY_BYTES: Final = 512 * KIB
"""The maximum size of a request body. It allows for a group that has all users of a tenant."""
_PATH: Final = re.compile(r"/minio/admin/(v[0-9]{1,3})/([\w/.%~-]{1,1000})", re.ASCII)
_OTHER_API: Final = re.compile(r"/minio/(kms/v1|v2/metrics|metrics/v3|prometheus/metrics)(/[\w/.-]*)?", re.ASCII)
_METRICS_ROUTES: Final = ("v2/metrics", "metrics/v3", "prometheus/metrics")
_JSON: Final = (b"content-type", b"application/json")
_OPERATION: Final = Operation("MinioAdmin", "POST", ResourceScope.SERVICE, "")
"""The placeholder operation that represents these requests in metrics and the access log."""


class MinioAdminAdapter:
    """Serves the admin requests of one worker."""

    def __init__(
        self,
        accounts: Accounts,
        directory: Directory,
        authenticator: Authenticator,
        settings: GatewaySettings,
        monitoring: MinioMonitoring | None,
    ) -> None:
        self._monitoring = monitoring
        self._accounts = accounts
        self._directory = directory
        self._authenticator = authenticator
        self._settings = settings

    async def serves(self, request: S3Request) -> bool:
        """Return whether this is an admin request. An existing bucket named `minio` keeps all other paths."""
        _, route = _split_path(request)
        return bool(route) and (
            self._accounts.has_admin_route(request.method, route)
            or (self._monitoring is not None and self._monitoring.has_route(request.method, route))
            or (route in _METRICS_ROUTES and request.headers.get(b"authorization", b"").startswith(b"Bearer "))
            or await self._directory.bucket("minio") is None
        )

    async def handle(
        self, context: RequestContext, stream: RequestStream, now_seconds: float, flight: InflightRequest
    ) -> Response:
        """Return the result or error response for a request. Only `ClientDisconnected` and unexpected errors escape."""
        context.operation = _OPERATION
        try:
            return await self._perform(context, stream, now_seconds, flight)
        except (DomainError, S3Error, MinioAdminError) as error:
            if isinstance(error, Unavailable):
                logger.warning("An admin request failed: %s", error)
            failure = to_admin_error(error)
            context.failure = Failure.of(error, failure.status, failure.code)
            document = {
                "Code": failure.code,
                "Message": str(failure),
                "Resource": context.request.raw_path.decode(),
                "RequestId": context.request_id,
            }
            return Response(failure.status, [_JSON], json.dumps(document, separators=(",", ":")).encode())

    async def _perform(
        self, context: RequestContext, stream: RequestStream, now_seconds: float, flight: InflightRequest
    ) -> Response:
        request, settings = context.request, self._settings
        check_header_size(request.headers, settings.max_header_bytes)
        identify = partial(self._claimed_caller, request, now_seconds)
        body = await read_full_body(
            request, stream, flight, identify, max_bytes=MAX_BODY_BYTES, free_bytes=settings.small_body_bytes
        )
        version, route = _split_path(request)
        if not version and route in _METRICS_ROUTES and request.method == "GET" and self._monitoring is not None:
            return await self._metrics(self._monitoring, context, now_seconds, flight)
        if not version:
            raise unsupported_route(request.method, route)
        if version != "v3":  # Newer clients repeat the request with v3 after this status.
            raise MinioAdminError(426, "XMinioAdminVersionMismatch", f"Use version v3 of the admin API, not {version}.")
        payload_hash = hashlib.sha256(body).hexdigest().encode()
        credential = await self._authenticator.call_credential(request, now_seconds, "s3", payload_hash)
        if credential is None:
            raise S3Error("AccessDenied")
        call = self._admit(context, credential, body, now_seconds, flight)
        await flight.hold_verified(len(body))
        if self._monitoring is not None and self._monitoring.has_route(request.method, route):
            result = await self._monitoring.respond(call)
            if not isinstance(result, bytes):
                result = self._while_authorized(self._monitoring, request, call, result)
                await anext(result)
                flight.set_aside()
            return Response(200, [_JSON, (b"x-accel-buffering", b"no")], result)
        status, body = await self._accounts.administer(call)
        return Response(status, [_JSON] if body else [], body)

    async def _claimed_caller(self, request: S3Request, now_seconds: float) -> Principal:
        principal = await self._authenticator.claimed_caller(request, now_seconds, "s3")
        if principal is None:
            raise S3Error("AccessDenied")
        return principal

    def _admit(
        self, context: RequestContext, credential: Credential, body: bytes, now_seconds: float, flight: InflightRequest
    ) -> MinioAdminRequest:
        request = context.request
        principal = context.principal = credential.principal
        flight.assign_caller(principal)
        return MinioAdminRequest(
            method=request.method,
            route=_split_path(request)[1],
            query=request.query.pairs,
            body=body,
            credential=credential,
            values=request_values(request, principal, self._settings, now_seconds),
            now_seconds=now_seconds,
            request_id=context.request_id,
            host=request.headers.get(b"host", b"").decode("latin-1"),
            is_anvil_client=request.headers.get(b"x-anvil-sealed-kind") == b"2",
        )

    async def _metrics(
        self, monitoring: MinioMonitoring, context: RequestContext, now_seconds: float, flight: InflightRequest
    ) -> Response:
        request, call = context.request, None
        if not monitoring.has_public_metrics:
            credential = await token_credential(self._directory, request.headers.get(b"authorization", b""))
            call = self._admit(context, credential, b"", now_seconds, flight)
        page = await monitoring.metrics(request.raw_path.removeprefix(MINIO_PREFIX).decode().rstrip("/"), call)
        return Response(200, [(b"content-type", b"text/plain; version=0.0.4; charset=utf-8")], page)

    async def _while_authorized(
        self,
        monitoring: MinioMonitoring,
        request: S3Request,
        call: MinioAdminRequest,
        pieces: AsyncGenerator[bytes],
    ) -> AsyncGenerator[bytes]:
        """Pass a stream on until the caller's key or permission is withdrawn."""
        access_key = call.credential.principal.access_key
        async with aclosing(pieces):
            yield await anext(pieces)
            with suppress(DomainError, S3Error):  # The client gets the error if it reconnects.
                async for piece in pieces:
                    credential = await find_credential(self._directory, access_key, request.security_token, time.time())
                    if credential.secret_key != call.credential.secret_key:
                        return
                    values = request_values(request, credential.principal, self._settings, time.time())
                    monitoring.authorize(replace(call, credential=credential, values=values))
                    yield piece


def _split_path(request: S3Request) -> tuple[str, str]:
    """Return the API version and the route. MinIO's other APIs have only a route, and any other path has neither."""
    path = request.raw_path.decode("latin-1")
    if match := _OTHER_API.fullmatch(path):
        return "", match[1]
    match = _PATH.fullmatch(path)
    return ("", "") if match is None else (match[1], match[2])
