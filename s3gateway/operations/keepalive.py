"""Keeps a connection alive with whitespace while a slow operation finishes.

S3 does this for CompleteMultipartUpload. After a delay it sends status 200, then whitespace, and finally the result or
an `<Error>` document, which SDKs check for. An operation that finishes quickly gets its real status.

Copies are kept alive too, but some clients, including `mc mv`, take a well-formed `<Error>` for a copy's result and
then delete the source. Unless a client is known to check, it gets an incomplete document and an aborted connection.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Final

from dataplane.errors import DomainError
from dataplane.telemetry.failed_requests import Failure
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

_LATE_ERRORS_HEADER: Final = b"x-anvil-accept-late-errors"
_BOTOCORE_AGENTS: Final = (b"Boto3/", b"Botocore/", b"aws-cli/")

SlowOperation = Callable[[], Awaitable[Response]]
EarlyHeaders = Callable[[], Awaitable[Headers]]
"""Returns the headers of a response that begins before its operation has finished."""


def accepts_late_errors(call: Call) -> bool:
    """Return whether the client is known to look for `<Error>` in the body of a copy that has status 200."""
    headers = call.request.headers
    return _LATE_ERRORS_HEADER in headers or headers.get(b"user-agent", b"").startswith(_BOTOCORE_AGENTS)


async def respond_to_copy(call: Call, work: SlowOperation, early_headers: EarlyHeaders | None = None) -> Response:
    """Keep a slow copy alive in such a way that its client cannot take a failure for a success."""
    delay = call.settings.copy_keepalive_seconds
    return await respond_with_keepalive(
        call,
        work,
        early_headers=early_headers,
        abort_on_error=not accepts_late_errors(call),
        delay_seconds=delay,
        interval_seconds=min(delay, KEEPALIVE_INTERVAL_SECONDS),
    )


async def respond_with_keepalive(
    call: Call,
    work: SlowOperation,
    *,
    early_headers: EarlyHeaders | None = None,
    abort_on_error: bool = False,
    delay_seconds: float = KEEPALIVE_DELAY_SECONDS,
    interval_seconds: float = KEEPALIVE_INTERVAL_SECONDS,
) -> Response:
    """Return the buffered XML response of `work` or, if it is slow, one that streams whitespace until it finishes."""
    task = asyncio.ensure_future(work())
    try:
        await asyncio.wait({task}, timeout=delay_seconds)
        headers = [] if task.done() or early_headers is None else await early_headers()
    except BaseException:
        await _cancel(task)
        raise
    if task.done():
        return task.result()
    body = _keepalive_body(call, task, interval_seconds, abort_on_error=abort_on_error)
    await anext(body)  # Closing a generator that has not started would not cancel the task.
    return Response(200, [XML_CONTENT_TYPE, *headers], body)


async def _keepalive_body(
    call: Call, task: asyncio.Future[Response], interval_seconds: float, *, abort_on_error: bool
) -> AsyncIterator[bytes]:
    """Yield an empty piece, the XML declaration, whitespace, and then the rest of the document."""
    try:
        yield b""
        yield DECLARATION.encode()
        while True:
            done, _ = await asyncio.wait({task}, timeout=interval_seconds)
            if done:
                break
            yield b" "
        yield (await _result_document(call, task.result())).removeprefix(DECLARATION.encode())
    except (DomainError, S3Error) as error:
        document = _failure(call, error).removeprefix(DECLARATION.encode())
        if abort_on_error:
            yield document.rpartition(b"</Error>")[0]
            raise
        yield document
    finally:
        await _cancel(task)


async def _result_document(call: Call, response: Response) -> bytes:
    if call.services.access_logs is not None:
        await call.services.access_logs.write_change(call.context, response, call.stream.received_bytes)
    assert isinstance(response.body, bytes), "a slow operation returns a whole document"
    return response.body or b"<Result/>"  # Clients take a body without an element for a truncated one.


def _failure(call: Call, error: DomainError | S3Error) -> bytes:
    failure = error if isinstance(error, S3Error) else to_s3_error(error)
    call.context.failure = Failure(failure.code, failure.message, str(error) if failure.status >= 500 else "")
    resource = header_text(call.request.raw_path)
    return error_document(failure, resource, call.context.request_id, call.settings.host_id)


async def _cancel(task: asyncio.Future[Response]) -> None:
    if not task.done():
        task.cancel()
        await asyncio.wait({task})
