"""From the journal to messages: every event once, whoever commits late, whatever ends in between."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from urllib.parse import unquote_plus

import psycopg
import pytest

from dataplane.contracts.buckets import BucketRecord, Versioning
from dataplane.contracts.change_origin import ChangeOrigin, current_origin
from dataplane.contracts.objects import DeleteItem, ObjectAttributes, WriteKind
from dataplane.jobs.steward_jobs import region_periodic_jobs
from dataplane.metadata.journal.journal import Journal
from dataplane.metadata.store import MetadataStore
from dataplane.metadata.tasks.kinds import JournalEvent
from dataplane.metadata.tasks.lease_guard import LeaseLostError
from dataplane.metadata.tasks.lease_rows import LeaseRows
from dataplane.metadata.uploads.upload_cleanup import UploadCleanup
from dataplane.notifications import job as notifications_job
from dataplane.notifications.document import write_subscriptions
from dataplane.notifications.job import NotificationJob, SubscribedBucket
from dataplane.notifications.minio_job import MinioNotificationJob
from dataplane.notifications.minio_messages import minio_message
from dataplane.notifications.rows import MINIO_NAME, NotificationRows
from dataplane.notifications.subscriptions import NotificationDestination, Subscription, carry_over_formats
from dataplane.tasks.changes import SNAPSHOT
from dataplane.tasks.leased import LeaseManager
from tests.integration.metadata.background.test_journal_and_usage import drop_partitions, hour_of, make_partition
from tests.support.doubles.memory_tasks import ManualClock
from tests.support.metadata import make_bucket, make_inline, rows, take_lease
from tests.support.postgres import Databases, django_connected_to
from tests.support.waiting import until

EVER = datetime(2020, 1, 1, tzinfo=UTC)


class Subscriptions:
    """`dataplane.notifications.job.SubscriptionSource` in memory: all that happens in its buckets, to webhook 1."""

    def __init__(self, *buckets: BucketRecord) -> None:
        self.buckets = buckets
        self.events = ("s3:ObjectCreated:*", "s3:ObjectRemoved:*")

    async def bucket_ids(self) -> Sequence[int]:
        return [bucket.id for bucket in self.buckets]

    async def of(self, bucket_ids: Collection[int]) -> Sequence[SubscribedBucket]:
        def document(tenant: str) -> str:
            arn = f"arn:aws:sns::{tenant}:hook"
            return write_subscriptions([Subscription("all", NotificationDestination(arn), self.events, EVER)])

        return [
            SubscribedBucket(each, document(each.tenant_name), {"hook": 1})
            for each in self.buckets
            if each.id in bucket_ids
        ]


@pytest.fixture(autouse=True)
def no_tasks(regional_url: str) -> Iterator[None]:
    yield
    with psycopg.connect(regional_url, autocommit=True) as connection:
        connection.execute("DELETE FROM task WHERE kind IN ('NotifyWebhook', 'PublishEvents')")


def told(regional_url: str) -> list[list[str]]:
    """`event key` of the records, a list a message."""
    payloads = rows(regional_url, "SELECT payload FROM task WHERE kind = 'NotifyWebhook' ORDER BY id")
    return [
        [
            f"{record['eventName']} {unquote_plus(record['s3']['object']['key'])}"
            for record in each["message"]["Records"]
        ]
        for (each,) in payloads
    ]


async def test_each_event_becomes_a_record_once(store: MetadataStore, regional_url: str) -> None:
    bucket, silent = make_bucket(regional_url), make_bucket(regional_url)
    job, lease = NotificationJob(NotificationRows(store.pool), Subscriptions(bucket)), take_lease(regional_url, "n")
    await store.put(bucket, make_inline(bucket, "a"))
    await store.put(silent, make_inline(silent, "a"))
    await store.put(bucket, make_inline(bucket, "b", kind=WriteKind.COPY))
    await store.put(bucket, make_inline(bucket, "b", kind=WriteKind.FORM))
    await store.delete(bucket, [DeleteItem("a")])
    await job.run(lease)
    expected = ["ObjectCreated:Put a", "ObjectCreated:Copy b", "ObjectCreated:Post b", "ObjectRemoved:Delete a"]
    assert told(regional_url) == [expected]
    await job.run(lease)
    assert told(regional_url) == [expected]


async def test_old_rules_keep_their_format_and_the_old_reader_leaves_broker_events(
    store: MetadataStore, regional_url: str
) -> None:
    old = Subscription("old", NotificationDestination("arn:minio:sqs::a:webhook"), ("s3:ObjectCreated:*",), EVER)
    new = replace(old, id="new", destination=NotificationDestination("arn:minio:sqs::a:nats"))
    document = write_subscriptions(carry_over_formats([old], [replace(each, minio_format=True) for each in (old, new)]))
    assert [each["events"] for each in json.loads(document)] == [["s3:ObjectCreated:*"], []]

    class Mixed(Subscriptions):
        async def of(self, bucket_ids: Collection[int]) -> Sequence[SubscribedBucket]:
            return [SubscribedBucket(bucket, document, {"a": 1, "a:nats": 2})]

    bucket, lease = make_bucket(regional_url), take_lease(regional_url, "n")
    for key in ("kept", "gone"):
        await store.put(bucket, make_inline(bucket, key))
    await store.delete(bucket, [DeleteItem("gone")])
    await NotificationJob(NotificationRows(store.pool), Mixed(bucket)).run(lease)
    await MinioNotificationJob(NotificationRows(store.pool, MINIO_NAME), Mixed(bucket)).run(lease)
    assert told(regional_url) == [["ObjectCreated:Put kept", "ObjectCreated:Put gone"]]
    [(payload,)] = rows(regional_url, "SELECT payload FROM task WHERE kind = 'PublishEvents'")
    objects = [each["Records"][0]["s3"]["object"] for each in payload["messages"]]
    assert payload["webhook"] == 2
    assert [(each["key"], bool(each["contentType"])) for each in objects] == [("kept", True), ("gone", False)]


async def test_copies_into_versioned_buckets_are_called_so(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url, Versioning.ENABLED)
    job, lease = NotificationJob(NotificationRows(store.pool), Subscriptions(bucket)), take_lease(regional_url, "n")
    await store.put(bucket, make_inline(bucket, "a"))
    await store.put(bucket, make_inline(bucket, "a", kind=WriteKind.COPY))
    await job.run(lease)
    assert told(regional_url) == [["ObjectCreated:Put a", "ObjectCreated:Copy a"]]


async def test_who_commits_late_is_not_passed_over(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    job, lease = NotificationJob(NotificationRows(store.pool), Subscriptions(bucket)), take_lease(regional_url, "n")
    with psycopg.connect(regional_url) as slow:
        slow.execute(
            "INSERT INTO journal (id, bucket_id, size, bytes_delta, versions_delta, kind, key, version_id, etag)"
            " VALUES (nextval('journal_id_seq'), %s, 0, 0, 0, 1, 'slow', '', '')",
            [bucket.id],
        )
        await store.put(bucket, make_inline(bucket, "quick"))
        await job.run(lease)
        slow.commit()
    await job.run(lease)
    assert sorted(event for message in told(regional_url) for event in message) == [
        "ObjectCreated:Put quick",
        "ObjectCreated:Put slow",
    ]


async def test_a_transaction_in_another_database_holds_nothing_back(
    store: MetadataStore, regional_url: str, module_databases: Databases
) -> None:
    bucket = make_bucket(regional_url)
    job, lease = NotificationJob(NotificationRows(store.pool), Subscriptions(bucket)), take_lease(regional_url, "n")
    with psycopg.connect(module_databases.global_url) as elsewhere:
        elsewhere.execute("SELECT pg_current_xact_id()")
        await store.put(bucket, make_inline(bucket, "a"))
        await job.run(lease)
        assert told(regional_url) == [["ObjectCreated:Put a"]]


async def test_nothing_is_written_while_nobody_listens_and_nothing_missed_then(
    store: MetadataStore, module_databases: Databases, regional_url: str
) -> None:
    bucket, clock = make_bucket(regional_url), ManualClock()
    subscriptions = Subscriptions()
    with django_connected_to(module_databases):
        leases = LeaseRows()
        job = NotificationJob(NotificationRows(store.pool), subscriptions, clock=clock)
        periodic = job.periodic_job(LeaseManager(leases, "test"))
        await store.put(bucket, make_inline(bucket, "before"))
        await periodic.run()
        before = rows(regional_url, "SELECT token FROM lease WHERE name = 'notifications'")
        await store.put(bucket, make_inline(bucket, "a"))
        await periodic.run()
        assert rows(regional_url, "SELECT token FROM lease WHERE name = 'notifications'") == before
        subscriptions.buckets = (bucket,)
        await periodic.run()
        assert told(regional_url) == [["ObjectCreated:Put a"]]
        told_at = rows(regional_url, "SELECT token FROM lease WHERE name = 'notifications'")
        clock.seconds += 60
        await periodic.run()
        assert rows(regional_url, "SELECT token FROM lease WHERE name = 'notifications'") == told_at > before
        subscriptions.buckets = ()
        await store.put(bucket, make_inline(bucket, "b"))
        await periodic.run()
        assert rows(regional_url, "SELECT token FROM lease WHERE name = 'notifications'") > told_at
        await leases.close()


async def test_pages_meet_without_a_gap(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    journal, lease = NotificationRows(store.pool), take_lease(regional_url, "n")
    await NotificationJob(journal, Subscriptions()).run(lease)
    for number in range(7):
        await store.put(bucket, make_inline(bucket, str(number)))
    stretch, keys = await journal.stretch(), []
    while stretch.after != stretch.last:
        page = await journal.first_page(stretch, limit=3)
        keys.append([event.key for event in await journal.events(page, [bucket.id])])
        stretch = stretch._replace(after=page.last)
    assert keys == [["0", "1", "2"], ["3", "4", "5"], ["6"]]


async def test_a_lost_lease_moves_nothing(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    job, lost = NotificationJob(NotificationRows(store.pool), Subscriptions(bucket)), take_lease(regional_url, "n")
    await store.put(bucket, make_inline(bucket, "a"))
    lease = take_lease(regional_url, "n")
    with pytest.raises(LeaseLostError):
        await job.run(lost)
    assert told(regional_url) == []
    await job.run(lease)
    assert told(regional_url) == [["ObjectCreated:Put a"]]


class TwoWebhooks(Subscriptions):
    """Sends the events of the first bucket to webhook 1, and those of the second to webhook 2."""

    arn = "arn:aws:sns::{}:hook"

    async def of(self, bucket_ids: Collection[int]) -> Sequence[SubscribedBucket]:
        found = []
        for number, bucket in enumerate(self.buckets, 1):
            destination = NotificationDestination(self.arn.format(bucket.tenant_name))
            rule = Subscription("all", destination, self.events, EVER, minio_format=destination.is_minio)
            found.append(SubscribedBucket(bucket, write_subscriptions([rule]), {"hook": number}))
        return found


def deliver(regional_url: str, webhook_id: int) -> list[str]:
    """Remove a webhook's messages from the queue, and return the keys of their events."""
    taken = rows(regional_url, f"DELETE FROM task WHERE payload -> 'webhook' = '{webhook_id}' RETURNING payload")
    messages = [message for (each,) in taken for message in each.get("messages") or [each["message"]]]
    return sorted(record["s3"]["object"]["key"] for message in messages for record in message["Records"])


