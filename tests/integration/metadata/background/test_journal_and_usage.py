"""The journal's partitions come and go by the hour; the usage of buckets follows the journal and skips nobody."""

from __future__ import annotations

import asyncio
import re
from datetime import UTC, datetime, timedelta
from functools import partial

import psycopg
import pytest

from dataplane.contracts.buckets import Versioning
from dataplane.contracts.objects import NO_CONDITIONS, DeleteItem, ObjectAttributes
from dataplane.contracts.tenant_limits import QuotaUsage
from dataplane.metadata.journal.horizon import OLDEST_WRITER, with_time_bounds
from dataplane.metadata.journal.journal import Journal
from dataplane.metadata.journal.journal_periods import PERIODS_AHEAD, Period
from dataplane.metadata.journal.open_transactions import OpenTransactionMonitor
from dataplane.metadata.journal.usage_rows import CURRENT_USAGE, SINCE, BucketUsage, UsageRows
from dataplane.metadata.store import MetadataStore
from dataplane.metadata.tasks.lease_guard import LeaseLostError
from dataplane.telemetry import metrics
from tests.support.metadata import make_bucket, make_inline, make_joined, make_part, make_sharded, rows, take_lease
from tests.support.waiting import until


def partitions(regional_url: str) -> set[str]:
    return {
        name
        for (name,) in rows(
            regional_url, "SELECT inhrelid::regclass::text FROM pg_inherits WHERE inhparent = 'journal'::regclass"
        )
    }


def insert_event(regional_url: str, created: datetime) -> None:
    with psycopg.connect(regional_url, autocommit=True) as connection:
        connection.execute(
            "INSERT INTO journal (id, created, bucket_id, size, bytes_delta, versions_delta, kind, key, version_id,"
            " etag) VALUES (nextval('journal_id_seq'), %s, 1, 0, 0, 0, 1, 'k', '', '')",
            [created],
        )


HOUR = timedelta(hours=1)
BLOCKED = "SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"


def hour_of(moment: datetime) -> Period:
    begin = moment.replace(minute=0, second=0, microsecond=0)
    return Period(begin, begin + HOUR)


def make_partition(regional_url: str, period: Period) -> None:
    with psycopg.connect(regional_url, autocommit=True) as connection:
        connection.execute(
            f"CREATE TABLE {period.name} PARTITION OF journal FOR VALUES FROM ('{period.begin}') TO ('{period.end}')"
        )


def drop_partitions(regional_url: str) -> None:
    with psycopg.connect(regional_url, autocommit=True) as connection:
        for name in partitions(regional_url) - {"journal_rest"}:
            connection.execute(f"DROP TABLE {name}")
        connection.execute("TRUNCATE journal_rest")  # Rows of earlier tests would prevent new partitions.


async def test_partitions_are_made_ahead_and_dropped_past_retention(
    store: MetadataStore, other_store: MetadataStore, regional_url: str
) -> None:
    now = datetime.now(UTC)
    kept, gone = hour_of(now - timedelta(days=7) + HOUR), hour_of(now - timedelta(days=7) - 2 * HOUR)
    old_day = Period(*(datetime(now.year, now.month, now.day, tzinfo=UTC) - timedelta(days=ago) for ago in (9, 8)))
    too_wide = Period(old_day.end + timedelta(days=8), old_day.end + timedelta(days=10))
    drop_partitions(regional_url)  # The schema's own partitions depend on the day on which it was created.
    for period in (kept, gone, old_day, too_wide):
        make_partition(regional_url, period)
    journal, lease = Journal(store.pool), take_lease(regional_url, "journal")
    await asyncio.gather(journal.maintain(lease), Journal(other_store.pool).maintain(lease))
    await journal.maintain(lease)
    ahead = {hour_of(now + HOUR * number).name for number in range(PERIODS_AHEAD)}
    assert partitions(regional_url) >= {"journal_rest", kept.name} | ahead
    if hour_of(datetime.now(UTC)) != hour_of(now):  # A new hour has begun, which adds a partition.
        ahead.add(hour_of(now + HOUR * (PERIODS_AHEAD + 1)).name)
    assert len(partitions(regional_url) - ahead) <= 3
    assert not partitions(regional_url) & {gone.name, old_day.name, too_wide.name}
    bucket = make_bucket(regional_url)
    await store.put(bucket, make_inline(bucket, "k"))
    [(where,)] = rows(regional_url, "SELECT tableoid::regclass::text FROM journal WHERE bucket_id = %s", [bucket.id])
    assert where in {hour_of(now).name, hour_of(now + HOUR).name}


