"""Listings by a streaming replica are as fresh as by the primary, whatever becomes of the replica."""

from __future__ import annotations

import asyncio
import itertools
import signal
import time
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import psycopg
import pytest
from prometheus_client import Histogram

from anvil_durability.databases.postgres import REGIONAL_DATABASE, EmbeddedPostgres
from dataplane.contracts.buckets import BucketRecord
from dataplane.metadata.database import direct_statements, pool, replica
from dataplane.metadata.store import MetadataStore
from dataplane.telemetry import metrics
from tests.support.metadata import make_bucket, make_inline
from tests.support.postgres import TEST_SETTINGS
from tests.support.process_tree import signal_all
from tests.support.programs.pgbouncer import pgbouncer
from tests.support.programs.server_pair import ServerPair, server_pair
from tests.support.waiting import until


@pytest.fixture(scope="module")
def pair() -> Iterator[ServerPair]:
    """Not in pytest's folder, where a pooler could not reach the sockets."""
    with TemporaryDirectory(prefix="anvil-pair-") as made, server_pair(Path(made), migrated=True) as pair:
        yield pair


@pytest.fixture
async def store(pair: ServerPair) -> AsyncIterator[MetadataStore]:
    standby = pair.standby.local_url(REGIONAL_DATABASE)
    store = MetadataStore(pair.primary.local_url(REGIONAL_DATABASE), replica=standby)
    await store.open()
    yield store
    await store.close()


@pytest.fixture
def bucket(pair: ServerPair) -> BucketRecord:
    return make_bucket(pair.primary.local_url(REGIONAL_DATABASE))


def answered(by: str) -> float:
    return metrics.REPLICA_READS.labels(by)._value.get()  # type: ignore[no-any-return]


async def listed(store: MetadataStore, bucket: BucketRecord, prefix: str = "") -> list[str]:
    return [each.key for each in (await store.list_objects(bucket, prefix=prefix)).objects]


async def answers(store: MetadataStore, bucket: BucketRecord) -> None:
    """After a rest the replica is tried again."""

    async def once_more() -> bool:
        before = answered("replica")
        await store.list_objects(bucket)
        return answered("replica") > before

    await until(once_more, "the replica answers")


async def test_listings_include_all_earlier_writes(store: MetadataStore, bucket: BucketRecord) -> None:
    await answers(store, bucket)
    before, writers = answered("replica"), itertools.count()

    async def write_and_look(prefix: str) -> None:
        for number in range(50):
            key = f"{prefix}{number:02}"
            await store.put(bucket, make_inline(bucket, key))
            assert key in await listed(store, bucket, prefix)

    async def write_one_round() -> bool:
        await asyncio.gather(*(write_and_look(f"{next(writers)}/") for _ in range(4)))
        return answered("replica") > before

    # A replica that lags once is skipped for a second, which can be longer than a round.
    await until(write_one_round, "the replica answers during the writes")


@pytest.mark.long
async def test_listings_include_asynchronous_commits(
    store: MetadataStore, bucket: BucketRecord, pair: ServerPair
) -> None:
    """So text indexes are written: a search must not miss what the primary already shows."""
    await store.put(bucket, make_inline(bucket, "a"))
    with psycopg.connect(pair.primary.local_url(REGIONAL_DATABASE), autocommit=True) as primary:
        primary.execute("SET synchronous_commit = off")
        for size in range(1000, 1020):
            await answers(store, bucket)
            primary.execute("UPDATE object_version SET size = %s WHERE bucket_id = %s", [size, bucket.id])
            assert [each.size for each in (await store.list_objects(bucket)).objects] == [size]


async def test_a_replica_with_paused_replay_is_not_used(
    store: MetadataStore, bucket: BucketRecord, pair: ServerPair
) -> None:
    await answers(store, bucket)
    with psycopg.connect(pair.standby.local_url("postgres"), autocommit=True) as standby:
        standby.execute("SELECT pg_wal_replay_pause()")
        try:
            await store.put(bucket, make_inline(bucket, "new"))
            assert await listed(store, bucket) == ["new"]
        finally:
            standby.execute("SELECT pg_wal_replay_resume()")
    await answers(store, bucket)
    assert await listed(store, bucket) == ["new"]


