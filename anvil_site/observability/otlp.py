"""Exports OpenTelemetry spans to a collector with OTLP over HTTP. Requires the `tracing` extra.

The SDK is configured by its own variables, such as OTEL_EXPORTER_OTLP_ENDPOINT, OTEL_TRACES_SAMPLER and
OTEL_RESOURCE_ATTRIBUTES.
"""

from __future__ import annotations

import asyncio
import logging
import threading
import time
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import Any, Final

from opentelemetry import context, trace
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.resources import OTELResourceDetector, Resource
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor
from opentelemetry.trace import SpanKind, StatusCode
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from anvil_site import __version__
from dataplane.telemetry.tracing import PARENT, SpanAttributes, Tracer

CLOSE_SECONDS: Final = 2.0
"""The timeout for flushing the last spans, so that an unavailable collector does not delay shutdown."""
LOG_INTERVAL_SECONDS: Final = 300.0
"""The minimum interval between the SDK's log messages. It logs several for each batch while a collector is down."""
_SDK_LOGGERS: Final = ("opentelemetry.exporter.otlp.proto.http.trace_exporter", "opentelemetry.sdk._shared_internal")
_W3C = TraceContextTextMapPropagator()
_HEADER = "traceparent"


class _RateLimitFilter(logging.Filter):
    """A log filter that passes at most one record every `LOG_INTERVAL_SECONDS`."""

    _next = 0.0

    def filter(self, record: logging.LogRecord) -> bool:
        now = time.monotonic()
        if now < self._next:
            return False
        self._next = now + LOG_INTERVAL_SECONDS
        return True


class OtlpTracer(Tracer):
    """The OpenTelemetry tracer of a process. `close` flushes the remaining spans."""

    is_on = True

    def __init__(self, node_id: str, region: str) -> None:
        about = {"service.name": "anvil", "service.version": __version__, "service.instance.id": node_id}
        resource = Resource.create({**about, "cloud.region": region}).merge(OTELResourceDetector().detect())
        self._provider = TracerProvider(resource=resource, shutdown_on_exit=False)
        self._log_filter = _RateLimitFilter()
        for name in _SDK_LOGGERS:
            logging.getLogger(name).addFilter(self._log_filter)
        self._provider.add_span_processor(BatchSpanProcessor(OTLPSpanExporter()))
        self._tracer = self._provider.get_tracer("anvil", __version__)

    def close(self) -> None:
        closing = threading.Thread(target=self._provider.shutdown, name="close-traces", daemon=True)
        closing.start()
        closing.join(CLOSE_SECONDS)
        for name in _SDK_LOGGERS:
            logging.getLogger(name).removeFilter(self._log_filter)

    def request(self, name: str, traceparent: str | None) -> AbstractContextManager[object]:
        if traceparent is None:
            return nullcontext()
        parent = _W3C.extract({_HEADER: traceparent}, context.Context())
        return self._tracer.start_as_current_span(name, parent, SpanKind.SERVER)

    def is_traced(self) -> bool:
        return trace.get_current_span().is_recording()

    def describe(self, name: str, attributes: SpanAttributes, *, failed: bool) -> None:
        span = trace.get_current_span()
        span.update_name(name)
        span.set_attributes(attributes)
        if failed:
            span.set_status(StatusCode.ERROR)

    @contextmanager
    def step(self, name: str, *, drive: str = "", peer: str = "") -> Iterator[None]:
        if not self.is_traced():
            yield
            return
        kind = SpanKind.CLIENT if peer else SpanKind.INTERNAL
        where = {"anvil.peer": peer} if peer else {"anvil.drive": drive}
        with self._tracer.start_as_current_span(name, kind=kind, attributes=where):
            yield

    def trace_future(self, name: str, future: asyncio.Future[Any]) -> None:
        if self.is_traced():
            span = self._tracer.start_span(name)
            future.add_done_callback(lambda _: span.end())

    def past(self, name: str, seconds: float, attributes: SpanAttributes) -> None:
        if self.is_traced():
            began = time.time_ns() - int(seconds * 1e9)
            self._tracer.start_span(name, kind=SpanKind.CLIENT, attributes=attributes, start_time=began).end()

    def parent(self) -> Mapping[str, str]:
        if not self.is_traced():
            return {}
        carrier: dict[str, str] = {}
        _W3C.inject(carrier)
        return {PARENT: carrier[_HEADER]}

    def leave(self) -> None:
        context.attach(context.Context())