@pytest.mark.parametrize("is_minio", [False, True])
async def test_events_wait_in_the_journal_while_the_queue_is_full(
    store: MetadataStore, regional_url: str, monkeypatch: pytest.MonkeyPatch, is_minio: bool
) -> None:
    monkeypatch.setattr(notifications_job, "UNSENT_LIMIT", 1)
    down, up = make_bucket(regional_url), make_bucket(regional_url)
    subscriptions, lease = TwoWebhooks(down, up), take_lease(regional_url, "n")
    if is_minio:
        subscriptions.arn = "arn:minio:sqs::hook:webhook"

    async def run_after_restart() -> None:
        if is_minio:
            await MinioNotificationJob(NotificationRows(store.pool, MINIO_NAME), subscriptions).run(lease)
        else:
            await NotificationJob(NotificationRows(store.pool), subscriptions).run(lease)

    for key in "abc":
        for bucket in (down, up):
            await store.put(bucket, make_inline(bucket, key))
        await run_after_restart()
        assert deliver(regional_url, 2) == [key]
    assert deliver(regional_url, 1) == ["a"]
    await store.put(down, make_inline(down, "d"))
    await run_after_restart()
    assert deliver(regional_url, 1) == ["b", "c", "d"]
    await store.put(down, make_inline(down, "e"))
    await run_after_restart()
    assert deliver(regional_url, 1) == ["e"]


