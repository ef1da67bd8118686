"""What is counted of requests for the charts, and the percentiles of joined counts."""

from __future__ import annotations

import random
from datetime import UTC, datetime

import pytest

from dataplane.contracts.buckets import BucketRecord
from dataplane.telemetry.traffic import MAX_TRACKED_BUCKETS, REGION, RequestTotals, TrafficCounter, percentile
from s3gateway.accounting import RequestAccounting, RequestOutcome
from s3gateway.authorization.context import RequestContext
from s3gateway.http.request import S3Request
from s3gateway.routing.table import OPERATIONS

NOTHING = {"received_bytes": 0, "sent_bytes": 0}


def bucket(number: int, tenant: int = 1) -> BucketRecord:
    return BucketRecord(number, f"bucket-{number}", tenant, f"tenant-{tenant}", "local", datetime.now(UTC))


def test_request_counts_for_its_bucket_and_the_owner_of_the_bucket() -> None:
    traffic = TrafficCounter(lambda: None)
    traffic.count(bucket(7, tenant=2), 1, "200", 0.01, received_bytes=10, sent_bytes=1)
    traffic.count(bucket(7, tenant=2), 1, "404", 0.01, **NOTHING)
    traffic.count(None, 1, "503", 0.01, **NOTHING)
    traffic.count(None, 0, "403", 0.01, **NOTHING)
    taken = traffic.take("n1")
    counted = {name: (sums.requests, sums.client_errors, sums.server_errors) for name, sums in taken.items()}
    everything = (4, 2, 1)
    assert counted == {
        REGION: everything, "node/n1": everything, "tenant/2": (2, 1, 0), "bucket/7": (2, 1, 0), "tenant/1": (1, 0, 1),
    }  # fmt: skip
    assert (taken["bucket/7"].received_bytes, taken[REGION].sent_bytes) == (10, 1)
    assert traffic.take("n1") == {}


def test_reply_that_broke_off_is_an_error_of_the_server() -> None:
    traffic = TrafficCounter(lambda: None)
    traffic.count(None, 0, "cut", 0.01, **NOTHING)
    traffic.count(None, 0, "304", 0.01, **NOTHING)
    traffic.count(None, 0, "501", 0.01, **NOTHING)
    assert traffic.take("n1")[REGION].server_errors == 1


def test_first_request_after_each_time_is_told() -> None:
    told: list[None] = []
    traffic = TrafficCounter(lambda: told.append(None))
    for _ in range(3):
        traffic.count(bucket(1), 1, "200", 0.1, **NOTHING)
    traffic.take("n1")
    traffic.count(bucket(1), 1, "200", 0.1, **NOTHING)
    assert len(told) == 2


def test_more_buckets_than_are_kept_count_for_their_tenant() -> None:
    traffic = TrafficCounter(lambda: None)
    for number in range(1, MAX_TRACKED_BUCKETS + 101):
        traffic.count(bucket(number), 1, "200", 0.1, **NOTHING)
    taken = traffic.take("n1")
    assert len(taken) == MAX_TRACKED_BUCKETS + 3
    assert taken["tenant/1"].requests == taken[REGION].requests == MAX_TRACKED_BUCKETS + 100


@pytest.mark.parametrize("share", [0.5, 0.99])
def test_percentile_of_two_joined_nodes_is_near_that_of_all_their_requests(share: float) -> None:
    chance = random.Random(16)
    seconds = [chance.lognormvariate(-4, 1.5) for _ in range(20_000)]
    sums = RequestTotals()
    for part in (seconds[:3000], seconds[3000:]):
        traffic = TrafficCounter(lambda: None)
        for each in part:
            traffic.count(None, 0, "200", each, **NOTHING)
        sums.add(traffic.take("n1")[REGION])
    exact = sorted(seconds)[round(share * len(seconds)) - 1]
    assert percentile(sums.latencies, share) == pytest.approx(exact, rel=0.1)


def test_percentile_of_nothing_is_not_known() -> None:
    assert percentile([], 0.5) is None
    assert percentile([0, 0], 0.5) is None


def test_percentile_beyond_the_last_class_is_its_end() -> None:
    sums = RequestTotals()
    sums.latencies[-1] = 1
    assert percentile(sums.latencies, 0.99) == pytest.approx(92.7, rel=0.01)


def test_the_duration_of_a_stream_is_not_charted_as_latency() -> None:
    traffic = TrafficCounter(lambda: None)
    for name in ("GetObject", "ListenNotification", "ListenAllBuckets"):
        operation = next(row for row in OPERATIONS if row.name == name)
        context = RequestContext("", S3Request("GET", b"/", b"", {}), operation)
        RequestAccounting(traffic).record(context, RequestOutcome(), 0)
    totals = traffic.take("n1")[REGION]
    assert (totals.requests, sum(totals.latencies)) == (3, 1)
