"""Records the metrics, traffic counts and log line of each request when it ends."""

from __future__ import annotations

import logging
import time
from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from typing import Any

from dataplane.errors import DomainError
from dataplane.telemetry import metrics, tracing
from dataplane.telemetry.failed_requests import FailureLog, kind_of
from dataplane.telemetry.metric_values import fast_inc, fast_observe
from dataplane.telemetry.traffic import TrafficCounter
from s3gateway.auth.attempted_key import attempted_key
from s3gateway.authorization.context import RequestContext
from s3gateway.authorization.failure_log import log_failure
from s3gateway.error_map import to_s3_error
from s3gateway.http.client_address import Network, audited_address
from s3gateway.http.errors import S3Error
from s3gateway.http.memo import MEMO_LIMIT
from s3gateway.http.request import Header, S3Request, header_text

MetricUpdate = Callable[[float], None]

access_log = logging.getLogger("anvil.access")
"""The logger that emits one INFO line per request. Raise its level to disable these lines."""

NO_OPERATION = "none"
_STREAMS = frozenset({"MinioAdmin", "ListenNotification", "ListenAllBuckets"})
"""The operations that can last for as long as the client listens. Latency charts omit them."""
MAX_LOGGED_TEXT = 512
"""The maximum number of characters of a path or user agent in a log line."""


class RequestOutcome:
    """The result of a request, filled in by the application."""

    __slots__ = (
        "code",
        "error_code",
        "first_byte_at",
        "reason",
        "rejected_key",
        "reply_headers",
        "sent_bytes",
        "started_at",
    )

    def __init__(self) -> None:
        self.started_at = time.monotonic()
        self.code = ""
        """The HTTP status as text, "499" if the client disconnected, or "cut" if the response was aborted."""
        self.error_code = ""
        self.reason = ""
        """The cause of a server error, in more detail than the client receives."""
        self.rejected_key = ""
        """The access key that the error names. That of an upload form cannot be found otherwise."""
        self.sent_bytes = 0
        self.first_byte_at = 0.0
        self.reply_headers: Sequence[Header] = ()

    def fail(self, error: DomainError | S3Error) -> None:
        """Record the status and the code that an S3 client would get for the error."""
        failure = to_s3_error(error) if isinstance(error, DomainError) else error
        self.code, self.error_code = str(failure.status), failure.code

    def first_byte(self) -> None:
        self.first_byte_at = time.monotonic()


class RequestAccounting:
    """Records completed requests.

    Labelled metrics are cached, one per operation and status, because creating one costs more than updating it.
    """

    def __init__(self, traffic: TrafficCounter | None = None, proxies: Sequence[Network] = ()) -> None:
        """Create the recorder. `proxies` are the networks trusted to report the client's address."""
        self._traffic = traffic
        self._proxies = proxies
        self._addresses: dict[tuple[str, bytes], str] = {}
        self._requests: dict[tuple[str, str], MetricUpdate] = {}
        self._seconds: dict[str, MetricUpdate] = {}
        self._first_byte_seconds = fast_observe(metrics.S3_TTFB_SECONDS)
        self._received_bytes = fast_inc(metrics.S3_RECEIVED_BYTES)
        self._failures = FailureLog()
        self._sent_bytes = fast_inc(metrics.S3_SENT_BYTES)

    def record(self, context: RequestContext, outcome: RequestOutcome, received_bytes: int) -> None:
        seconds = time.monotonic() - outcome.started_at
        operation = NO_OPERATION if context.operation is None else context.operation.name
        count = self._requests.get((operation, outcome.code))
        if count is None:
            count = fast_inc(metrics.S3_REQUESTS.labels(operation, outcome.code))
            self._requests[operation, outcome.code] = count
        count(1)
        observe = self._seconds.get(operation)
        if observe is None:
            observe = self._seconds[operation] = fast_observe(metrics.S3_REQUEST_SECONDS.labels(operation))
        observe(seconds)
        if operation == "GetObject" and outcome.first_byte_at:
            self._first_byte_seconds(outcome.first_byte_at - outcome.started_at)
        if received_bytes:
            self._received_bytes(received_bytes)
        if outcome.sent_bytes:
            self._sent_bytes(outcome.sent_bytes)
        if self._traffic is not None and not context.is_counted_elsewhere:
            principal = context.principal
            tenant_id = 0 if principal is None else principal.tenant_id
            self._traffic.count(
                context.bucket,
                tenant_id,
                outcome.code,
                None if operation in _STREAMS else seconds,
                received_bytes=received_bytes,
                sent_bytes=outcome.sent_bytes,
            )
            address = self._address(context.request)
            client = (address, "", "") if principal is None else (address, principal.tenant_name, principal.app_name)
            self._traffic.clients.count(client, outcome.code, received_bytes, outcome.sent_bytes)
            if self._traffic.watcher is not None:
                line = self._line(context, outcome, operation, received_bytes, seconds)
                self._traffic.watcher(_trace_fields(context, outcome) | line)
        if outcome.error_code == "UnauthorizedReservedNamespace":
            metrics.S3_RESERVED_REFUSALS.inc()
        if outcome.code >= "4" or context.failure is not None:
            self._log_failure(context, outcome.code, operation)
        if tracing.tracer.is_traced():
            _describe_span(context, outcome, operation)
        if access_log.isEnabledFor(logging.INFO):
            access_log.info("request", extra=self._line(context, outcome, operation, received_bytes, seconds))

    def _log_failure(self, context: RequestContext, code: str, operation: str) -> None:
        if code == "499" and operation in _STREAMS:
            return  # This is how they end.
        status = int(code) if "4" <= code < "6" else 500  # The others failed after their status was sent.
        kind = kind_of(
            status, is_anonymous=context.principal is None, code=context.failure.code if context.failure else ""
        )
        if self._failures.admits(kind, context.principal.tenant_id if context.principal else None):
            log_failure(self._failures, kind, context, code, self._address(context.request))

    def _line(
        self, context: RequestContext, outcome: RequestOutcome, operation: str, received_bytes: int, seconds: float
    ) -> dict[str, Any]:
        return {"client": self._address(context.request), **_line(context, outcome, operation, received_bytes, seconds)}

    def _address(self, request: S3Request) -> str:
        """Return the client's address. It is cached, because parsing addresses costs more than all the counting."""
        route = request.client_host, request.headers.get(b"x-forwarded-for", b"")
        address = self._addresses.get(route)
        if address is None:
            address = audited_address(request, self._proxies)[:64]
            if len(self._addresses) >= MEMO_LIMIT:
                self._addresses.clear()
            if len(route[1]) <= MAX_LOGGED_TEXT:
                self._addresses[route] = address
        return address


