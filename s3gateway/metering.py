"""Tells the usage meter what each HTTP request has used."""

from __future__ import annotations

import time
from typing import Final

from dataplane.contracts.usage import RequestClass, request_class
from dataplane.usage.meter import LONG_REQUEST_SECONDS, UsageMeter
from s3gateway.accounting import RequestOutcome
from s3gateway.authorization.context import RequestContext
from s3gateway.http.stream import RequestStream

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
        code, sent = outcome.code, outcome.sent_bytes
        received = _payload_bytes(context, stream) if stream.received_bytes else 0
        kind = RequestClass.OTHER if context.operation is None else request_class(context.operation.name)
        if code in _INTERRUPTED:
            if context.bucket is None and context.bucket_name:
                return  # It may have been forwarded, and then the bucket's region counts it.
        elif code >= "5" or code in ("401", "403"):
            kind, received, sent = RequestClass.FAILED, 0, 0
        elif code >= "4":
            sent = 0
        if counted is not None:
            received, sent = max(received - counted[0], 0), max(sent - counted[1], 0)
        self._meter.count(context.bucket, context.principal, kind, received, sent)

    def _count_progress(self) -> None:
        started_before = time.monotonic() - LONG_REQUEST_SECONDS
        for outcome, (context, stream) in self.running.items():
            is_served_here = context.bucket is not None and not context.is_counted_elsewhere
            if is_served_here and outcome.started_at <= started_before and outcome.code < "4":
                before = self._counted.get(outcome, (0, 0))
                received, sent = self._counted[outcome] = _payload_bytes(context, stream), outcome.sent_bytes
                self._meter.count(context.bucket, None, None, received - before[0], sent - before[1])


def _payload_bytes(context: RequestContext, stream: RequestStream) -> int:
    """Return the bytes received so far, without the signatures and checksums between the chunks of an upload."""
    declared = context.request.headers.get(_DECODED_LENGTH)
    if declared is not None and context.payload.kind.chunked and declared.isdigit() and len(declared) <= _MAX_DIGITS:
        return min(stream.received_bytes, int(declared))
    return stream.received_bytes
