"""Answers on the API port during IMPORT_MINIO: the node is alive but not ready, and S3 requests get 503."""

from __future__ import annotations

import asyncio
import os
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Final
from xml.sax.saxutils import escape

from starlette.requests import Request
from starlette.responses import Response
from starlette.types import Receive, Scope, Send

from anvil_durability.storage_layout import StorageError
from anvil_http.limits import ListenerLimits
from anvil_http.tls.handshakes import TlsSettings
from anvil_site.configuration.options import Options
from anvil_site.node.processes.http_servers import HttpServers
from anvil_site.node.processes.sockets import BindFailed, bind
from anvil_site.tls.directory import TlsFileError
from anvil_site.tls.reloading import open_certificate
from anvil_site.web.health import HEALTH_PATHS, HealthCheckResult, json_response, readiness_response

_LIVENESS_PATHS: Final = ("/", "/health/live", "/minio/health/live")


@contextmanager
def import_listener(options: Options, progress: Callable[[], str]) -> Iterator[None]:
    """Serve in a thread, which has ended when the block does. Raises `StorageError`."""

    async def application(scope: Scope, receive: Receive, send: Send) -> None:
        await _respond(Request(scope), f"MinIO's data is being imported: {progress()}")(scope, receive, send)

    servers = HttpServers(drain_seconds=0)
    try:
        tls = _tls_settings(options)
        servers.add(application, bind(options.api_listen, "API_LISTEN_ADDR").socket.detach(), protocol=None, tls=tls)
    except BindFailed as error:
        raise StorageError(f"{error} If MinIO is still running, stop it.") from error
    except TlsFileError as error:
        raise StorageError(f"TLS_DIRECTORY: {error}") from error
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_until_complete, args=(servers.serve(),), name="liveness", daemon=True)
    thread.start()
    asyncio.run_coroutine_threadsafe(servers.started(), loop).result(timeout=60)
    try:
        yield
    finally:
        asyncio.run_coroutine_threadsafe(servers.drain(), loop)
        thread.join()
        loop.close()


def _tls_settings(options: Options) -> TlsSettings | None:
    shared = open_certificate(options.tls_directory, required=options.tls_required, password=options.tls_key_password)
    if shared is None:
        return None
    context = shared.load().context
    os.close(shared.descriptor)
    return TlsSettings(lambda: context, ListenerLimits())


def _respond(request: Request, progress: str) -> Response:
    path = request.scope["path"]
    is_s3 = path == "/" and ("authorization" in request.headers or bool(request.query_params))
    if is_s3 or path not in HEALTH_PATHS or request.method not in ("GET", "HEAD"):
        body = f"<Error><Code>ServiceUnavailable</Code><Message>{escape(progress)}</Message></Error>"
        return Response(body, 503, {"retry-after": "10", "connection": "close"}, "application/xml")
    if path in _LIVENESS_PATHS:
        return json_response({"status": "alive", "import": progress})
    results = {"import": HealthCheckResult(False, progress, 0.0)}
    return readiness_response(results, failure_status=200 if path == "/health" else 503)
