"""The ASGI applications of the API port and the console port.

The API port routes a request to the health endpoints, AuthZEN, those for other regions or S3, in that order. S3
receives every request that is not for one of the node's own endpoints.
"""

from __future__ import annotations

import asyncio
import re
import secrets
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any, cast

from starlette.responses import RedirectResponse, Response
from starlette.types import ASGIApp, Receive, Scope, Send

from anvil_http.http2.grpc_wire import UNIMPLEMENTED, is_call, status_trailers
from anvil_site.observability import logs
from anvil_site.web.health import HEALTH_PATHS, MINIO_HEALTH_PATHS
from anvil_site.web.shared_origin import isolate_from_console
from anvil_site.web.tls_required import api_refusal, require_tls
from dataplane.telemetry import tracing

EVALUATION_PATH = "/access/v1/evaluation"
"""The path of the evaluation endpoint, as specified by AuthZEN."""
_VALID_REQUEST_ID = re.compile(rb"[A-Za-z0-9._:-]{1,64}")
_S3_QUERY_PARAMETERS = (b"X-Amz-", b"AWSAccessKeyId=", b"x-id=", b"Action=")
"""Query parameters that identify a request for a health path as an S3 or STS request."""
_GRPC_ADVICE = "gRPC needs HTTP/2 up to the node, and this call came by HTTP/1.1. In nginx use grpc_pass for it."

_ConsoleParts = tuple[Any, ASGIApp, Callable[[str], str]]
"""The static files, the views, and the function that adds the console's path prefix."""


def api_application(
    health: ASGIApp,
    gateway: ASGIApp,
    evaluations: ASGIApp,
    *,
    bucket_domains: Sequence[str],
    for_regions: Mapping[str, ASGIApp] = {},
    console_url: Callable[[Scope], str] = lambda scope: "",
    tls_required: bool = False,
) -> ASGIApp:
    """Return the ASGI application of the API port.

    A signed `GET /` is ListBuckets. An unsigned one is a liveness check, or a redirect for a browser that can reach the
    console. A bucket's virtual host has no health endpoints, because its paths are object keys. If `tls_required`,
    only the health endpoints answer plain HTTP. `for_regions` has the endpoints that other regions call, by path.
    """
    suffixes = tuple(f".{domain}".encode() for domain in bucket_domains)
    gateway = isolate_from_console(gateway, suffixes)
    if tracing.tracer.is_on:
        gateway = _traced(gateway)
    grpc_refusal: ASGIApp = _grpc_refusal()
    if tls_required:
        gateway, evaluations, grpc_refusal = (
            require_tls(each, api_refusal) for each in (gateway, evaluations, grpc_refusal)
        )

    async def application(scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "lifespan":
            await _acknowledge_lifespan(receive, send)
        elif scope["path"] in HEALTH_PATHS and _is_health_request(scope, suffixes):
            if scope["path"] == "/" and (url := console_url(scope)):
                await _redirect(url)(scope, receive, send)
            else:
                await health(scope, receive, send)
        elif scope["method"] == "POST" and _is_grpc_call(scope):
            await grpc_refusal(scope, receive, send)
        elif scope["path"] == EVALUATION_PATH and scope["method"] == "POST" and not scope["query_string"]:
            await evaluations(scope, receive, send)  # No S3 operation POSTs to a key without a query string.
        elif scope["path"] in for_regions and scope["method"] == "POST" and not scope["query_string"]:
            await for_regions[scope["path"]](scope, receive, send)
        else:
            await gateway(scope, receive, send)

    return application


def _traced(gateway: ASGIApp) -> ASGIApp:
    async def application(scope: Scope, receive: Receive, send: Send) -> None:
        caller = next((value for name, value in scope["headers"] if name == b"traceparent"), b"")
        with tracing.tracer.request(scope["method"], caller.decode("latin-1")):
            await gateway(scope, receive, send)

    return application


def _is_health_request(scope: Scope, bucket_suffixes: tuple[bytes, ...]) -> bool:
    if scope["method"] not in ("GET", "HEAD"):
        return False
    # A signed request for one of MinIO's paths reads an object in a bucket named `minio`.
    is_s3_path = scope["path"] == "/" or scope["path"] in MINIO_HEALTH_PATHS
    for name, value in scope["headers"]:
        if name == b"authorization" and is_s3_path:
            return False
        if name == b"host" and bucket_suffixes and value.lower().partition(b":")[0].endswith(bucket_suffixes):
            return False
    return not is_s3_path or not any(parameter in scope["query_string"] for parameter in _S3_QUERY_PARAMETERS)


def _redirect(url: str) -> Response:
    """Return a temporary, uncacheable redirect, because the console's address may change."""
    return RedirectResponse(url, headers={"cache-control": "no-store"})


def _is_grpc_call(scope: Scope) -> bool:
    """Return whether the request is a gRPC call. It arrives here only over HTTP/1.1 or without required TLS."""
    content_type = next((value for name, value in scope["headers"] if name == b"content-type"), b"")
    return is_call(scope["method"], scope["query_string"], content_type)


def _grpc_refusal() -> Response:
    """Return a gRPC error with its status in the headers and no body, which reaches the client through a proxy."""
    response = Response(media_type="application/grpc")
    response.raw_headers += status_trailers(UNIMPLEMENTED, _GRPC_ADVICE)
    return response


async def _acknowledge_lifespan(receive: Receive, send: Send) -> None:
    """Acknowledge ASGI lifespan events without acting on them. The worker handles startup and shutdown."""
    while True:
        message = await receive()
        await send({"type": f"{message['type']}.complete"})
        if message["type"] == "lifespan.shutdown":
            return


class ConsoleApplication:
    """The ASGI application that serves the console's static files and Django views.

    Both are loaded on the first request, because most workers never receive one.
    """

    def __init__(self) -> None:
        self._lock = asyncio.Lock()
        self._parts: _ConsoleParts | None = None

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] == "lifespan":
            await _acknowledge_lifespan(receive, send)
            return
        static_files, django, with_prefix = self._parts or await self._load()
        scope["path"] = with_prefix(scope["path"])
        if static_files.serves(scope["path"]):
            await static_files(scope, receive, send)
            return
        token = logs.request_id.set(_ensure_request_id(scope))
        try:
            await django(scope, receive, send)
        finally:
            logs.request_id.reset(token)

    async def _load(self) -> _ConsoleParts:
        async with self._lock:
            if self._parts is None:
                self._parts = await asyncio.to_thread(_load_console)
            return self._parts


