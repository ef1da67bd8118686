"""The ASGI application of the S3 API, through which every response is sent.

It assigns each request an ID, runs the pipeline, converts exceptions to error responses, and records the request once.
A response that fails after its headers were sent is aborted, never silently truncated.
"""

from __future__ import annotations

import asyncio
import logging
import os
import time
from collections.abc import Callable, Mapping
from email.utils import formatdate
from functools import partial
from itertools import count
from typing import Any

from starlette.types import Receive, Send

from dataplane.contracts.connection import FLOW_CONTROL
from dataplane.native.interceptors.metering import CallMetering
from dataplane.runtime.system_limits.shortages import shortage_of
from dataplane.runtime.tracebacks import drop_tracebacks
from dataplane.telemetry import metrics
from dataplane.telemetry.current_client import current_client
from dataplane.telemetry.failed_requests import Failure
from dataplane.telemetry.traffic import TrafficCounter
from s3gateway.accounting import RequestAccounting, RequestOutcome, log_fields
from s3gateway.admission.inflight import (
    CLIENT_AT_FAULT,
    CancelReason,
    InflightLimits,
    InflightRequest,
    InflightRequests,
)
from s3gateway.admission.refusal_queue import RefusalQueue
from s3gateway.auth.sigv4 import SignedForHead
from s3gateway.authorization.context import RequestContext
from s3gateway.cors import ORIGIN, SIGNED_ORIGIN, sandbox_headers
from s3gateway.http.client_address import audited_address
from s3gateway.http.errors import S3Error
from s3gateway.http.minio_clients import minio_error_headers
from s3gateway.http.request import S3Request, header_text
from s3gateway.http.response import Headers, Response
from s3gateway.http.shared_caches import add_cache_headers, is_proxied, without_body
from s3gateway.http.stream import ClientDisconnected, RequestStream
from s3gateway.http.unread_body import may_have_body
from s3gateway.metering import RequestMetering
from s3gateway.native.authorizer import NativeAuthorizer
from s3gateway.operations.handlers import Handler
from s3gateway.pipeline import Pipeline
from s3gateway.response_sender import ResponseSender, TruncatedResponseError
from s3gateway.s3_control import is_control_request
from s3gateway.services import GatewayServices
from s3gateway.website.share_links import refusal_text
from s3gateway.website.site import error_page
from s3gateway.xml.error_document import error_document

logger = logging.getLogger("s3gateway.app")

_MASK = (1 << 64) - 1
_REQUEST_ID_STEP = 0x9E3779B97F4A7C15
"""The step between request IDs.

It is odd, so the sequence visits every 64-bit number once. IDs look random and never repeat within a process.
"""


