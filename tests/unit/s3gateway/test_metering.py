"""What a request costs a bucket's owner if it ends in an unusual way."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.usage import COUNTERS
from dataplane.telemetry.failed_requests import Failure
from dataplane.usage.meter import UsageMeter
from s3gateway.accounting import RequestOutcome
from s3gateway.authorization.context import RequestContext
from s3gateway.http.request import S3Request
from s3gateway.http.stream import no_body
from s3gateway.metering import RequestMetering
from s3gateway.routing.table import OPERATIONS

BUCKET = BucketRecord(1, "photos", 2, "acme", "us-east-1", datetime(2026, 1, 1, tzinfo=UTC))
DENIED = Failure("AccessDenied")


@pytest.mark.parametrize(
    ("operation", "code", "failure", "sizes", "expected"),
    [
        pytest.param("PutObject", "499", DENIED, (500, 0), {"failed_requests": 1}, id="hangs up after a denial"),
        pytest.param("PostObject", "499", None, (500, 0), {"failed_requests": 1}, id="hangs up before its signature"),
        pytest.param("GetObject", "499", None, (0, 0), {"failed_requests": 1}, id="hangs up before a decision"),
        pytest.param("GetObject", "cut", Failure("InternalError"), (0, 9), {"failed_requests": 1}, id="a node fails"),
        pytest.param("GetObject", "499", None, (0, 9), {"read_requests": 1, "sent_bytes": 9}, id="stops a download"),
        pytest.param(
            "PutObject", "499", None, (5, 0), {"write_requests": 1, "received_bytes": 5}, id="stops an upload"
        ),
        pytest.param("GetObject", "403", None, (0, 9), {"read_requests": 1, "sent_bytes": 9}, id="an error document"),
    ],
)
def test_an_anonymous_request_costs_only_what_it_was_allowed_to_transfer(
    operation: str, code: str, failure: Failure | None, sizes: tuple[int, int], expected: dict[str, int]
) -> None:
    meter, outcome, stream = UsageMeter(), RequestOutcome(), no_body()
    [row] = [each for each in OPERATIONS if each.name == operation]
    request = S3Request(row.method, b"/photos/key", b"", {})
    context = RequestContext("ID", request, row, "photos", bucket=BUCKET, failure=failure, for_browser=code == "403")
    outcome.code = code
    stream.received_bytes, outcome.sent_bytes = sizes
    metering = RequestMetering(meter)
    metering.running[outcome] = context, stream
    metering.finish(outcome)
    [counts] = meter.take().values()
    assert {name: count for name, count in zip(COUNTERS, counts, strict=True) if count} == expected
