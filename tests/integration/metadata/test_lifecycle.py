"""Lifecycle rules on real rows: what is due goes, and whatever somebody still counts on survives."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from datetime import UTC, datetime, timedelta

import psycopg
import pytest

from dataplane.contracts.buckets import BucketRecord, Versioning
from dataplane.contracts.objects import DeleteItem, DeleteResult, ObjectAttributes
from dataplane.jobs.cleanup.lifecycle import bucket_task, scan
from dataplane.jobs.cleanup.lifecycle.bucket_task import KIND, LifecycleHandler
from dataplane.jobs.cleanup.lifecycle.scan import LifecycleDependencies
from dataplane.jobs.cleanup.lifecycle.schedule import NAME, LifecycleJob
from dataplane.jobs.scans.passes import PassRunner, request_pass
from dataplane.lifecycle.document import write_configuration
from dataplane.lifecycle.rules import (
    Calendar,
    Expiration,
    LifecycleConfig,
    LifecycleRule,
    NoncurrentExpiration,
    RuleFilter,
    Transition,
)
from dataplane.metadata.buckets import lifecycle_queue
from dataplane.metadata.buckets.lifecycle_queue import LifecycleQueue
from dataplane.metadata.listings.inventory import Inventory
from dataplane.metadata.store import MetadataStore
from dataplane.metadata.tasks.kinds import JournalKind
from dataplane.metadata.tasks.lease_rows import LeaseRows
from dataplane.metadata.tasks.task_rows import TaskRows
from dataplane.metadata.uploads.upload_cleanup import UploadCleanup
from dataplane.metadata.versions import expiry
from dataplane.metadata.versions.expiry import ExpiryRows
from dataplane.replication.job import key_task
from dataplane.replication.rules import ReplicationConfig, ReplicationRule
from dataplane.runtime import failpoints
from dataplane.tasks.leased import LeaseManager
from tests.support.metadata import (
    assert_consistent,
    make_bucket,
    make_inline,
    make_part,
    make_sharded,
    rows,
)
from tests.support.postgres import Databases, django_connected_to

ALL = RuleFilter()
PLAIN = ObjectAttributes()
AT_ONCE = Expiration(date=datetime(2020, 1, 1, tzinfo=UTC))
EXPIRE_ALL = LifecycleRule("all", True, ALL, expiration=AT_ONCE)
PURGE = LifecycleRule("purge", True, ALL, expiration=Expiration(days=3, all_versions=True))
PURGE_DELETED = LifecycleRule("deleted", True, ALL, delete_marker_days=3)
PAST_ONES = LifecycleRule("past", True, ALL, noncurrent_expiration=NoncurrentExpiration(1))


class Rules:
    """`BucketRules` in memory. `meanwhile` runs once, after a page was read and before anything of it is deleted."""

    def __init__(self) -> None:
        self.buckets: dict[int, tuple[BucketRecord, str]] = {}
        self.replications: dict[int, ReplicationConfig] = {}
        self.looks = 0
        self.meanwhile: Callable[[], Awaitable[object]] | None = None

    def put(self, bucket: BucketRecord, *rules: LifecycleRule) -> None:
        self.buckets[bucket.id] = bucket, write_configuration(LifecycleConfig(rules))

    async def page(self, from_id: int, changed_since: datetime | None, limit: int) -> list[tuple[int, str, str]]:
        return sorted((each.id, each.name, text) for each, text in self.buckets.values() if each.id >= from_id)[:limit]

    async def of_bucket(self, bucket_id: int) -> tuple[BucketRecord, str] | None:
        self.looks += 1
        if self.looks == 2 and self.meanwhile is not None:
            await self.meanwhile()
        return self.buckets.get(bucket_id)

    async def replication(self, bucket_id: int) -> ReplicationConfig | None:
        return self.replications.get(bucket_id)


class RunningQueue(LifecycleQueue):
    """Runs the tasks when the pass asks whether any remain."""

    take_turn: Callable[[], Awaitable[int]]

    async def has_active_tasks(self) -> bool:
        while await super().has_active_tasks():
            assert await self.take_turn()
        return False


class Bench:
    def __init__(self, store: MetadataStore, leases: LeaseRows, regional_url: str) -> None:
        self.store, self.leases, self.url = store, leases, regional_url
        self.rules = Rules()
        pool = store.pool
        self.tasks, self.queue = TaskRows(pool, "test"), RunningQueue(pool)
        self.queue.take_turn = self.take_turn
        self.turns: list[int] = []
        reach = LifecycleDependencies(
            self.rules, ExpiryRows(pool), Inventory(pool), UploadCleanup(pool), self.queue, Calendar()
        )
        self.handler = LifecycleHandler(reach)
        self.job = LifecycleJob(reach, PassRunner(leases, LeaseManager(leases, "test")))

    async def take_turn(self, nodes: int = 1) -> int:
        """Run up to one task for each node at the same time, and return their number."""
        tasks = await self.tasks.claim(KIND, nodes, 60)
        self.turns += [task.payload["bucket"] for task in tasks]
        try:
            await asyncio.gather(*(self.handler.run(task.payload) for task in tasks))
        except OSError:
            await self.tasks.release(*tasks)
            raise
        return sum([await self.tasks.complete(task) for task in tasks])

    async def enqueue(self, bucket: BucketRecord, *rules: LifecycleRule, pass_began: float = 1) -> None:
        self.rules.put(bucket, *rules)
        await self.queue.enqueue([bucket_task.bucket_task(bucket.id, pass_began)])

    async def finish(self) -> dict[str, int]:
        """Run all tasks, and return their counts."""
        while await self.take_turn():
            pass
        return await self.queue.take_counts()

    async def filled_bucket(self, count: int) -> BucketRecord:
        bucket = make_bucket(self.url)
        await asyncio.gather(*(self.put(bucket, f"k{number:02}") for number in range(count)))
        return bucket

    async def carry_out(self, bucket: BucketRecord, *rules: LifecycleRule) -> dict[str, int]:
        """One pass; what it counted."""
        self.rules.put(bucket, *rules)
        assert await request_pass(self.leases, NAME, "test")
        await self.job.run()
        cursor = await self.leases.read_cursor(NAME)
        assert cursor["began"] is None
        counts: dict[str, int] = cursor["last"]["counts"]
        return counts

    def age(self, bucket: BucketRecord, days: int = 10) -> None:
        with psycopg.connect(self.url, autocommit=True) as connection:
            for table in ("object_version", "upload"):
                connection.execute(
                    f"UPDATE {table} SET created = created - make_interval(days => %s) WHERE bucket_id = %s",
                    [days, bucket.id],
                )

    async def versions(self, bucket: BucketRecord) -> list[tuple[str, str]]:
        page = await self.store.list_versions(bucket)
        return [(each.key, "marker" if each.delete_marker else each.etag) for each in page.versions]

    async def put(self, bucket: BucketRecord, key: str, etag: str = "", **attributes: object) -> str | None:
        new = make_inline(bucket, key, etag=etag or key, attributes=ObjectAttributes(**attributes))  # type: ignore[arg-type]
        return (await self.store.put(bucket, new)).version_id


@pytest.fixture
async def bench(store: MetadataStore, module_databases: Databases) -> AsyncIterator[Bench]:
    with django_connected_to(module_databases):
        leases = LeaseRows()
        yield Bench(store, leases, module_databases.regional_url)
        await leases.close()


@pytest.fixture(autouse=True)
def long_turns(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(scan, "TURN_SECONDS", 3600)


@pytest.fixture
def short_turns(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(scan, "TURN_SECONDS", 0)
    monkeypatch.setattr(scan, "PAGE_SIZE", 3)


def journal_kinds(bench: Bench, bucket: BucketRecord) -> list[JournalKind]:
    found = rows(bench.url, "SELECT kind FROM journal WHERE bucket_id = %s ORDER BY id", [bucket.id])
    return [JournalKind(kind) for (kind,) in found]


async def test_objects_expire_and_their_space_comes_back(bench: Bench) -> None:
    bucket = make_bucket(bench.url)
    await bench.store.put(bucket, make_sharded(bucket, "logs/large"))
    for key in ("logs/old", "other"):
        await bench.put(bucket, key)
    bench.age(bucket)
    await bench.put(bucket, "logs/young")
    before = rows(bench.url, "SELECT count(*) FROM task WHERE kind = 'DeleteObject'")[0][0]
    rule = LifecycleRule("r", True, RuleFilter("logs/"), expiration=Expiration(days=5))
    assert await bench.carry_out(bucket, rule) == {"object": 2}
    assert await bench.versions(bucket) == [("logs/young", "logs/young"), ("other", "other")]
    assert rows(bench.url, "SELECT count(*) FROM task WHERE kind = 'DeleteObject'") == [(before + 1,)]
    assert journal_kinds(bench, bucket)[-2:] == [JournalKind.EXPIRED] * 2
    assert_consistent(bench.url)


@pytest.mark.parametrize(
    ("rule", "counts"),
    [
        (PAST_ONES, {"version": 3}),
        (LifecycleRule("old", True, ALL, expiration=Expiration(days=5)), {"object": 3}),
        (LifecycleRule("alone", True, ALL, expiration=Expiration(expired_marker=True)), {"marker": 1}),
        (LifecycleRule("never", True, ALL, expiration=Expiration(days=2**31 - 1)), {}),
    ],
)
@pytest.mark.usefixtures("short_turns")
async def test_skipping_young_keys_misses_nothing_that_is_due(
    bench: Bench, monkeypatch: pytest.MonkeyPatch, rule: LifecycleRule, counts: dict[str, int]
) -> None:
    monkeypatch.setattr(scan, "PAGE_SIZE", 2)
    monkeypatch.setattr(expiry, "MAX_SKIPPED_KEYS", 3)
    monkeypatch.setattr(lifecycle_queue, "PROBED_ROWS", 5)
    bucket = make_bucket(bench.url, Versioning.ENABLED)
    for key in ("b", "b", "b", "d", "h", "h"):
        await bench.put(bucket, key)
    bench.age(bucket)
    await bench.store.delete(bucket, [DeleteItem("f")])
    for key in (f"{letter}{number}" for letter in "aceg" for number in range(7)):
        await bench.put(bucket, key)
    assert await bench.carry_out(bucket, rule) == counts


async def test_what_does_not_match_by_tag_or_size_survives(bench: Bench) -> None:
    bucket = make_bucket(bench.url)
    await bench.put(bucket, "tagged", tags={"keep": "no", "x": "y"})
    await bench.put(bucket, "tagged otherwise", tags={"keep": "yes"})
    await bench.put(bucket, "untagged")
    await bench.store.put(bucket, make_inline(bucket, "long", b"x" * 100, etag="long"))
    by_tag = LifecycleRule("tag", True, RuleFilter(tags=(("keep", "no"),)), expiration=AT_ONCE)
    by_size = LifecycleRule("size", True, RuleFilter(larger_than=99), expiration=AT_ONCE)
    assert await bench.carry_out(bucket, by_tag, by_size) == {"object": 2}
    assert [key for key, _ in await bench.versions(bucket)] == ["tagged otherwise", "untagged"]


async def test_with_versioning_an_expired_object_is_hidden(bench: Bench) -> None:
    for versioning, left in (
        (Versioning.ENABLED, [("k", "marker"), ("k", "k")]),
        (Versioning.SUSPENDED, [("k", "marker")]),
    ):
        bucket = make_bucket(bench.url, versioning)
        await bench.put(bucket, "k")
        assert await bench.carry_out(bucket, EXPIRE_ALL) == {"object": 1}
        assert await bench.versions(bucket) == left
        assert journal_kinds(bench, bucket)[-1] is JournalKind.EXPIRED_MARKER
        del bench.rules.buckets[bucket.id]
    assert_consistent(bench.url)


async def test_past_versions_go_but_the_newest_and_the_protected(bench: Bench) -> None:
    bucket = make_bucket(bench.url, Versioning.ENABLED, object_lock=True)
    later = datetime.now(UTC) + timedelta(days=1)
    await bench.put(bucket, "k", "held", legal_hold=True)
    await bench.put(bucket, "k", "retained", retain_until=later, lock_mode="GOVERNANCE")
    await bench.put(bucket, "k", "was retained", retain_until=later - timedelta(days=2), lock_mode="COMPLIANCE")
    for etag in ("fourth", "third", "second", "current"):
        await bench.put(bucket, "k", etag)
    bench.age(bucket)
    keep_two = LifecycleRule("r", True, ALL, noncurrent_expiration=NoncurrentExpiration(5, 2))
    assert await bench.carry_out(bucket, keep_two) == {"version": 2, "locked": 2}
    left = ["current", "second", "third", "retained", "held"]
    assert [etag for _, etag in await bench.versions(bucket)] == left
    assert_consistent(bench.url)


async def test_objects_move_to_colder_classes_and_never_back(bench: Bench) -> None:
    bucket = make_bucket(bench.url, Versioning.ENABLED)
    await bench.put(bucket, "k", "past")
    await bench.put(bucket, "k", "current")
    await bench.put(bucket, "cold", storage_class="GLACIER_IR")
    bench.age(bucket)
    rule = LifecycleRule(
        "r",
        True,
        RuleFilter(larger_than=1),
        transitions=(Transition("INTELLIGENT_TIERING", 5), Transition("GLACIER_IR", 50)),
        noncurrent_transitions=(Transition("GLACIER_IR", 1),),
    )
    for counts in ({"moved": 2}, {}):
        assert await bench.carry_out(bucket, rule) == counts
        classes = {each.etag: each.storage_class for each in (await bench.store.list_versions(bucket)).versions}
        assert classes == {"past": "GLACIER_IR", "current": "INTELLIGENT_TIERING", "cold": "GLACIER_IR"}
    assert_consistent(bench.url)


async def test_a_lock_that_comes_after_the_look_holds(bench: Bench) -> None:
    bucket = make_bucket(bench.url, Versioning.ENABLED, object_lock=True)
    await bench.put(bucket, "k", "past")
    await bench.put(bucket, "k", "current")
    bench.age(bucket)

    async def lock() -> None:
        rows(bench.url, "UPDATE object_version SET legal_hold = true WHERE bucket_id = %s RETURNING id", [bucket.id])

    bench.rules.meanwhile = lock
    assert await bench.carry_out(bucket, PAST_ONES) == {"locked": 1}
    assert [etag for _, etag in await bench.versions(bucket)] == ["current", "past"]


@pytest.mark.parametrize("versioning", list(Versioning))
async def test_an_object_that_is_replaced_meanwhile_survives(bench: Bench, versioning: Versioning) -> None:
    bucket = make_bucket(bench.url, versioning)
    await bench.put(bucket, "k", "old")
    await bench.put(bucket, "tagged", tags={"a": "1"})

    async def replace() -> None:
        await bench.put(bucket, "k", "new")
        await bench.store.put_tags(bucket, "tagged", None, {})

    bench.rules.meanwhile = replace
    by_tag = LifecycleRule("tag", True, RuleFilter(tags=(("a", "1"),)), expiration=AT_ONCE)
    everything = LifecycleRule("k", True, RuleFilter("k"), expiration=AT_ONCE)
    assert await bench.carry_out(bucket, everything, by_tag) == {"changed": 2}
    for key, etag in (("k", "new"), ("tagged", "tagged")):
        found = await bench.store.lookup(bucket, key)
        assert found is not None
        assert (found.etag, found.delete_marker) == (etag, False)


@pytest.mark.parametrize("versioning", list(Versioning))
async def test_a_put_beside_the_delete_is_never_lost(
    bench: Bench, other_store: MetadataStore, versioning: Versioning
) -> None:
    bucket = make_bucket(bench.url, versioning)
    temporary = LifecycleRule("r", True, RuleFilter(tags=(("a", "1"),)), expiration=AT_ONCE)
    for turn in range(20):
        key = f"k{turn}"
        await bench.put(bucket, key, "old", tags={"a": "1"})
        new = make_inline(bucket, key, etag="new")
        await asyncio.gather(other_store.put(bucket, new), bench.carry_out(bucket, temporary))
        found = await bench.store.lookup(bucket, key)
        assert found is not None
        assert found.etag == "new"
    assert_consistent(bench.url)


@pytest.mark.parametrize("at_once", [1, 1000])
async def test_an_object_that_is_restored_meanwhile_survives(
    bench: Bench, monkeypatch: pytest.MonkeyPatch, at_once: int
) -> None:
    """Its version was a past one below a marker; without the marker it is the object again."""
    monkeypatch.setattr(scan, "PAGE_SIZE", at_once)
    bucket = make_bucket(bench.url, Versioning.ENABLED)
    await bench.put(bucket, "k")
    [marker] = await bench.store.delete(bucket, [DeleteItem("k")])
    assert isinstance(marker, DeleteResult)
    bench.age(bucket)

    async def restore() -> None:
        await bench.store.delete(bucket, [DeleteItem("k", marker.version_id)])

    bench.rules.meanwhile = restore
    await bench.carry_out(bucket, PAST_ONES)
    assert await bench.versions(bucket) == [("k", "k")]


async def test_markers_that_hide_nothing_go(bench: Bench) -> None:
    bucket = make_bucket(bench.url, Versioning.ENABLED)
    for key in ("alone", "hiding", "covered"):
        if key == "hiding":
            await bench.put(bucket, key)
        await bench.store.delete(bucket, [DeleteItem(key)])
    bench.rules.meanwhile = lambda: bench.put(bucket, "covered")
    rule = LifecycleRule("r", True, ALL, expiration=Expiration(expired_marker=True))
    assert await bench.carry_out(bucket, rule) == {"marker": 1, "changed": 1}
    left = [("covered", "covered"), ("covered", "marker"), ("hiding", "marker"), ("hiding", "hiding")]
    assert await bench.versions(bucket) == left
    assert_consistent(bench.url)


@pytest.mark.parametrize("page_size", [1, 1000])
@pytest.mark.parametrize(("rule", "purged"), [(PURGE, {"a", "z"}), (PURGE_DELETED, {"deleted"})])
@pytest.mark.usefixtures("short_turns")
async def test_the_current_version_decides_whether_all_versions_expire(
    bench: Bench, monkeypatch: pytest.MonkeyPatch, rule: LifecycleRule, purged: set[str], page_size: int
) -> None:
    monkeypatch.setattr(scan, "PAGE_SIZE", page_size)
    bucket = make_bucket(bench.url, Versioning.ENABLED)
    for key in ("a", "b-rewritten", "deleted", "just-deleted", "z") * 2:
        await bench.put(bucket, key)
    await bench.store.delete(bucket, [DeleteItem("deleted")])
    bench.age(bucket)
    await bench.put(bucket, "b-rewritten")
    await bench.store.delete(bucket, [DeleteItem("just-deleted")])
    before = await bench.versions(bucket)
    await bench.carry_out(bucket, rule)
    assert await bench.versions(bucket) == [each for each in before if each[0] not in purged]
    assert_consistent(bench.url)


async def test_expiring_all_versions_respects_locks_and_concurrent_writes(bench: Bench) -> None:
    bucket = make_bucket(bench.url, Versioning.ENABLED)
    for key, etag in (("a", "held"), ("a", "free"), ("b", "old"), ("b", "held"), ("c", "old"), ("c", "due")):
        await bench.put(bucket, key, etag)
    await bench.store.delete(bucket, [DeleteItem("a")])
    hold = "UPDATE object_version SET legal_hold = true WHERE bucket_id = %s AND etag = 'held' RETURNING id"
    rows(bench.url, hold, [bucket.id])
    bench.age(bucket)
    bench.rules.meanwhile = lambda: bench.put(bucket, "c", "new")
    await bench.carry_out(bucket, PURGE, PURGE_DELETED)
    assert [etag for _, etag in await bench.versions(bucket)] == ["marker", "held", "held", "old", "new", "due", "old"]


@pytest.mark.usefixtures("short_turns")
async def test_pages_change_nothing(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(scan, "PAGE_SIZE", 2)
    bucket = make_bucket(bench.url, Versioning.ENABLED)
    for key in ("a", "b", "c"):
        for number in range(7):
            await bench.put(bucket, key, f"{key}{number}")
    bench.age(bucket)
    rule = LifecycleRule("r", True, ALL, noncurrent_expiration=NoncurrentExpiration(1, 3))
    assert await bench.carry_out(bucket, rule) == {"version": 9}
    assert [etag for _, etag in await bench.versions(bucket)] == [f"{key}{n}" for key in "abc" for n in (6, 5, 4, 3)]


async def test_a_failed_batch_is_counted_as_far_as_it_was_applied(bench: Bench) -> None:
    bucket = await bench.filled_bucket(12)
    bench.age(bucket)
    expire = LifecycleRule("r", True, RuleFilter("k0"), expiration=AT_ONCE)
    move = LifecycleRule("m", True, RuleFilter(larger_than=1), transitions=(Transition("GLACIER_IR", 1),))
    await bench.enqueue(bucket, expire, move)
    with failpoints.armed("metadata.before_commit", failpoints.on_hit(2, failpoints.failing(5))):
        with pytest.raises(OSError, match="Input"):
            await bench.handler.run({"bucket": bucket.id})
    assert await bench.queue.take_counts() == {"object": 10}
    assert await bench.finish() == {"moved": 2}


async def test_buckets_with_nothing_due_get_no_task(bench: Bench) -> None:
    bucket = make_bucket(bench.url, Versioning.ENABLED)
    for key in "aab":
        await bench.put(bucket, key)
    await bench.store.create_upload(bucket, "upload", PLAIN)
    rule = LifecycleRule("r", True, ALL, expiration=Expiration(days=1), abort_upload_days=1)
    assert (await bench.carry_out(bucket, rule, PAST_ONES, PURGE_DELETED), bench.turns) == ({}, [])


@pytest.mark.usefixtures("short_turns")
async def test_a_large_bucket_does_not_delay_a_small_one(bench: Bench) -> None:
    large, small = await bench.filled_bucket(20), await bench.filled_bucket(1)
    bench.rules.put(large, EXPIRE_ALL)
    assert await bench.carry_out(small, EXPIRE_ALL) == {"object": 21}
    assert small.id in bench.turns[:2]
    assert bench.turns.count(large.id) > 5


@pytest.mark.usefixtures("short_turns")
async def test_several_nodes_share_a_large_bucket(bench: Bench, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in (("BUSY_ACTIONS", 1), ("RANGE_KEYS", 5), ("MAX_RANGES", 3)):
        monkeypatch.setattr(bucket_task, name, value)
    bucket = await bench.filled_bucket(60)
    await bench.store.create_upload(bucket, "k00", PLAIN)
    bench.age(bucket)
    rules = [LifecycleRule(n, True, RuleFilter(f"k{n}"), expiration=AT_ONCE, abort_upload_days=1) for n in "01345"]
    await bench.enqueue(bucket, *rules)
    most = 0
    while running := await bench.take_turn(nodes=10):
        most = max(most, running)
    assert (most, await bench.finish()) == (4, {"object": 50, "upload": 1})
    assert [key for key, _ in await bench.versions(bucket)] == [f"k2{number}" for number in range(10)]


@pytest.mark.usefixtures("short_turns")
@pytest.mark.parametrize("cause", ["new rules", "next pass"])
async def test_an_unfinished_scan_returns_to_the_first_key(bench: Bench, cause: str) -> None:
    bucket = await bench.filled_bucket(6)
    await bench.enqueue(bucket, EXPIRE_ALL)
    if cause == "next pass":
        bench.rules.meanwhile = lambda: bench.enqueue(bucket, EXPIRE_ALL, pass_began=2)
    await bench.take_turn()
    await bench.put(bucket, "a")
    if cause == "new rules":
        bench.rules.put(bucket, EXPIRE_ALL, PAST_ONES)
    assert await bench.finish() == {"object": 7}


@pytest.mark.usefixtures("short_turns")
@pytest.mark.parametrize("change", ["removed", "narrowed"])
async def test_queued_ranges_do_not_apply_old_rules(bench: Bench, monkeypatch: pytest.MonkeyPatch, change: str) -> None:
    monkeypatch.setattr(bucket_task, "BUSY_ACTIONS", 1)
    monkeypatch.setattr(bucket_task, "RANGE_KEYS", 5)
    bucket = await bench.filled_bucket(20)
    await bench.enqueue(bucket, EXPIRE_ALL)
    await bench.take_turn()
    assert rows(bench.url, "SELECT FROM task WHERE payload ->> 'range' IS NOT NULL")
    expected = await bench.versions(bucket)
    if change == "removed":
        del bench.rules.buckets[bucket.id]
    else:
        bench.rules.put(bucket, LifecycleRule("one", True, RuleFilter("k05"), expiration=AT_ONCE))
        expected.remove(("k05", "k05"))
    await bench.finish()
    assert await bench.versions(bucket) == expected


async def test_overlapping_scans_apply_each_action_once(bench: Bench) -> None:
    """A node of release 0.3 scans a bucket regardless of its tasks."""
    bucket = make_bucket(bench.url, Versioning.ENABLED)
    for etag in ("third", "second", "current"):
        await bench.put(bucket, "k", etag)
    bench.age(bucket)
    rule = LifecycleRule("r", True, ALL, expiration=AT_ONCE, noncurrent_expiration=NoncurrentExpiration(5, 1))
    bench.rules.meanwhile = lambda: bench.handler.run({"bucket": bucket.id})
    assert await bench.carry_out(bucket, rule) == {"object": 1, "version": 1, "changed": 2}
    assert [etag for _, etag in await bench.versions(bucket)] == ["marker", "current", "second"]
    assert_consistent(bench.url)


async def test_unreadable_rules_are_logged_and_stop_nobody_else(bench: Bench, caplog: pytest.LogCaptureFixture) -> None:
    unreadable, bucket = await bench.filled_bucket(1), await bench.filled_bucket(1)
    bench.rules.buckets[unreadable.id] = unreadable, "of a newer version"
    assert await bench.carry_out(bucket, EXPIRE_ALL) == {"object": 1}
    assert "Lifecycle rules cannot be read" in caplog.text


async def test_an_object_that_is_replaced_meanwhile_keeps_its_class(bench: Bench) -> None:
    bucket = await bench.filled_bucket(2)
    bench.age(bucket)
    bench.rules.meanwhile = lambda: bench.put(bucket, "k00")
    rule = LifecycleRule("r", True, RuleFilter(larger_than=1), transitions=(Transition("GLACIER_IR", 1),))
    assert await bench.carry_out(bucket, rule) == {"moved": 1, "changed": 1}
    listed = (await bench.store.list_versions(bucket)).versions
    assert [each.storage_class for each in listed] == ["STANDARD", "GLACIER_IR"]


async def test_rules_that_are_taken_away_meanwhile_are_not_carried_out(bench: Bench) -> None:
    bucket, other = make_bucket(bench.url), make_bucket(bench.url)
    await bench.put(bucket, "k")
    await bench.put(other, "k")

    async def take_away() -> None:
        del bench.rules.buckets[bucket.id]

    bench.rules.meanwhile = take_away
    bench.rules.put(other, EXPIRE_ALL)
    assert await bench.carry_out(bucket, EXPIRE_ALL) == {"object": 1}
    assert (await bench.versions(bucket), await bench.versions(other)) == ([("k", "k")], [])


async def test_a_node_that_paused_after_reading_the_rules_deletes_nothing(bench: Bench) -> None:
    bucket = await bench.filled_bucket(1)
    await bench.enqueue(bucket, EXPIRE_ALL)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(scan, "RULES_LIFETIME", timedelta(0))
        await bench.take_turn()
    assert await bench.versions(bucket) == [("k00", "k00")]
    assert await bench.finish() == {"object": 1}


@pytest.mark.usefixtures("short_turns")
async def test_uploads_are_aborted_also_while_parts_come(bench: Bench) -> None:
    bucket = make_bucket(bench.url)
    for key in ("tmp/old", "old"):
        await bench.store.create_upload(bucket, key, PLAIN)
    bench.age(bucket)
    young = await bench.store.create_upload(bucket, "tmp/young", PLAIN)
    uploads = (await bench.store.list_uploads(bucket)).uploads
    for upload in uploads:
        await bench.store.put_part(bucket, upload.upload_id, make_part(1))
    rule = LifecycleRule("r", True, RuleFilter("tmp/"), abort_upload_days=7)
    assert await bench.carry_out(bucket, rule) == {"upload": 1}
    left = [(upload.key, upload.upload_id) for upload in (await bench.store.list_uploads(bucket)).uploads]
    assert left == [("old", uploads[0].upload_id), ("tmp/young", young.upload_id)]
    assert_consistent(bench.url)


async def test_rules_still_run_after_a_clock_that_was_ahead_is_corrected(bench: Bench) -> None:
    bucket = make_bucket(bench.url)
    await bench.carry_out(bucket, EXPIRE_ALL)
    next_year = "UPDATE lease SET cursor = jsonb_set(cursor, '{last,began}', %s) WHERE name = %s RETURNING 1"
    assert rows(bench.url, next_year, [str(datetime.now(UTC).timestamp() + 365 * 86400), NAME])
    await bench.put(bucket, "k")
    await bench.job.run()
    assert await bench.versions(bucket) == []


async def test_a_bucket_that_is_gone_does_not_stop_the_pass(bench: Bench) -> None:
    gone, bucket = make_bucket(bench.url), make_bucket(bench.url)
    await bench.put(gone, "k")
    await bench.put(bucket, "k")
    rows(bench.url, "UPDATE bucket_state SET deleted = true WHERE bucket_id = %s RETURNING 1", [gone.id])
    bench.rules.put(gone, EXPIRE_ALL)
    assert await bench.carry_out(bucket, EXPIRE_ALL) == {"object": 1}


def replicating(bench: Bench, bucket: BucketRecord, prefix: str) -> None:
    rule = ReplicationRule("r", True, RuleFilter(prefix), "copies", datetime(2020, 1, 1, tzinfo=UTC), markers=True)
    bench.rules.replications[bucket.id] = ReplicationConfig((rule,), "")


def set_status(bench: Bench, bucket: BucketRecord, key: str, status: str) -> None:
    query = "UPDATE object_version SET replication = %s WHERE bucket_id = %s AND key = %s RETURNING 1"
    assert rows(bench.url, query, [status, bucket.id, key])


@pytest.mark.parametrize(
    ("rule", "outcome"),
    [
        (EXPIRE_ALL, "object"),
        (PAST_ONES, "version"),
        (LifecycleRule("cold", True, ALL, transitions=(Transition("GLACIER_IR", days=1),)), "moved"),
    ],
)
async def test_rules_wait_for_replication(bench: Bench, rule: LifecycleRule, outcome: str) -> None:
    bucket = make_bucket(bench.url, Versioning.ENABLED)
    replicating(bench, bucket, "r/")
    for key in ("r/new", "r/failed", "r/changed", "r/completed", "r/replica", "uncovered") * 2:
        await bench.put(bucket, key)
    rows(bench.url, "UPDATE object_version SET size = 200000 WHERE bucket_id = %s RETURNING 1", [bucket.id])
    for key, status in (
        ("failed", "FAILED"),
        ("changed", "COMPLETED"),
        ("completed", "COMPLETED"),
        ("replica", "REPLICA"),
    ):
        set_status(bench, bucket, f"r/{key}", status)
    for version in (await bench.store.list_versions(bucket, prefix="r/changed")).versions:
        await bench.store.put_tags(bucket, version.key, version.version_id, {"a": "b"})
    bench.age(bucket)
    assert await bench.carry_out(bucket, rule) == {outcome: 3, "unreplicated": 3}
    del bench.rules.replications[bucket.id]
    assert await bench.carry_out(bucket, rule) == {outcome: 3}


async def test_a_delete_marker_stays_until_it_is_replicated_unless_a_rule_wrote_it(bench: Bench) -> None:
    bucket = make_bucket(bench.url, Versioning.ENABLED)
    replicating(bench, bucket, "")
    await bench.store.delete(bucket, [DeleteItem(key) for key in ("failed", "queued", "of-an-old-rule")])
    set_status(bench, bucket, "failed", "FAILED")
    await TaskRows(bench.store.pool, "").enqueue([key_task(bucket.id, "queued")])
    expired = await bench.put(bucket, "expired")
    set_status(bench, bucket, "expired", "COMPLETED")
    bench.age(bucket)
    await bench.store.delete(bucket, [DeleteItem("new")])
    await bench.carry_out(bucket, LifecycleRule("r", True, RuleFilter("expired"), expiration=AT_ONCE))
    await bench.store.delete(bucket, [DeleteItem("expired", expired)])
    markers = LifecycleRule("markers", True, ALL, expiration=Expiration(expired_marker=True))
    assert await bench.carry_out(bucket, markers) == {"marker": 2, "unreplicated": 3}
    assert [key for key, _ in await bench.versions(bucket)] == ["failed", "new", "queued"]