def _trace_fields(context: RequestContext, outcome: RequestOutcome) -> dict[str, Any]:
    """Return the fields that the log omits. A client that swaps its key and secret must not get its secret logged."""
    key = context.principal.access_key if context.principal else outcome.rejected_key or attempted_key(context.request)
    return {
        "time": datetime.now(UTC).isoformat(),
        "bucket": context.bucket_name,
        "access_key": key[:MAX_LOGGED_TEXT].encode(errors="replace").decode() or None,
    }


def log_fields(context: RequestContext) -> dict[str, Any]:
    """Return the fields common to all log lines of a request. The query is omitted, since presigned URLs are secret."""
    return {
        "request_id": context.request_id,
        "operation": NO_OPERATION if context.operation is None else context.operation.name,
        "bucket": context.bucket_name,
        "key": context.key,
    }


def _describe_span(context: RequestContext, outcome: RequestOutcome, operation: str) -> None:
    described: dict[str, str | int] = {
        "http.request.method": context.request.method,
        "aws.request_id": context.request_id,
        "aws.s3.bucket": context.bucket_name,
        "aws.s3.key": context.key[:MAX_LOGGED_TEXT],
        "http.response.status_code": int(outcome.code) if outcome.code.isdecimal() else 0,
        "error.type": outcome.error_code,
    }
    attributes = {name: value for name, value in described.items() if value}
    failed = outcome.code == "cut" or outcome.code.startswith("5")
    tracing.tracer.describe(
        context.request.method if operation == NO_OPERATION else operation, attributes, failed=failed
    )


def _line(
    context: RequestContext, outcome: RequestOutcome, operation: str, received_bytes: int, seconds: float
) -> dict[str, Any]:
    request, principal = context.request, context.principal
    return {
        "request_id": context.request_id,
        "method": request.method,
        "path": header_text(request.raw_path)[:MAX_LOGGED_TEXT],
        "operation": operation,
        "status": outcome.code,
        "error": outcome.error_code,
        **({"reason": outcome.reason[:MAX_LOGGED_TEXT]} if outcome.reason else {}),
        "received_bytes": received_bytes,
        "sent_bytes": outcome.sent_bytes,
        "duration_ms": round(seconds * 1000, 3),
        "ttfb_ms": round((outcome.first_byte_at - outcome.started_at) * 1000, 3) if outcome.first_byte_at else None,
        "tenant": None if principal is None else principal.tenant_name,
        "app": None if principal is None else principal.app_name,
        "user_agent": header_text(request.headers.get(b"user-agent", b""))[:MAX_LOGGED_TEXT],
    }
