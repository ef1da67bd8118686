"""Counts native calls for the usage report and the traffic charts.

A call is one request, however often it is authorized. Its bytes are the data of objects, records and entries.
"""

from __future__ import annotations

import time
from contextvars import ContextVar
from typing import Final

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.principals import Principal
from dataplane.contracts.usage import RequestClass, request_class
from dataplane.native.interceptors.metrics import http_status
from dataplane.telemetry.traffic import TrafficCounter
from dataplane.usage.meter import LONG_REQUEST_SECONDS, UsageMeter, is_stranger

_FAILURES: Final = frozenset({"401", "403", "500"})


class CallUsage:
    """The usage of one call so far. The code that serves the call fills it in."""

    __slots__ = (
        "began", "bucket", "caller", "is_admitted", "metered_received", "metered_sent", "received_bytes", "sent_bytes",
    )  # fmt: skip

    def __init__(self) -> None:
        self.began = time.monotonic()
        self.bucket: BucketRecord | None = None
        self.caller: Principal | None = None
        self.received_bytes = self.sent_bytes = 0
        self.metered_received = self.metered_sent = 0
        self.is_admitted = False

    @property
    def may_cost(self) -> bool:
        """Whether the call counts even though it has not succeeded, or not yet."""
        return self.is_admitted or not is_stranger(self.bucket, self.caller)


current_usage: Final[ContextVar[CallUsage]] = ContextVar("native_call_usage")
"""The usage of the current call. It is set in the call's own task."""


def usage_of_call() -> CallUsage:
    """Return the usage of the current call. Outside of one, as in a request of another region, it is discarded."""
    return current_usage.get(None) or CallUsage()


class CallMetering:
    def __init__(self, meter: UsageMeter, traffic: TrafficCounter) -> None:
        self._meter = meter
        self._traffic = traffic
        self.running: set[CallUsage] = set()
        """The calls in progress. The interceptor adds and removes each."""
        meter.before_take.append(self._count_progress)

    def finish(self, usage: CallUsage, method: str, code: str, seconds: float) -> None:
        status = str(http_status(code))
        if code == "OK" or (code == "CANCELLED" and usage.may_cost):
            self._count(usage, request_class(method))
        elif status in _FAILURES or code == "RESOURCE_EXHAUSTED" or is_stranger(usage.bucket, usage.caller):
            self._meter.count(usage.bucket, usage.caller, RequestClass.FAILED, 0, 0)
        else:
            usage.metered_received = usage.received_bytes  # The upload was refused.
            self._count(usage, request_class(method))
        self._traffic.count(
            usage.bucket,
            0 if usage.caller is None else usage.caller.tenant_id,
            status,
            None if "/Watch" in method else seconds,
            received_bytes=usage.received_bytes,
            sent_bytes=usage.sent_bytes,
        )

    def _count_progress(self) -> None:
        began_before = time.monotonic() - LONG_REQUEST_SECONDS
        for usage in self.running:
            if usage.bucket is not None and usage.may_cost and usage.began <= began_before:
                self._count(usage, None)

    def _count(self, usage: CallUsage, kind: RequestClass | None) -> None:
        received, sent = usage.received_bytes - usage.metered_received, usage.sent_bytes - usage.metered_sent
        usage.metered_received, usage.metered_sent = usage.received_bytes, usage.sent_bytes
        self._meter.count(usage.bucket, usage.caller, kind, received, sent)