async def test_a_period_of_another_width_stays_while_it_holds_rows(store: MetadataStore, regional_url: str) -> None:
    now = datetime.now(UTC)
    drop_partitions(regional_url)
    today = Period(*(datetime(now.year, now.month, now.day, tzinfo=UTC) + timedelta(days=ahead) for ahead in (0, 1)))
    make_partition(regional_url, today)
    insert_event(regional_url, now)
    await Journal(store.pool).maintain(take_lease(regional_url, "journal"))
    assert today.name in partitions(regional_url)
    assert hour_of(today.end).name in partitions(regional_url)
    assert hour_of(now).name not in partitions(regional_url)
    assert rows(regional_url, "SELECT count(*) FROM journal WHERE bucket_id = 1") == [(1,)]


async def test_rows_in_the_way_stay_in_the_rest(store: MetadataStore, regional_url: str) -> None:
    now = datetime.now(UTC)
    drop_partitions(regional_url)
    insert_event(regional_url, now + 3 * HOUR)
    insert_event(regional_url, now - timedelta(days=100))
    await Journal(store.pool).maintain(take_lease(regional_url, "journal"))
    assert hour_of(now + 3 * HOUR).name not in partitions(regional_url)
    assert hour_of(now + 4 * HOUR).name in partitions(regional_url)
    assert rows(regional_url, "SELECT created FROM journal_rest WHERE bucket_id = 1") == [(now + 3 * HOUR,)]


