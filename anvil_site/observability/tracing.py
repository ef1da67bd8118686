"""Enables tracing if the OpenTelemetry variables name a collector. Otherwise, the SDK is not imported."""

from __future__ import annotations

import logging
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import TYPE_CHECKING

from dataplane.runtime.extras import install_advice
from dataplane.telemetry import tracing

if TYPE_CHECKING:
    from anvil_site.observability.otlp import OtlpTracer

logger = logging.getLogger("anvil_site.observability.tracing")

_ENDPOINTS = ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "OTEL_EXPORTER_OTLP_ENDPOINT")
_PROTOCOLS = ("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL", "OTEL_EXPORTER_OTLP_PROTOCOL")
_PROTOCOL = "http/protobuf"


@contextmanager
def export_traces(environ: Mapping[str, str], node_id: str, region: str) -> Iterator[None]:
    """Trace requests within the block, if configured. If tracing cannot be set up, log a warning and continue."""
    exporting = _create_tracer(node_id, region) if _is_enabled(environ) else None
    if exporting is None:
        yield
        return
    before = tracing.tracer
    tracing.tracer = exporting
    try:
        yield
    finally:
        tracing.tracer = before
        exporting.close()


def _create_tracer(node_id: str, region: str) -> OtlpTracer | None:
    try:
        from anvil_site.observability.otlp import OtlpTracer  # noqa: PLC0415 - takes a moment, and is an extra

        return OtlpTracer(node_id, region)
    except ModuleNotFoundError as error:
        install = f"{sys.executable} -m pip install opentelemetry-sdk opentelemetry-exporter-otlp-proto-http"
        logger.warning(
            "No traces: a package is not installed",
            extra={"missing": error.name, "install": install_advice("tracing", install)},
        )
    except (ValueError, RuntimeError) as error:
        logger.warning("No traces: a variable OTEL_... has a value that is refused", extra={"reason": str(error)})
    return None


def _is_enabled(environ: Mapping[str, str]) -> bool:
    if environ.get("OTEL_SDK_DISABLED", "").lower() == "true" or environ.get("OTEL_TRACES_EXPORTER") == "none":
        return False
    if not any(environ.get(name) for name in _ENDPOINTS):
        return False
    protocol = next((environ[name] for name in _PROTOCOLS if environ.get(name)), _PROTOCOL)
    if protocol != _PROTOCOL:
        logger.warning(
            "No traces: they are sent by OTLP over HTTP only. Set OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf, and an "
            "endpoint that speaks it (port 4318 of most collectors)",
            extra={"protocol": protocol},
        )
    return protocol == _PROTOCOL