class S3Gateway:
    """The S3 application of a worker process. It accepts only ASGI scopes of type `http`.

    Each request must run in its own task, as it does under ASGI servers, because stalled requests are cancelled.
    """

    def __init__(
        self,
        services: GatewayServices,
        *,
        handlers: Mapping[str, Handler] | None = None,
        now: Callable[[], float] = time.time,
        bind_request_id: Callable[[str], object] | None = None,
    ) -> None:
        """Create the gateway.

        Tests can pass `handlers` to override those of the operation table. `now` returns Unix seconds.
        `bind_request_id` is called with each request's ID in that request's context, so that lower layers can log it.
        """
        settings = self._settings = services.settings
        self._pipeline = Pipeline(services, handlers)
        self._access_logs = services.access_logs
        self._now = now
        self._bind_request_id = bind_request_id
        self._inflight = InflightRequests(
            InflightLimits(
                requests=settings.max_parallel_requests,
                open_transfers=settings.max_open_transfers,
                workers=settings.workers,
                memory_bytes=settings.transfer_memory_bytes,
                segment_bytes=settings.segment_bytes,
                waiting=settings.max_waiting_transfers,
                wait_seconds=settings.admission_timeout_seconds,
                idle_seconds=settings.idle_timeout_seconds,
                work_seconds=settings.work_timeout_seconds,
                floor_bytes_per_second=settings.floor_bytes_per_second,
                grace_seconds=settings.floor_grace_seconds,
            )
        )
        self._refusals = RefusalQueue()
        self._inflight.report_to(metrics.S3_INFLIGHT.set)
        self.authorizer = NativeAuthorizer(services, self._inflight)
        """The authorizer of the native API, whose calls count towards the same request limits."""
        self._accounting = RequestAccounting(services.traffic, settings.trusted_proxies)
        self._metering = RequestMetering(services.meter)
        self.call_metering = CallMetering(services.meter, services.traffic or TrafficCounter(lambda: None))
        """Adds the native API's calls to the same counters."""
        self._serial = count(int.from_bytes(os.urandom(8)))
        self._host_id = settings.host_id.encode()
        self._server = (b"server", settings.server_name.encode())
        self._retry_after = (b"retry-after", b"%d" % settings.retry_after_seconds)
        self._date_second = -1
        self._date = b""

    @property
    def requests_in_flight(self) -> int:
        return len(self._inflight)

    @property
    def transfer_memory_bytes(self) -> int:
        """The memory currently reserved for transfers."""
        return self._inflight.reserved_bytes

    @property
    def transfers_waiting(self) -> int:
        """The number of transfers waiting for memory."""
        return self._inflight.waiting

    async def refuse(self, scope: Mapping[str, Any], receive: Receive, send: Send) -> None:
        """Respond with SlowDown to any request. This is the ASGI application for connections over the limit."""
        await self(scope, receive, send, refused=True)

    async def __call__(self, scope: Mapping[str, Any], receive: Receive, send: Send, *, refused: bool = False) -> None:
        refused = refused or self._inflight.full
        request_id = f"{next(self._serial) * _REQUEST_ID_STEP & _MASK:016X}"
        if self._bind_request_id is not None:
            self._bind_request_id(request_id)
        request = S3Request.from_scope(scope, self._settings.max_query_parameters)
        current_client.set(partial(audited_address, request, self._settings.trusted_proxies))
        context = RequestContext(request_id, request)
        inflight = self._inflight.enter()
        inflight.flow_control = scope.get("state", {}).get(FLOW_CONTROL)
        outcome, stream = RequestOutcome(), RequestStream(receive, inflight.touch)
        stream.finished = not may_have_body(request)
        inflight.carry(stream)
        self._metering.running[outcome] = context, stream
        try:
            if refused:
                self._inflight.release_slot(inflight)
                metrics.S3_REFUSALS_REQUESTS.inc()
                response = self._error_response(S3Error("SlowDown"), context, outcome)
            else:
                response = await self._respond(context, stream, inflight, outcome)
            if inflight.slot_released and response.status >= 400:
                await self._refusals.wait(inflight.requester.flow)
            headers: Headers = [
                (b"x-amz-request-id", context.request_id.encode()),
                (b"x-amz-id-2", self._host_id),
                (b"date", self._date_header()),
                self._server,
                *response.headers,
            ]
            outcome.reply_headers = headers
            add_cache_headers(request, headers)
            send = send if request.method == scope["method"] else without_body(send)
            if SIGNED_ORIGIN in request.raw_query:
                headers += sandbox_headers(response.headers)
            if ORIGIN in request.headers:
                try:
                    headers += await self._pipeline.cors_headers(context)
                except BaseException:
                    await response.aclose()
                    raise
            await ResponseSender(send, request, stream, inflight, outcome, self._settings).deliver(response, headers)
        except ClientDisconnected:
            outcome.code = "499"
        except TruncatedResponseError as error:
            outcome.code, context.failure = "cut", context.failure or Failure.of(error, 500)
            logger.error("Response aborted: %s", error, exc_info=error.__cause__, extra=log_fields(context))
        except asyncio.CancelledError:
            outcome.code = "499" if inflight.ending is CancelReason.CLIENT_GONE else "cut"
            if inflight.ending is None:
                raise
        finally:
            self._inflight.leave(inflight)
            self._record(context, outcome, stream.received_bytes)

    def _record(self, context: RequestContext, outcome: RequestOutcome, received_bytes: int) -> None:
        self._metering.finish(outcome)
        self._accounting.record(context, outcome, received_bytes)
        if self._access_logs is not None:
            self._access_logs.note(context, outcome, received_bytes)

    async def _respond(
        self, context: RequestContext, stream: RequestStream, inflight: InflightRequest, outcome: RequestOutcome
    ) -> Response:
        """Return the handler's response or an error response. Only disconnects and cancellations propagate."""
        try:
            response = await self._pipeline.run(context, stream, self._now(), inflight)
            if self._access_logs is not None and isinstance(response.body, bytes):  # Else, see `keepalive.py`.
                await self._access_logs.write_change(context, response, stream.received_bytes)
            return response
        except S3Error as error:
            if isinstance(error, SignedForHead) and is_proxied(context.request):
                context.request.method = "HEAD"
                return await self._respond(context, stream, inflight, outcome)
            failure = drop_tracebacks(error)
        except ClientDisconnected:
            raise
        except asyncio.CancelledError:
            if inflight.ending is None or inflight.ending is CancelReason.CLIENT_GONE:
                raise
            inflight.task.uncancel()
            stream.given_up = True
            failure = S3Error("RequestTimeout" if inflight.ending in CLIENT_AT_FAULT else "ServiceUnavailable")
            outcome.reason = inflight.ending.value
            logger.warning("Request aborted: %s", inflight.ending.value, extra=log_fields(context))
        except Exception as error:
            if shortage := shortage_of(error):
                metrics.S3_REFUSALS.labels(shortage.label).inc()
                failure = S3Error("SlowDown", f"{shortage.message} Please try again.")
                outcome.reason = f"{error}. {shortage.value}"
            else:
                logger.exception("Unhandled exception in a request", extra=log_fields(context))
                failure = S3Error("InternalError")
                outcome.reason = type(error).__name__
        return self._error_response(failure, context, outcome)

    def _error_response(self, error: S3Error, context: RequestContext, outcome: RequestOutcome) -> Response:
        outcome.error_code = error.code
        outcome.rejected_key = error.fields.get("AWSAccessKeyId", "")
        if error.status >= 500 and error.__cause__ is not None:
            outcome.reason = str(error.__cause__)
        headers: Headers = list(error.headers)
        if error.status == 503:
            headers.append(self._retry_after)
        if error.status == 304:
            return Response(304, headers)
        if error.status >= 400:
            context.failure = Failure(error.code, error.message, outcome.reason)
        if context.for_browser:
            return error_page(error, headers, context.request_id)
        if (text := refusal_text(context.request, error, context.request_id)) is not None:
            return Response(error.status, [*headers, (b"content-type", b"text/plain; charset=utf-8")], text)
        headers.append((b"content-type", b"application/xml"))
        if context.request.method == "HEAD":
            return Response(error.status, headers + minio_error_headers(context.request, error))
        resource = header_text(context.request.raw_path)
        document = error_document(
            error, resource, context.request_id, self._settings.host_id, of_control=is_control_request(context.request)
        )
        return Response(error.status, headers, document)

    def _date_header(self) -> bytes:
        second = int(self._now())
        if second != self._date_second:
            self._date_second = second
            self._date = formatdate(second, usegmt=True).encode()
        return self._date