async def test_a_replica_that_restarts_after_the_freshness_check_is_not_trusted(
    store: MetadataStore, bucket: BucketRecord, pair: ServerPair, monkeypatch: pytest.MonkeyPatch
) -> None:
    """After a crash it answers before it has replayed all that it had. Here it takes its time for the rest."""
    await store.put(bucket, make_inline(bucket, "new"))
    await answers(store, bucket)
    standby, measure, restarts = pair.standby.local_url("postgres"), pool._measure, []

    def restart_after_the_look(timed_as: Histogram, seconds: float, query: str | bytes) -> None:
        measure(timed_as, seconds, query)
        if query == replica._CHECK_REPLICA and not restarts:
            restarts.append(query)
            pair.standby.kill()
            pair.standby.start()

    with psycopg.connect(standby, autocommit=True) as connection:
        connection.execute("ALTER SYSTEM SET recovery_min_apply_delay = '1h'")  # from its next start on
    monkeypatch.setattr(pool, "_measure", restart_after_the_look)
    try:
        assert await listed(store, bucket) == ["new"]
        assert restarts
    finally:
        with psycopg.connect(standby, autocommit=True) as connection:
            connection.execute("ALTER SYSTEM RESET recovery_min_apply_delay")
            connection.execute("SELECT pg_reload_conf()")
    await answers(store, bucket)


async def test_listings_fall_back_to_the_primary_when_the_replica_hangs(
    store: MetadataStore, bucket: BucketRecord, pair: ServerPair, monkeypatch: pytest.MonkeyPatch
) -> None:
    await store.put(bucket, make_inline(bucket, "new"))
    await answers(store, bucket)
    with psycopg.connect(pair.standby.local_url("postgres")) as standby:
        found = standby.execute("SELECT pid FROM pg_stat_activity WHERE datname = %s", [REGIONAL_DATABASE])
        stopped = [pair.standby.pid, *(pid for (pid,) in found)]
    monkeypatch.setattr(pool, "PRECHECK_TIMEOUT_SECONDS", 0.2)
    signal_all(stopped, signal.SIGSTOP)
    try:
        async with asyncio.timeout(direct_statements.CANCEL_SECONDS):
            assert await listed(store, bucket) == ["new"]
    finally:
        signal_all(stopped, signal.SIGCONT)
    await answers(store, bucket)


async def test_concurrent_replica_failures_count_once_for_the_backoff(
    store: MetadataStore, bucket: BucketRecord, pair: ServerPair, monkeypatch: pytest.MonkeyPatch
) -> None:
    await answers(store, bucket)
    now = time.monotonic()
    monkeypatch.setattr(replica, "monotonic", lambda: now)
    pair.standby.kill()
    try:
        assert await asyncio.gather(*(listed(store, bucket) for _ in range(8))) == [[]] * 8
    finally:
        pair.standby.start()
    assert store.reads._rests_until == now + replica.MIN_BACKOFF_SECONDS  # type: ignore[attr-defined]


async def test_a_replica_behind_a_pooler_answers(bucket: BucketRecord, pair: ServerPair, tmp_path: Path) -> None:
    standby = pair.standby.local_url(REGIONAL_DATABASE)
    with pgbouncer(tmp_path, standby) as through:
        store = MetadataStore(pair.primary.local_url(REGIONAL_DATABASE), replica=through(standby))
        await store.open()
        try:
            await store.put(bucket, make_inline(bucket, "new"))
            await answers(store, bucket)
            assert await listed(store, bucket) == ["new"]
        finally:
            await store.close()


@pytest.fixture(scope="module")
def urls(pair: ServerPair, tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, str]]:
    folder = tmp_path_factory.mktemp("another")
    folder.chmod(0o755)
    another = EmbeddedPostgres(folder / "postgres", settings=TEST_SETTINGS)
    another.start()
    yield {
        "away": "postgresql:///nothing?host=/nonexistent",
        "another": another.url("postgres"),
        "primary": pair.primary.local_url(REGIONAL_DATABASE),
    }
    another.stop()


@pytest.mark.parametrize(
    ("which", "reason"),
    [("away", "get a connection"), ("another", "it is of another server"), ("primary", "it is no replica")],
)
async def test_a_server_that_is_not_a_replica_of_the_primary_is_not_used(
    urls: dict[str, str], bucket: BucketRecord, caplog: pytest.LogCaptureFixture, which: str, reason: str
) -> None:
    store = MetadataStore(urls["primary"], replica=urls[which])
    await store.open()
    try:
        await store.put(bucket, make_inline(bucket, "new"))
        assert await listed(store, bucket) == ["new"]
        assert await listed(store, bucket) == ["new"]
    finally:
        await store.close()
    [warning] = [record for record in caplog.records if record.message.startswith("The replica is not used")]
    assert reason in warning.__dict__["reason"]


async def test_a_replica_that_did_not_follow_a_failover_is_not_used(
    store: MetadataStore, bucket: BucketRecord, pair: ServerPair
) -> None:
    """Here it took over itself: its own positions go on, those that it replayed do not."""
    await answers(store, bucket)
    pair.lose_primary()
    url = pair.standby.local_url(REGIONAL_DATABASE)
    after = MetadataStore(url, replica=url)
    await after.open()
    try:
        await after.put(bucket, make_inline(bucket, "after"))
        assert await listed(after, bucket) == ["after"]
    finally:
        await after.close()
