"""Which requests are shown to somebody who watches them live."""

from __future__ import annotations

import pytest

from dataplane.telemetry.live_trace import MAX_BUFFERED, LiveTrace, TraceFilter

LINE = {"method": "GET", "operation": "GetObject", "bucket": "photos", "status": "404", "duration_ms": 12.5}


@pytest.mark.parametrize(
    "wanted",
    [
        TraceFilter(), TraceFilter(method="get"), TraceFilter(method="getobject"),
        TraceFilter(bucket="photos"), TraceFilter(status="404"),
        TraceFilter(status="4"), TraceFilter(slower_ms=12), TraceFilter(errors=True),
    ],
)  # fmt: skip
def test_request_that_is_wanted_is_shown(wanted: TraceFilter) -> None:
    assert wanted.matches(LINE)


@pytest.mark.parametrize(
    "wanted",
    [TraceFilter(method="PUT"), TraceFilter(bucket="photo"), TraceFilter(status="5"), TraceFilter(slower_ms=13)],
)
def test_request_that_is_not_wanted_is_not_shown(wanted: TraceFilter) -> None:
    assert not wanted.matches(LINE)


@pytest.mark.parametrize(("status", "shown"), [("200", False), ("304", False), ("500", True), ("cut", True)])
def test_errors_are_what_failed(status: str, shown: bool) -> None:
    assert TraceFilter(errors=True).matches({**LINE, "status": status}) is shown


def test_requests_that_are_too_many_are_counted_for_each_watcher() -> None:
    trace = LiveTrace()
    trace.watched = {1: TraceFilter(), 2: TraceFilter(bucket="other")}
    for _ in range(MAX_BUFFERED + 5):
        trace.note(LINE)
    taken = trace.take()
    assert (len(taken), len(taken[1].lines), taken[1].left_out) == (1, MAX_BUFFERED, 5)
    assert not trace.take()
