"""Gives the console access to objects by sending ordinary S3 requests to the gateway in the same process."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Collection
from concurrent.futures import wait

from django.db import connections
from starlette.types import ASGIApp, Message

from anvil_durability.node_state.primary_store import find_layout
from anvil_site.configuration.options import Options
from anvil_site.node.processes.running_node import RunningNode
from control.store_access import StoreAccess, StoreRequest, StoreResponse, StoreResponseAborted, StoreTimeout, user_tls
from dataplane.contracts.connection import TLS_VERSION
from s3gateway.http.errors import S3Error
from s3gateway.operations.bucket_lifecycle import new_rule_id
from s3gateway.shapes.object_lock import parse_lock_configuration
from s3gateway.shapes.rules.lifecycle import parse_lifecycle
from s3gateway.xml.request_documents import parse_request

TIMEOUT_SECONDS = 60.0
"""The timeout for a request, which occupies a console thread. It is extended while a slow copy sends whitespace."""
MAX_REPLY_BYTES = 16 * 1024 * 1024
"""The maximum response size. A listing of 1,000 keys takes up to 4 MiB, and browsers fetch object content directly."""


def store_access(gateway: ASGIApp, node: RunningNode, options: Options) -> StoreAccess:
    """Return the console's handle for sending requests to `gateway`. Call this in the gateway's event loop."""
    loop = asyncio.get_running_loop()

    def send(request: StoreRequest) -> StoreResponse:
        """Send a request and wait for its response. This must not be called from the event loop's thread."""
        _release_connections()
        progress = threading.Event()
        future = asyncio.run_coroutine_threadsafe(_exchange(gateway, request, _tls_version(options), progress), loop)
        while not wait([future], TIMEOUT_SECONDS).done:
            if not progress.is_set():
                future.cancel()
                raise StoreTimeout(f"The store did not answer within {TIMEOUT_SECONDS:.0f} seconds.")
            progress.clear()
        return future.result()

    port = int(node.api_address.rpartition(":")[2])
    credentials = find_layout(options.storage_paths).credentials.absolute()
    return StoreAccess(node.region, options.public_api or "", port, send, credentials, node.scheme, _find_problem)


def _release_connections() -> None:
    """Return this thread's connections to their pools. The gateway needs the same pools to answer."""
    for connection in connections.all(initialized_only=True):
        if not connection.in_atomic_block:
            connection.close()


def _find_problem(setting: str, document: bytes, tiers: Collection[str]) -> str:
    try:
        if setting == "lifecycle":
            parse_lifecycle(parse_request(document), None, new_rule_id, tiers)
        else:
            parse_lock_configuration(parse_request(document))
    except S3Error as error:
        return error.message
    return ""


def _tls_version(options: Options) -> str:
    """Return the lowest TLS version between the console's current user and the node, or "" for plain HTTP."""
    if (tls := user_tls.get()) is None:
        return ""
    version = tls.version or options.proxy_tls_version
    return min(version, options.proxy_tls_version) if tls.forwarded else version


async def _exchange(
    gateway: ASGIApp, request: StoreRequest, tls_version: str, progress: threading.Event
) -> StoreResponse:
    path, _, query = request.target.encode().partition(b"?")
    scope = {
        "type": "http",
        "http_version": "1.1",
        "method": request.method,
        "scheme": "https" if tls_version else "http",
        "state": {TLS_VERSION: tls_version} if tls_version else {},
        "path": path.decode(),
        "raw_path": path,
        "query_string": query,
        "headers": [(name.encode(), value.encode()) for name, value in request.headers.items()],
        "client": (request.client_host, 0) if request.client_host else None,
    }
    bodies = [request.body]
    status, headers, body, complete = 0, {}, bytearray(), False

    async def receive() -> Message:
        if bodies:
            return {"type": "http.request", "body": bodies.pop(), "more_body": False}
        await asyncio.Event().wait()  # The caller never disconnects before the response is complete.
        raise AssertionError("nothing sets it")

    async def send(message: Message) -> None:
        nonlocal status, headers, complete
        if request.method == "PUT":
            progress.set()
        if message["type"] == "http.response.start":
            status = message["status"]
            headers = {name.decode().lower(): value.decode("utf-8", "replace") for name, value in message["headers"]}
            return
        body.extend(message.get("body", b""))
        if len(body) > MAX_REPLY_BYTES:
            raise ConnectionAbortedError(f"the reply has more than {MAX_REPLY_BYTES} bytes")
        complete = not message.get("more_body", False)

    await gateway(scope, receive, send)
    if not complete:
        raise StoreResponseAborted("The store broke off its reply.")
    return StoreResponse(status, headers, bytes(body))