async def test_a_full_queue_does_not_hold_the_journal_and_the_gap_is_reported(
    store: MetadataStore, regional_url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(notifications_job, "UNSENT_LIMIT", 1)
    bucket, lease, clock = make_bucket(regional_url), take_lease(regional_url, "n"), ManualClock()
    then = datetime.now(UTC) - timedelta(days=9)
    drop_partitions(regional_url)
    make_partition(regional_url, hour_of(then))
    rows(regional_url, "DELETE FROM journal_cursor WHERE name <> 'recount' RETURNING name")
    job = NotificationJob(NotificationRows(store.pool), Subscriptions(bucket), clock=clock)
    for key in ("queued", "lost"):
        await store.put(bucket, make_inline(bucket, key))
        await job.run(lease)
    rows(regional_url, "UPDATE journal SET created = %s RETURNING id", [then])
    rows(regional_url, "UPDATE journal_cursor SET position_created = %s RETURNING name", [then])
    await Journal(store.pool).maintain(lease)
    assert rows(regional_url, "SELECT key FROM journal") == []
    await store.put(bucket, make_inline(bucket, "kept"))

    assert deliver(regional_url, 1) == ["queued"]
    clock.seconds += notifications_job.FULL_RECHECK_SECONDS + 1
    for _ in range(2):
        await job.run(lease)
    [(reason,)] = rows(regional_url, "SELECT last_error FROM task WHERE dead")
    assert f"events from {then:%Y-%m-%d}" in reason
    assert told(regional_url) == [["ObjectCreated:Put kept"]]


async def test_a_database_at_rest_is_only_read(
    store: MetadataStore, module_databases: Databases, regional_url: str
) -> None:
    """Else each job would see the others' writes as changes, and none would ever rest."""
    bucket = make_bucket(regional_url)
    await store.put(bucket, make_inline(bucket, "a"))
    with django_connected_to(module_databases):
        leases = LeaseRows()
        keeper, uploads = LeaseManager(leases, "test"), UploadCleanup(store.pool)
        journal = Journal(store.pool, retention=timedelta(days=7), max_bytes=1 << 40)
        jobs = region_periodic_jobs(
            store.pool, uploads, keeper, journal=journal, abandoned_upload_seconds=0, completed_upload_seconds=60
        )
        jobs.append(NotificationJob(NotificationRows(store.pool), Subscriptions(bucket)).periodic_job(keeper))
        resting = [job for job in jobs if job.rest_seconds > job.every_seconds]
        assert {"usage", "notifications"} <= {job.name for job in resting}

        async def only_reads() -> bool:
            before = await store.pool.read(SNAPSHOT.encode(), {})
            for job in resting:
                await job.run()
            return await store.pool.read(SNAPSHOT.encode(), {}) == before

        assert not await only_reads()
        assert told(regional_url) == [["ObjectCreated:Put a"]]
        await until(only_reads, "a round that writes nothing")
        await leases.close()


@pytest.mark.parametrize("versioning", list(Versioning))
async def test_batched_changes_keep_their_own_caller_and_metadata(
    store: MetadataStore, regional_url: str, versioning: Versioning
) -> None:
    bucket, reader = make_bucket(regional_url, versioning), NotificationRows(store.pool)

    async def write_and_delete(name: str) -> None:
        if name != "unknown":
            current_origin.set(ChangeOrigin(principal=name, address="192.0.2.1", request_id="1"))
        put = await store.put(
            bucket, make_inline(bucket, name, attributes=ObjectAttributes(user_metadata={"by": name}))
        )
        await store.put_tags(bucket, name, None, {"a": "b"})
        await store.delete(bucket, [DeleteItem(name, put.version_id)])

    await asyncio.gather(*map(write_and_delete, ("ann", "unknown", "bob", "zoë")))
    query = (
        "SELECT id, created, bucket_id, kind, key, version_id, size, etag, details FROM journal WHERE bucket_id = %s"
    )
    events = [JournalEvent(*row) for row in rows(regional_url, query, [bucket.id])]
    attributes = await reader.attributes(events)
    assert len(events) == 12
    for event in events:
        [record] = minio_message(event, bucket, attributes.get(event.id))["Records"]
        expected = "" if event.key == "unknown" else event.key
        assert record["userIdentity"]["principalId"] == expected
        if "Created" in record["eventName"]:
            assert record["s3"]["object"]["userMetadata"].get("X-Amz-Meta-By", "") == expected
