"""Statistics in the database: sums of several processes, what is stored, and few rows however long a store runs."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta

import pytest

from anvil_site.node.features.monitoring.statistics import ROWS_PER_WRITE, TrafficWriter
from dataplane.contracts.buckets import BucketRecord
from dataplane.errors import MetadataUnavailable
from dataplane.metadata.statistics.statistics_rows import StatisticsRows
from dataplane.metadata.store import MetadataStore
from dataplane.telemetry.traffic import REGION, RequestTotals, bucket_subject, percentile, tenant_subject
from tests.support.metadata import make_bucket, rows, take_lease

SUMS = "SELECT sum(requests)::int, sum(client_errors)::int, sum(received_bytes)::int FROM statistics WHERE subject = %s"
LATENCIES = "SELECT latencies FROM statistics WHERE subject = %s"


def tally(requests: int, latency_class: int = 3) -> RequestTotals:
    made = RequestTotals()
    made.requests = made.latencies[latency_class] = requests
    made.client_errors, made.received_bytes = 1, 100
    return made


@pytest.fixture
def statistics(store: MetadataStore) -> StatisticsRows:
    return StatisticsRows(store.pool)


async def test_workers_that_write_at_once_add_up(
    statistics: StatisticsRows, other_store: MetadataStore, regional_url: str
) -> None:
    others, now = StatisticsRows(other_store.pool), datetime.now(UTC)
    subjects = [f"bucket/{number}" for number in range(500, 550)]

    def add(each: StatisticsRows, subjects: list[str], latency_class: int) -> asyncio.Future[None]:
        sums = {(now, subject): tally(2, latency_class) for subject in subjects}
        return asyncio.ensure_future(each.add(sums))

    await asyncio.gather(
        *(add(statistics, subjects, 3) for _ in range(5)), *(add(others, subjects[::-1], 9) for _ in range(5))
    )
    for subject in subjects:
        assert rows(regional_url, SUMS, [subject]) == [(20, 10, 1000)]
        [(latencies,)] = rows(regional_url, LATENCIES, [subject])
        assert latencies == [0, 0, 0, 10, 0, 0, 0, 0, 0, 10]


async def test_an_interrupted_flush_counts_each_request_once(store: MetadataStore, regional_url: str) -> None:
    class FailingOnce(StatisticsRows):
        calls = 0

        async def add(self, sums: Mapping[tuple[datetime, str], RequestTotals]) -> None:
            self.calls += 1
            if self.calls == 2:
                raise MetadataUnavailable("the primary has failed")
            await super().add(sums)

    writer, count = TrafficWriter(FailingOnce(store.pool), "node"), 3 * ROWS_PER_WRITE
    for number in range(count):
        writer.traffic.count(None, 9_870_000 + number, "200", 0.1, received_bytes=0, sent_bytes=0)
    query = "SELECT count(*), max(requests) FROM statistics WHERE starts_with(subject, %s)"
    await writer.write()
    assert 0 < rows(regional_url, query, ["tenant/987"])[0][0] <= ROWS_PER_WRITE
    await writer.write()
    assert rows(regional_url, query, ["tenant/987"]) == [(count, 1)]


async def test_years_of_requests_leave_few_rows_and_lose_none(statistics: StatisticsRows, regional_url: str) -> None:
    subject, now = "bucket/601", datetime.now(UTC)
    hours = 24 * 364
    await statistics.add({(now - timedelta(hours=hour), subject): tally(1, hour % 7) for hour in range(hours)})
    lease = take_lease(regional_url, "statistics")
    await statistics.downsample(lease, now)
    assert not await statistics.needs_downsampling(now)
    assert rows(regional_url, SUMS, [subject]) == [(hours, hours, hours * 100)]
    assert rows(regional_url, "SELECT count(*) FROM statistics WHERE subject = %s", [subject])[0][0] < 600
    merged = [0.0] * 7
    for (latencies,) in rows(regional_url, LATENCIES, [subject]):
        for place, count in enumerate(latencies):
            merged[place] += count
    assert sum(merged) == hours
    assert percentile(merged, 0.5) == pytest.approx(0.0012, rel=0.05)
    await statistics.downsample(lease, now + timedelta(days=400))
    assert rows(regional_url, SUMS, [subject]) == [(None, None, None)]


async def test_requests_are_kept_by_the_minute_for_an_hour(statistics: StatisticsRows, regional_url: str) -> None:
    subject, now = "bucket/603", datetime.now(UTC).replace(minute=1)
    await statistics.add({(now - timedelta(minutes=age), subject): tally(1) for age in range(82)})
    await statistics.downsample(take_lease(regional_url, "statistics"), now)
    kept = rows(regional_url, "SELECT minutes, requests FROM statistics WHERE subject = %s ORDER BY starts", [subject])
    assert kept == [(10, 10)] * 2 + [(1, 1)] * 62


async def test_client_addresses_are_deleted_after_a_day(statistics: StatisticsRows, regional_url: str) -> None:
    subject, now = "client/10.0.0.1/acme/web", datetime.now(UTC)
    await statistics.add({(now - timedelta(hours=age), subject): tally(age) for age in (20, 30)})
    await statistics.downsample(take_lease(regional_url, "statistics"), now)
    assert rows(regional_url, "SELECT requests FROM statistics WHERE subject = %s", [subject]) == [(20,)]


async def test_last_size_of_a_period_stays_when_its_rows_are_joined(
    statistics: StatisticsRows, regional_url: str
) -> None:
    rows(
        regional_url,
        "INSERT INTO statistics (subject, starts, minutes, stored_bytes) SELECT 'bucket/602', "
        "'2026-01-05 00:00+00'::timestamptz + interval '10 minutes' * n, 10, nullif(n, 20) "
        "FROM generate_series(0, 20) AS n RETURNING 1",
    )
    await statistics.downsample(take_lease(regional_url, "statistics"), datetime(2026, 3, 1, tzinfo=UTC))
    assert rows(regional_url, "SELECT stored_bytes FROM statistics WHERE subject = 'bucket/602'") == [(19,)]


async def test_changed_buckets_are_measured_with_their_tenant_and_the_region(
    statistics: StatisticsRows, regional_url: str
) -> None:
    buckets = [make_bucket(regional_url) for _ in range(3)]
    long_ago, now = datetime(2000, 1, 1, tzinfo=UTC), datetime.now(UTC)

    def hold(bucket: BucketRecord, size: int) -> None:
        rows(
            regional_url,
            "INSERT INTO bucket_usage (bucket_id, versions, bytes) VALUES (%s, 1, %s) ON CONFLICT (bucket_id) DO "
            "UPDATE SET bytes = excluded.bytes, updated = clock_timestamp() RETURNING 1",
            [bucket.id, size],
        )
        rows(
            regional_url,
            "INSERT INTO journal_cursor (name, position_xid, position_id) VALUES ('usage', '0', 0) ON CONFLICT (name) "
            "DO UPDATE SET updated = clock_timestamp() RETURNING 1",
        )

    def stored(subject: str) -> list[tuple[int]]:
        return rows(regional_url, "SELECT stored_bytes FROM statistics WHERE subject = %s", [subject])

    for bucket in buckets[:2]:
        hold(bucket, 10)
    owners = dict(zip([bucket.id for bucket in buckets], [71, 72, 72], strict=True))
    await statistics.measure_stored(owners, long_ago)
    assert [stored(bucket_subject(bucket.id)) for bucket in buckets] == [[(10,)], [(10,)], []]
    assert [stored(subject) for subject in (tenant_subject(71), tenant_subject(72), REGION)] == [
        [(10,)],
        [(10,)],
        [(20,)],
    ]
    assert not await statistics.has_changed(datetime.now(UTC))
    hold(buckets[2], 5)
    assert await statistics.has_changed(now)
    await statistics.measure_stored(owners, now)
    assert [stored(subject)[-1] for subject in (tenant_subject(72), REGION)] == [(15,), (25,)]


async def test_a_tenant_stores_nothing_once_its_last_bucket_is_gone(
    statistics: StatisticsRows, regional_url: str
) -> None:
    bucket, tenant_id = make_bucket(regional_url), 7_654_321
    rows(regional_url, "INSERT INTO bucket_usage (bucket_id, bytes) VALUES (%s, 500) RETURNING 1", [bucket.id])
    stored = "SELECT stored_bytes FROM statistics WHERE subject = %s ORDER BY starts DESC LIMIT 1"
    await statistics.measure_stored({bucket.id: tenant_id}, datetime(2000, 1, 1, tzinfo=UTC), [tenant_id])
    assert rows(regional_url, stored, [tenant_subject(tenant_id)]) == [(500,)]
    await statistics.measure_stored({}, datetime.now(UTC), [tenant_id, tenant_id + 1])
    assert rows(regional_url, stored, [tenant_subject(tenant_id)]) == [(0,)]
    assert rows(regional_url, stored, [tenant_subject(tenant_id + 1)]) == []
