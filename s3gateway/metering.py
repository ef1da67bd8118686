"""Tells the usage meter what each HTTP request has used."""

from __future__ import annotations

import time
from typing import Final

from dataplane.contracts.usage import RequestClass, request_class
from dataplane.usage.meter import LONG_REQUEST_SECONDS, UsageMeter, is_stranger
from s3gateway.accounting import RequestOutcome
from s3gateway.authorization.context import RequestContext
from s3gateway.http.stream import RequestStream
from s3gateway.routing.spec import BodyKind

_DECODED_LENGTH: Final = b"x-amz-decoded-content-length"
_MAX_DIGITS: Final = 19
_INTERRUPTED: Final = ("499", "cut")


class RequestMetering:
    def __init__(self, meter: UsageMeter) -> None:
        self._meter = meter
        self.running: dict[RequestOutcome, tuple[RequestContext, RequestStream]] = {}
        """The requests in progress. The application adds each, and `finish` removes it."""
        self._counted: dict[RequestOutcome, tuple[int, int]] = {}
        """The received and sent bytes of long requests that have already been counted."""
        meter.before_take.append(self._count_progress)

    def finish(self, outcome: RequestOutcome) -> None:
        context, stream = self.running.pop(outcome)
        counted = self._counted.pop(outcome, None) if self._counted else None
        if context.is_counted_elsewhere:
            return
        received, sent = _payload_bytes(context, stream) if stream.received_bytes else 0, outcome.sent_bytes
        kind = RequestClass.OTHER if context.operation is None else request_class(context.operation.name)
        if outcome.code >= "4":
            if outcome.code in _INTERRUPTED and context.bucket is None and context.bucket_name:
                return  # It may have been forwarded, and then the bucket's region counts it.
            if not _has_transferred(context, outcome, stream):
                kind, received, sent = kind if _is_own_mistake(context, outcome) else RequestClass.FAILED, 0, 0
        if counted is not None:
            received, sent = max(received - counted[0], 0), max(sent - counted[1], 0)
        self._meter.count(context.bucket, context.principal, kind, received, sent)

    def _count_progress(self) -> None:
        started_before = time.monotonic() - LONG_REQUEST_SECONDS
        for outcome, (context, stream) in self.running.items():
            is_served_here = context.bucket is not None and not context.is_counted_elsewhere
            if is_served_here and outcome.started_at <= started_before and _has_transferred(context, outcome, stream):
                before = self._counted.get(outcome, (0, 0))
                received, sent = self._counted[outcome] = _payload_bytes(context, stream), outcome.sent_bytes
                self._meter.count(context.bucket, None, None, received - before[0], sent - before[1])


def _has_transferred(context: RequestContext, outcome: RequestOutcome, stream: RequestStream) -> bool:
    """Return whether the bytes count of a request that is running, was interrupted or has the status of an error."""
    if context.failure is not None:
        return False
    if outcome.sent_bytes:  # A website's error document is an object like any other.
        return outcome.code < "4" or outcome.code in _INTERRUPTED or context.for_browser
    if outcome.code not in ("", *_INTERRUPTED):
        return False
    operation = context.operation
    is_authorized_first = operation is not None and operation.body is BodyKind.STREAM and not operation.signed_in_body
    return (is_authorized_first and stream.received_bytes > 0) or not is_stranger(context.bucket, context.principal)


def _is_own_mistake(context: RequestContext, outcome: RequestOutcome) -> bool:
    code = outcome.code
    return code < "499" and code not in ("401", "403") and not is_stranger(context.bucket, context.principal)


def _payload_bytes(context: RequestContext, stream: RequestStream) -> int:
    """Return the bytes received so far, without the signatures and checksums between the chunks of an upload."""
    declared = context.request.headers.get(_DECODED_LENGTH)
    if declared is not None and context.payload.kind.chunked and declared.isdigit() and len(declared) <= _MAX_DIGITS:
        return min(stream.received_bytes, int(declared))
    return stream.received_bytes
