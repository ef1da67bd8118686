"""Handles SelectObjectContent, which streams the result of an SQL query over one object as events."""

from __future__ import annotations

import logging
from collections.abc import AsyncGenerator
from contextlib import aclosing
from functools import partial
from typing import Final

from dataplane.errors import DomainError
from dataplane.runtime.extras import install_advice
from s3gateway.accounting import log_fields
from s3gateway.admission.memory import response_memory
from s3gateway.error_map import to_s3_error
from s3gateway.http.errors import S3Error
from s3gateway.http.response import PrefetchedIterator, Response
from s3gateway.operations.call import Call
from s3gateway.operations.object_restore import require_restored
from s3gateway.operations.sse import unseal_version
from s3gateway.select import event_stream
from s3gateway.select.channel import PAIR, FrameKind
from s3gateway.select.queries import QueryProcessError
from s3gateway.select.selection import SelectRequest
from s3gateway.shapes.select import parse_selection

logger = logging.getLogger("s3gateway.operations.object_select")

MAX_REQUEST_BYTES: Final = 512 << 10
"""The maximum size of a request body. It allows for a 256 KiB expression plus XML escaping."""
HEARTBEATS_BEFORE_HEADERS: Final = 5
"""The number of one-second heartbeats for which the headers are withheld, so an error can still set the status."""


async def select_object_content(call: Call) -> Response:
    """Run the query and stream its events. An error in the expression or at the start of the object gets a 400."""
    queries = call.services.queries
    if queries is None:
        raise S3Error(
            "NotImplemented",
            f"SelectObjectContent needs the packages of requirements/select.txt: {install_advice('select')}.",
        )
    selection = parse_selection(await call.xml_body(MAX_REQUEST_BYTES))
    version = await call.find_object(with_content=True)
    version = await unseal_version(call, call.bucket, version)
    require_restored(call.settings, version)
    await call.hold(response_memory(version, version.size, call.settings))
    principal = call.context.principal
    caller = None if principal is None else (principal.tenant_id, principal.credential_id, principal.access_key)
    frames = queries.run(selection, version.size, partial(call.objects.read, version), caller=caller)
    events = _events(call, selection, frames)
    return Response(
        200, [(b"content-type", b"application/octet-stream")], PrefetchedIterator(await anext(events), events)
    )


async def _events(
    call: Call, selection: SelectRequest, frames: AsyncGenerator[tuple[FrameKind, bytes]]
) -> AsyncGenerator[bytes]:
    """Yield the encoded events. An error before the first event is raised, and a later one becomes the last event."""
    returned = heartbeats = 0
    started = False
    try:
        async with aclosing(frames):
            async for kind, payload in frames:
                if kind is FrameKind.REFUSED:
                    code, _, message = payload.decode().partition("\0")
                    raise S3Error(code, message)
                if kind is FrameKind.COUNTED and not started and heartbeats < HEARTBEATS_BEFORE_HEADERS:
                    heartbeats += 1
                    continue
                started = True
                if kind is FrameKind.RECORDS:
                    returned += len(payload)
                    yield event_stream.records(payload)
                    continue
                scanned, processed = PAIR.unpack(payload)
                if selection.progress:
                    yield event_stream.progress(scanned, processed, returned)
                elif kind is FrameKind.COUNTED:
                    yield event_stream.CONTINUATION
                if kind is FrameKind.DONE:
                    yield event_stream.stats(scanned, processed, returned) + event_stream.END
    except (S3Error, DomainError, QueryProcessError) as error:
        failure = _failure(call, error)
        if not started:
            raise failure from error
        yield event_stream.failure(failure.code, failure.message)


def _failure(call: Call, error: S3Error | DomainError | QueryProcessError) -> S3Error:
    if isinstance(error, S3Error):
        return error
    if isinstance(error, DomainError):
        return to_s3_error(error)
    logger.warning("S3 Select query failed: %s", error, extra=log_fields(call.context))
    return S3Error("ExternalEvalException", "The query exceeded its limit of memory or time.")
