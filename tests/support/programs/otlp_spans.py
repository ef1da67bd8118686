"""An OpenTelemetry collector (OTLP over HTTP) on 127.0.0.1 that records the spans it receives."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import Any

from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest

from tests.support.programs.webhook_receiver import Receiver, webhook_receiver


@dataclass(frozen=True, slots=True)
class Span:
    name: str
    node: str
    trace: str
    id: str
    parent: str
    """"" for the first one of a trace."""
    attributes: dict[str, Any]
    failed: bool


def collector() -> AbstractContextManager[Receiver]:
    return webhook_receiver(parse=ExportTraceServiceRequest.FromString)


def endpoint(receiver: Receiver) -> dict[str, str]:
    """The environment of a node that sends it spans, without much delay."""
    return {"OTEL_EXPORTER_OTLP_ENDPOINT": f"http://127.0.0.1:{receiver.port}", "OTEL_BSP_SCHEDULE_DELAY": "100"}


def spans(receiver: Receiver) -> list[Span]:
    return [span for message in list(receiver.messages) for span in _spans(message)]


def _spans(message: ExportTraceServiceRequest) -> Iterator[Span]:
    for sent in message.resource_spans:
        about = _values(sent.resource.attributes)
        for span in (span for scope in sent.scope_spans for span in scope.spans):
            yield Span(
                span.name,
                about["service.instance.id"],
                span.trace_id.hex(),
                span.span_id.hex(),
                span.parent_span_id.hex(),
                _values(span.attributes),
                span.status.code == span.status.STATUS_CODE_ERROR,
            )


def _values(attributes: Any) -> dict[str, Any]:
    return {each.key: getattr(each.value, each.value.WhichOneof("value")) for each in attributes}
