"""Keeps a connection alive with whitespace while a slow operation finishes.

S3 does this for CompleteMultipartUpload. After a delay it sends status 200, then whitespace, and finally the result or
an `<Error>` document, which SDKs check for. An operation that finishes quickly gets its real status.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Final

from dataplane.errors import DomainError
from s3gateway.error_map import to_s3_error
from s3gateway.http.errors import S3Error
from s3gateway.http.request import header_text
from s3gateway.http.response import XML_CONTENT_TYPE, Headers, Response
from s3gateway.operations.call import Call
from s3gateway.xml.error_document import error_document
from s3gateway.xml.writer import DECLARATION

KEEPALIVE_DELAY_SECONDS: Final = 5.0
"""How long to wait for the result before sending status 200. Load balancers may time out after 30 idle seconds."""
KEEPALIVE_INTERVAL_SECONDS: Final = 5.0

SlowOperation = Callable[[], Awaitable[Response]]


async def respond_with_keepalive(
    call: Call,
    work: SlowOperation,
    *,
    delay_seconds: float = KEEPALIVE_DELAY_SECONDS,
    interval_seconds: float = KEEPALIVE_INTERVAL_SECONDS,
) -> Response:
    """Return the buffered XML response of `work` or, if it is slow, one that streams whitespace until it finishes."""
    task = asyncio.ensure_future(work())
    try:
        done, _ = await asyncio.wait({task}, timeout=delay_seconds)
    except asyncio.CancelledError:
        await _cancel(task)
        raise
    if done:
        return task.result()
    headers: Headers = [XML_CONTENT_TYPE]
    return Response(200, headers, _keepalive_body(call, task, interval_seconds))


async def _keepalive_body(call: Call, task: asyncio.Future[Response], interval_seconds: float) -> AsyncIterator[bytes]:
    """Yield the XML declaration, which must come first, then whitespace, and then the rest of the document."""
    try:
        yield DECLARATION.encode()
        while True:
            done, _ = await asyncio.wait({task}, timeout=interval_seconds)
            if done:
                break
            yield b" "
        yield _result_document(call, task).removeprefix(DECLARATION.encode())
    finally:
        await _cancel(task)


def _result_document(call: Call, task: asyncio.Future[Response]) -> bytes:
    try:
        body = task.result().body
    except DomainError as error:
        return _failure(call, to_s3_error(error))
    except S3Error as error:
        return _failure(call, error)
    assert isinstance(body, bytes), "patient work answers with whole documents"
    return body


def _failure(call: Call, error: S3Error) -> bytes:
    resource = header_text(call.request.raw_path)
    return error_document(error, resource, call.context.request_id, call.settings.host_id)


async def _cancel(task: asyncio.Future[Response]) -> None:
    if not task.done():
        task.cancel()
        await asyncio.wait({task})