def _ensure_request_id(scope: Scope) -> str:
    """Return the client's X-Request-Id if it is valid. Otherwise, generate one and set it on the request."""
    for name, value in scope["headers"]:
        if name == b"x-request-id" and _VALID_REQUEST_ID.fullmatch(value):
            return str(value, "ascii")
    generated = secrets.token_hex(8).upper()
    others = [(name, value) for name, value in scope["headers"] if name != b"x-request-id"]
    scope["headers"] = [*others, (b"x-request-id", generated.encode())]
    return generated


def _load_console() -> _ConsoleParts:
    from django import setup  # noqa: PLC0415
    from django.conf import settings  # noqa: PLC0415

    from anvil_site.web.console_proxy import ConsoleHandler, ConsoleProxyMiddleware, public_path  # noqa: PLC0415
    from anvil_site.web.console_tls import ConsoleTlsMiddleware  # noqa: PLC0415
    from anvil_site.web.request_bodies import BoundedBodies  # noqa: PLC0415
    from anvil_site.web.static_files import StaticFiles  # noqa: PLC0415

    setup(set_prefix=False)
    django, origins = cast("ASGIApp", ConsoleHandler()), settings.CSRF_TRUSTED_ORIGINS
    django = BoundedBodies(django, settings.DATA_UPLOAD_MAX_MEMORY_SIZE)
    views = ConsoleProxyMiddleware(ConsoleTlsMiddleware(django, origins), origins)
    return StaticFiles(), views, partial(public_path, prefix=settings.FORCE_SCRIPT_NAME or "")
