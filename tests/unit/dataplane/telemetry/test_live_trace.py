"""Which requests are shown to somebody who watches them live."""

from __future__ import annotations

import pytest

from dataplane.telemetry.live_trace import WAITING_LIMIT, Trace, Wanted

LINE = {"method": "GET", "operation": "GetObject", "bucket": "photos", "status": "404", "duration_ms": 12.5}


@pytest.mark.parametrize(
    "wanted",
    [
        Wanted(), Wanted(method="get"), Wanted(method="getobject"), Wanted(bucket="photos"), Wanted(status="404"),
        Wanted(status="4"), Wanted(slower_ms=12), Wanted(errors=True),
    ],
)  # fmt: skip
def test_request_that_is_wanted_is_shown(wanted: Wanted) -> None:
    assert wanted.matches(LINE)


@pytest.mark.parametrize(
    "wanted", [Wanted(method="PUT"), Wanted(bucket="photo"), Wanted(status="5"), Wanted(slower_ms=13)]
)
def test_request_that_is_not_wanted_is_not_shown(wanted: Wanted) -> None:
    assert not wanted.matches(LINE)


@pytest.mark.parametrize(("status", "shown"), [("200", False), ("304", False), ("500", True), ("cut", True)])
def test_errors_are_what_failed(status: str, shown: bool) -> None:
    assert Wanted(errors=True).matches({**LINE, "status": status}) is shown


def test_requests_that_are_too_many_are_counted_for_each_watcher() -> None:
    trace = Trace()
    trace.watched = {1: Wanted(), 2: Wanted(bucket="other")}
    for _ in range(WAITING_LIMIT + 5):
        trace.note(LINE)
    taken = trace.take()
    assert (len(taken), len(taken[1].lines), taken[1].left_out) == (1, WAITING_LIMIT, 5)
    assert not trace.take()