async def test_a_put_succeeds_while_the_current_partition_is_attached(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    drop_partitions(regional_url)
    with psycopg.connect(regional_url) as reader:
        reader.execute("SELECT FROM journal_rest")
        maintenance = asyncio.create_task(Journal(store.pool).maintain(take_lease(regional_url, "journal")))
        await until(lambda: rows(regional_url, BLOCKED), "the new partition waits for the reader")
        put = asyncio.create_task(store.put(bucket, make_inline(bucket, "k")))
        await until(lambda: len(rows(regional_url, BLOCKED)) == 2 or put.done(), "the put waits as well")
    await asyncio.gather(maintenance, put)
    assert rows(regional_url, "SELECT key FROM journal WHERE bucket_id = %s", [bucket.id]) == [("k",)]


async def test_attaching_a_later_partition_does_not_block_writers(store: MetadataStore, regional_url: str) -> None:
    journal, lease = Journal(store.pool), take_lease(regional_url, "journal")
    later = hour_of(datetime.now(UTC) + 3 * HOUR)
    drop_partitions(regional_url)
    await journal.maintain(lease)
    with psycopg.connect(regional_url, autocommit=True) as writer:
        writer.execute(f"DROP TABLE {later.name}")
        with writer.transaction():
            writer.execute("LOCK TABLE ONLY journal IN ROW EXCLUSIVE MODE")  # An INSERT takes this lock.
            await journal.maintain(lease)
    assert later.name in partitions(regional_url)


async def test_a_journal_that_is_too_large_loses_its_oldest_parts(store: MetadataStore, regional_url: str) -> None:
    now = datetime.now(UTC)
    old = [hour_of(now - HOUR * ago) for ago in (4, 3, 2)]
    drop_partitions(regional_url)
    for period in old:
        make_partition(regional_url, period)
        insert_event(regional_url, period.begin)
    lease = take_lease(regional_url, "journal")
    await Journal(store.pool, max_bytes=1 << 30).maintain(lease)
    assert {period.name for period in old} <= partitions(regional_url)
    total = "SELECT sum(pg_total_relation_size(inhrelid)) FROM pg_inherits WHERE inhparent = 'journal'::regclass"
    [(size,)] = rows(regional_url, f"{total} AND inhrelid <> 'journal_rest'::regclass")
    await Journal(store.pool, max_bytes=int(size) - 1).maintain(lease)
    assert {period.name for period in old} & partitions(regional_url) == {old[1].name, old[2].name}
    await Journal(store.pool, max_bytes=1).maintain(lease)
    assert not {period.name for period in old} & partitions(regional_url)
    assert hour_of(now + HOUR).name in partitions(regional_url)


async def test_a_partition_in_use_is_left_for_the_next_time(
    store: MetadataStore, regional_url: str, caplog: pytest.LogCaptureFixture
) -> None:
    gone = hour_of(datetime.now(UTC) - timedelta(days=8))
    make_partition(regional_url, gone)
    journal, lease = Journal(store.pool), take_lease(regional_url, "journal")
    await journal.maintain(lease)
    make_partition(regional_url, gone)
    with psycopg.connect(regional_url) as reader:
        reader.execute(f"SELECT FROM {gone.name}")
        await journal.maintain(lease)
    assert gone.name in partitions(regional_url)
    assert "is in use" in caplog.text
    await journal.maintain(lease)
    assert gone.name not in partitions(regional_url)


async def test_usage_follows_the_journal(store: MetadataStore, regional_url: str) -> None:
    usage, lease = UsageRows(store.pool), take_lease(regional_url, "usage")
    plain, versioned = make_bucket(regional_url), make_bucket(regional_url, Versioning.ENABLED)
    for bucket in (plain, versioned):
        await store.put(bucket, make_inline(bucket, "k", b"12345"))
        await store.put(bucket, make_inline(bucket, "k", b"123"))
        await store.put(bucket, make_sharded(bucket, "big"))
        await store.delete(bucket, [DeleteItem("big")])
    await usage.catch_up(lease)
    place = rows(regional_url, "SELECT position_xid::text, position_id FROM journal_cursor WHERE name = 'usage'")
    await usage.catch_up(lease)
    assert (
        rows(regional_url, "SELECT position_xid::text, position_id FROM journal_cursor WHERE name = 'usage'") == place
    )
    assert await usage.of([plain.id, versioned.id, -1]) == {
        plain.id: BucketUsage(plain.id, 1, 3),
        versioned.id: BucketUsage(versioned.id, 4, 8 + (1 << 20)),
    }


async def test_what_quotas_count_is_known_to_the_moment(store: MetadataStore, regional_url: str) -> None:
    """Before and after the roll-up; parts count until their upload ends, and what they became counts once."""
    usage, lease = UsageRows(store.pool), take_lease(regional_url, "usage")
    one, two = make_bucket(regional_url), make_bucket(regional_url, Versioning.ENABLED)
    await store.put(one, make_inline(one, "k", b"12345"))
    await usage.catch_up(lease)
    await store.put(two, make_inline(two, "k", b"123"))
    await store.delete(two, [DeleteItem("k")])
    upload = await store.create_upload(one, "big", ObjectAttributes(), None, None)
    parts = tuple([await store.put_part(one, upload.upload_id, make_part(number, 100)) for number in (1, 2)])
    assert await usage.held([one.id]) == QuotaUsage(1, 205)
    assert await usage.held([one.id, two.id, -1]) == QuotaUsage(3, 208)
    await store.complete_upload(one, upload.upload_id, make_joined(one, "big", parts), NO_CONDITIONS)
    for _ in range(2):
        assert await usage.held([one.id]) == QuotaUsage(2, 205)
        await usage.catch_up(lease)


async def test_a_look_at_a_quota_opens_the_latest_partitions_only(store: MetadataStore, regional_url: str) -> None:
    """Not those of a whole week, which cost more than all that is read there."""
    usage, lease = UsageRows(store.pool), take_lease(regional_url, "usage")
    bucket = make_bucket(regional_url)
    await Journal(store.pool).maintain(take_lease(regional_url, "journal"))
    await store.put(bucket, make_inline(bucket, "k"))
    await usage.catch_up(lease)
    [(since, now)] = await store.pool.read(SINCE, {})
    query = with_time_bounds(CURRENT_USAGE, since, now, until_now=True).decode().replace("%(bucket_ids)s", "'{1}'")
    plan = "\n".join(line for (line,) in rows(regional_url, f"EXPLAIN {query}"))
    partitions_read = set(re.findall(r" on (journal_(?:rest|[\d_]+)) ", plan))
    assert 1 <= len(partitions_read) <= 4, plan


async def test_a_late_commit_is_not_passed_over(store: MetadataStore, regional_url: str) -> None:
    """A transaction that began first and commits last: the roll-up waits below it and takes it in afterwards."""
    usage, lease = UsageRows(store.pool), take_lease(regional_url, "usage")
    bucket = make_bucket(regional_url)
    await usage.catch_up(lease)
    with psycopg.connect(regional_url) as slow:
        slow.execute(
            "INSERT INTO journal (id, bucket_id, size, bytes_delta, versions_delta, kind, key, version_id, etag)"
            " VALUES (nextval('journal_id_seq'), %s, 7, 7, 1, 1, 'slow', '', '')",
            [bucket.id],
        )
        await store.put(bucket, make_inline(bucket, "fast", b"12345"))
        await usage.catch_up(lease)
        assert await usage.of([bucket.id]) == {}
        slow.commit()
    await usage.catch_up(lease)
    assert (await usage.of([bucket.id]))[bucket.id] == BucketUsage(bucket.id, 2, 12)


@pytest.mark.parametrize("limit", [1, 3])
async def test_two_roll_ups_at_once_count_once(
    store: MetadataStore, other_store: MetadataStore, regional_url: str, limit: int
) -> None:
    bucket = make_bucket(regional_url)
    await asyncio.gather(*(store.put(bucket, make_inline(bucket, f"k{number}", b"1")) for number in range(20)))
    lease = take_lease(regional_url, "usage")
    both = (UsageRows(store.pool), UsageRows(other_store.pool))
    await asyncio.gather(*(each.catch_up(lease, limit=limit) for each in both))
    assert (await both[0].of([bucket.id]))[bucket.id] == BucketUsage(bucket.id, 20, 20)


async def test_a_job_without_its_lease_changes_nothing(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    await store.put(bucket, make_inline(bucket, "k"))
    lost = take_lease(regional_url, "usage")
    take_lease(regional_url, "usage")
    before = partitions(regional_url)
    with pytest.raises(LeaseLostError):
        await UsageRows(store.pool).catch_up(lost)
    with pytest.raises(LeaseLostError):
        await Journal(store.pool).maintain(lost)
    assert partitions(regional_url) == before
    assert await UsageRows(store.pool).of([bucket.id]) == {}


async def test_who_holds_readers_back_is_named_once(
    store: MetadataStore, regional_url: str, caplog: pytest.LogCaptureFixture
) -> None:
    find = partial(store.pool.read, OLDEST_WRITER, {})
    patient, strict = OpenTransactionMonitor(find), OpenTransactionMonitor(find, long_seconds=0)
    with psycopg.connect(regional_url, application_name="nightly report") as slow:
        slow.execute("SELECT pg_current_xact_id()")
        await patient.look()
        assert metrics.JOURNAL_HELD_SECONDS._value.get() > 0
        assert not caplog.records
        await strict.look()
        await strict.look()
        named = [(record.application, record.session_pid) for record in caplog.records]  # type: ignore[attr-defined]
        assert named == [("nightly report", slow.info.backend_pid)]
    await strict.look()
    assert metrics.JOURNAL_HELD_SECONDS._value.get() == 0
