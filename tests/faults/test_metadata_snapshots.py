"""Metadata snapshots and `anvil recover` on one node with three stores: damage, lost stores, kills and mistakes."""

from __future__ import annotations

import asyncio
import secrets
import shutil
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

import psycopg
import pytest
from psycopg.types.json import Jsonb

from anvil_durability.databases.postgres import GLOBAL_DATABASE, REGIONAL_DATABASE
from anvil_durability.snapshots.catalog import LEASE_NAME
from anvil_durability.snapshots.layout import SnapshotLayout
from anvil_durability.snapshots.recovery import staging
from dataplane.contracts.storage import BlobRecord, Encryption, ErasureProfile, StoreRecord
from dataplane.erasure.frames import unpack_header
from dataplane.shards.blob_ids import recoded_id
from dataplane.shards.maintenance.recoding import recode_shards
from dataplane.shards.store.files import StoreDirectory
from dataplane.shards.store.identity import prepare_store
from dataplane.transport.local import LocalTransport
from tests.integration.node.conftest import Node
from tests.support import postgres, snapshots
from tests.support.crashes.crash_load import content
from tests.support.first_app import app_of, first_app
from tests.support.interleaving import blocks_another_session
from tests.support.metadata import rows
from tests.support.postgres import Databases
from tests.support.snapshots import POLL_SECONDS, read_catalog, recover, snapshot_files
from tests.support.waiting import wait_until

pytestmark = pytest.mark.timeout(900)

BODIES = {"small": b"kept in its row", "large": content("large", 1_500_000), "newest": b"only in the newest snapshot"}


@dataclass(frozen=True)
class Site:
    """The stores of a stopped node. They hold two snapshots; only the newer one has the object `newest`."""

    directory: Path
    options: Mapping[str, str]
    issued: Mapping[str, str]
    snapshots: tuple[SnapshotLayout, ...] = ()
    store_count: int = 3

    @property
    def stores(self) -> list[Path]:
        return [self.directory / f"d{number}" for number in range(1, self.store_count + 1)]

    def environ(self, databases: Databases, **options: str) -> dict[str, str]:
        paths = ",".join(map(str, self.stores))
        return {**self.options, **snapshots.database_options(databases), "STORAGE_PATH": paths, **options}

    def shards_of(self, snapshot: SnapshotLayout) -> list[Path]:
        return snapshot_files(self.stores, f"{snapshot.prefix}000001")

    @contextmanager
    def running(self, databases: Databases, **options: str) -> Iterator[Node]:
        node = Node(self.stores[0], self.environ(databases, **options))
        try:
            node.wait_ready()
            yield node
        finally:
            node.stop()

    def read_all(self, node: Node) -> dict[str, bytes]:
        s3 = app_of(node, self.issued).s3()
        keys = [entry["Key"] for entry in s3.list_objects_v2(Bucket="data")["Contents"]]
        return {key: s3.get_object(Bucket="data", Key=key)["Body"].read() for key in keys}


@pytest.fixture(scope="module")
def original(tmp_path_factory: pytest.TempPathFactory) -> Site:
    site = Site(tmp_path_factory.mktemp("original"), snapshots.snapshot_options(), {})
    with postgres.test_cluster().databases() as databases, site.running(databases) as node:
        issued = first_app(node)
        s3 = app_of(node, issued).s3()
        s3.create_bucket(Bucket="data")
        for key in ("small", "large"):
            s3.put_object(Bucket="data", Key=key, Body=BODIES[key])
        node.command("backup_create", str(site.directory / "backups"))
        older = snapshots.wait_for_snapshot(databases).kept[-1]
        saved = {file: file.read_bytes() for file in snapshot_files(site.stores, older.prefix)}
        s3.put_object(Bucket="data", Key="newest", Body=BODIES["newest"])
        snapshots.wait_for_snapshot(databases)
        snapshots.block_snapshots(databases)
        previous, newer = read_catalog(databases).kept
    # The number of snapshots in between depends on timing, so the older one is put in the place of the last of them.
    for file in snapshot_files(site.stores, previous.prefix):
        file.unlink()
    for file, data in saved.items():
        file.write_bytes(data)
    return replace(site, issued=issued, snapshots=(older, newer))


@pytest.fixture
def site(original: Site, tmp_path: Path) -> Site:
    for store in original.stores:
        shutil.copytree(store, tmp_path / store.name, ignore=shutil.ignore_patterns("run"))
    return replace(original, directory=tmp_path)


def keys_in(databases: Databases) -> set[str]:
    return {key for (key,) in rows(databases.regional_url, "SELECT key FROM object_version")}


def test_the_stores_hold_two_encrypted_snapshots(site: Site, databases: Databases) -> None:
    listed, _ = recover(site.environ(databases), "--list", status=0)
    assert [row["snapshot"] for row in listed] == [snapshot.name for snapshot in reversed(site.snapshots)]
    assert not any(b"control_tenant" in file.read_bytes() for file in snapshot_files(site.stores))


@pytest.mark.long
def test_invalid_recovery_attempts_are_refused_and_change_nothing(
    site: Site, databases: Databases, tmp_path: Path
) -> None:
    def refusal(*flags: str, **options: str) -> str:
        return recover(site.environ(databases, **options), *flags, status=1)[1]

    assert "is a different one" in refusal(ANVIL_SECRET_ENCRYPTION_KEY=secrets.token_hex(32))
    assert "Set REGION=us-east-1" in refusal(REGION="elsewhere")
    assert "No metadata snapshot was found" in refusal(STORAGE_PATH=str(tmp_path / "unmounted"))
    assert site.snapshots[1].name in refusal("--snapshot", "20200101T000000Z")
    assert "leave out --region-only" in refusal("--region-only")
    rows(databases.global_url, "INSERT INTO control_region VALUES (1, 'in-use', 1) RETURNING id")
    assert "The global database is not empty" in refusal()
    rows(databases.regional_url, "INSERT INTO lease VALUES ('usage', 'a node', 1, now()) RETURNING name")
    assert "The regional database is not empty" in refusal()
    assert rows(databases.regional_url, "SELECT to_regclass('recovery')") == [(None,)]
    assert rows(databases.global_url, "SELECT name FROM control_region") == [("in-use",)]


@pytest.mark.long
def test_a_lost_first_store_and_a_damaged_descriptor_lose_nothing(
    site: Site, original: Site, databases: Databases, request: pytest.FixtureRequest
) -> None:
    for store in original.stores:  # Beside its original, the recovered node would be a copy.
        request.addfinalizer(partial(store.rename(store.with_suffix(".away")).rename, store))
    shutil.rmtree(site.stores[0])
    snapshots.flip_byte(snapshot_files([site.stores[1]], f"{site.snapshots[1].prefix}000000")[0])

    report, _ = recover(site.environ(databases), status=0)

    assert (report["snapshot"], report["degraded_blobs"], report["missing_stores"]) == (site.snapshots[1].name, 1, [1])
    with site.running(databases) as node:
        assert site.read_all(node) == BODIES
        # The recovered cluster is the same deployment, so it still owns its backups.
        node.command("backup_create", str(original.directory / "backups"))
        assert "Another node" in recover(site.environ(databases), status=1)[1]


def test_a_damaged_snapshot_is_rebuilt_from_parity_or_skipped(site: Site) -> None:
    older, newer = site.snapshots
    first, second, _ = sorted(site.shards_of(newer), key=lambda file: file.suffix)
    snapshots.flip_byte(first)
    with postgres.test_cluster().databases() as databases:
        assert recover(site.environ(databases), status=0)[0]["snapshot"] == newer.name
        assert keys_in(databases) == set(BODIES)

    snapshots.flip_byte(second)
    with postgres.test_cluster().databases() as databases:
        report, messages = recover(site.environ(databases), status=4)
        assert (report["snapshot"], report["skipped_snapshots"]) == (older.name, 1)
        assert f"The snapshot {newer.name} cannot be used" in messages
        assert keys_in(databases) == {"small", "large"}
        assert [snapshot.prefix for snapshot in read_catalog(databases).kept] == [older.prefix]


@pytest.mark.long
def test_a_killed_recovery_is_finished_by_the_next_run(site: Site, databases: Databases) -> None:
    environ = site.environ(databases)
    with psycopg.connect(databases.regional_url) as obstacle:
        obstacle.execute("LOCK TABLE version_part")
        with snapshots.start_recover(environ) as process:
            wait_until_blocked_by(obstacle)
            process.kill()
    assert rows(databases.global_url, "SELECT name FROM control_bucket") == [("data",)]
    assert "Run `anvil recover` again" in snapshots.refused_start(Node(site.stores[0], environ))

    recover(environ, status=0)

    assert keys_in(databases) == set(BODIES)
    with postgres.test_cluster().databases() as other:  # Now only the regional database is lost.
        environ = site.environ(Databases(databases.global_url, other.regional_url))
        assert "The regional database is empty" in snapshots.refused_start(Node(site.stores[0], environ))
        assert "add --region-only" in recover(environ, status=1)[1]
        recover(environ, "--region-only", status=0)
        assert keys_in(other) == set(BODIES)


def test_a_region_is_compared_with_the_global_database(site: Site, databases: Databases) -> None:
    def recover_region(status: int) -> str:
        with postgres.test_cluster().databases() as new:
            environ = site.environ(Databases(databases.global_url, new.regional_url))
            return recover(environ, "--region-only", status=status)[1]

    recover(site.environ(databases), status=0)
    rows(databases.global_url, "UPDATE control_bucket SET name = 'later', created_at = now() RETURNING id")
    assert "has the ID of another bucket, 'later'" in recover_region(status=1)
    rows(databases.global_url, "UPDATE control_bucket SET id = id + 1 RETURNING id")
    messages = recover_region(status=4)
    assert "The bucket 'data' is not served" in messages
    assert "The bucket 'later' is empty" in messages


def wait_until_blocked_by(obstacle: psycopg.Connection[Any]) -> None:
    wait_until(lambda: blocks_another_session(obstacle), "the recovery waits for a lock")


@pytest.mark.parametrize(
    ("url", "table", "values", "message"),
    [
        ("global_url", "control_region", "(1000, 'other-region', 1)", "add --region-only"),
        ("regional_url", "lease", "('usage', 'a node', 1, now())", "since the recovery began"),
    ],
    ids=["another region is recovered", "a node has started"],
)
def test_rows_that_are_written_during_a_recovery_are_kept(
    site: Site, databases: Databases, *, url: str, table: str, values: str, message: str
) -> None:
    with psycopg.connect(getattr(databases, url)) as writer:
        [written] = writer.execute(f"INSERT INTO {table} VALUES {values} RETURNING name")
        writer.execute(f"LOCK TABLE {table} IN SHARE MODE")
        with snapshots.start_recover(site.environ(databases)) as process:
            try:
                wait_until_blocked_by(writer)
            finally:
                writer.commit()
            _, messages = process.communicate()
        assert writer.execute(f"SELECT name FROM {table}").fetchall() == [written]
    assert process.returncode == 1 and message in messages, messages


def test_a_recovery_that_is_killed_at_its_last_step_is_repeated_unless_clients_have_written(
    site: Site, databases: Databases
) -> None:
    environ = site.environ(databases)
    with psycopg.connect(databases.regional_url) as obstacle:
        staging.create(obstacle)
        obstacle.commit()
        staging.read_token(obstacle)  # The staging tables cannot be dropped until this transaction ends.
        with snapshots.start_recover(environ) as process:
            try:
                wait_until_blocked_by(obstacle)
            finally:
                process.kill()
    assert keys_in(databases) == set(BODIES)

    write = "INSERT INTO journal VALUES (1, DEFAULT, DEFAULT, 1, 0, 0, 1, 1, 'written-later', '', '') RETURNING id"
    rows(databases.regional_url, write)
    assert "since the recovery began" in recover(environ, status=1)[1]
    rows(databases.regional_url, "DELETE FROM journal RETURNING id")

    recover(environ, status=0)
    assert keys_in(databases) == set(BODIES)


async def re_encode(stores: Sequence[Path]) -> None:
    """Do to the only blob what a rebalance does a minute after three stores were added."""
    files = sorted(snapshots.object_files(stores), key=lambda file: file.suffix)
    header = unpack_header(files[0].read_bytes())
    stripes, numbers = header.stripes, tuple(stores.index(file.parents[3]) for file in files)
    old = BlobRecord(header.blob_id, stripes.size, stripes.profile, stripes.segment_bytes, numbers, Encryption("", b""))
    old = replace(old, chunk_bytes=stripes.chunk_bytes)
    new = replace(old, profile=ErasureProfile(4, 2), stores=tuple(range(6)), coded_as=recoded_id(old.id))
    records = [StoreRecord(number, prepare_store(path).id, "node") for number, path in enumerate(stores)]
    transport = LocalTransport([(each, StoreDirectory(each.number, stores[each.number], each.id)) for each in records])
    try:
        await recode_shards(transport, old, new, verify=lambda *_: None, pace=lambda _: asyncio.sleep(0))
    finally:
        transport.close()
    for file in files:
        file.unlink()


@pytest.mark.long
def test_shards_that_were_re_encoded_onto_new_stores_are_adopted(site: Site, databases: Databases) -> None:
    grown = replace(site, store_count=6)
    asyncio.run(re_encode(grown.stores))

    report, _ = recover(grown.environ(databases), status=0)

    assert (report["moved_blobs"], report["degraded_blobs"], report["unknown_files"]) == (1, 0, 0)
    with grown.running(databases) as node:
        assert grown.read_all(node) == BODIES


def test_the_reports_of_the_nodes_survive_a_crash_of_the_new_database(site: Site, tmp_path: Path) -> None:
    grown = replace(site, store_count=6)
    asyncio.run(re_encode(grown.stores))
    server = postgres.Cluster(tmp_path / "postgresql")
    try:
        databases = Databases(server.url(GLOBAL_DATABASE), server.url(REGIONAL_DATABASE))
        # This node joined after the snapshot, so nothing would wait for it to report again.
        later_node = {"STORAGE_PATH": ",".join(map(str, grown.stores[3:])), "CLUSTER_SECRET": secrets.token_hex(16)}
        assert "shard files: 3" in recover(site.environ(databases, **later_node), status=1)[1]
        server.crash()

        report, _ = recover(site.environ(databases), status=0)
    finally:
        server.stop()
    assert (report["moved_blobs"], report["degraded_blobs"]) == (1, 0)


@pytest.mark.long
def test_a_node_on_an_empty_database_keeps_the_snapshots_of_the_lost_database(site: Site, databases: Databases) -> None:
    before = {file: file.read_bytes() for file in [*snapshot_files(site.stores), *snapshots.object_files(site.stores)]}
    options = {"ALLOW_EMPTY_DATABASE": "true", "ORPHAN_GRACE_SECONDS": "0", "SWEEP_INTERVAL_SECONDS": "1"}
    with postgres.test_cluster().databases() as empty, site.running(empty, **options) as node:
        for _ in range(3):
            snapshots.wait_for_snapshot(empty)
        assert "Stores hold data that the database does not know" in node.log.read_text()
    assert {file: file.read_bytes() for file in before} == before

    assert "snapshots of more than one database" in recover(site.environ(databases), status=1)[1]
    recover(site.environ(databases), "--snapshot", site.snapshots[1].name, status=0)
    assert keys_in(databases) == set(BODIES)


@pytest.mark.long
def test_a_kill_during_a_snapshot_loses_and_leaks_nothing(site: Site, databases: Databases) -> None:
    recover(site.environ(databases), status=0)
    before = snapshot_files(site.stores)
    with site.running(databases, ANVIL_FAILPOINTS="shards.published=kill@2") as node:
        wait_until(lambda: "Steward exited" in node.log.read_text(), "the steward was killed")
        node.kill()
    assert set(before) < set(snapshot_files(site.stores))
    with postgres.test_cluster().databases() as other:
        assert recover(site.environ(other), status=0)[0]["snapshot"] == site.snapshots[1].name

    rows(databases.regional_url, "UPDATE lease SET expires = now() WHERE name = %s RETURNING name", [LEASE_NAME])
    with site.running(databases):
        snapshots.wait_for_snapshot(databases)
        snapshots.block_snapshots(databases)
    kept = read_catalog(databases).kept
    assert len(kept) == 2
    assert snapshot_files(site.stores) == sorted(f for each in kept for f in snapshot_files(site.stores, each.prefix))


@pytest.mark.long
def test_snapshots_continue_after_a_clock_that_was_ahead(site: Site, databases: Databases) -> None:
    recover(site.environ(databases), status=0)
    with site.running(databases):
        catalog = snapshots.wait_for_snapshot(databases)
        snapshots.block_snapshots(databases)
        ahead = dict.fromkeys(("started_at", "not_before", "checked_at", "scrubbed_at"), catalog.checked_at + 86400)
        shift = "UPDATE lease SET cursor = cursor || %s, holder = 'gone', expires = now() + interval '1 day'"
        rows(databases.regional_url, f"{shift} WHERE name = %s RETURNING name", [Jsonb(ahead), LEASE_NAME])
        blocked = read_catalog(databases).kept
        wait_until(lambda: read_catalog(databases).kept != blocked, "a snapshot is made", pause_seconds=POLL_SECONDS)


@pytest.mark.long
def test_an_idle_node_makes_snapshots_only_to_replace_damaged_ones(site: Site, databases: Databases) -> None:
    def newest() -> SnapshotLayout:
        return read_catalog(databases).kept[-1]

    def replacement_of(damaged: SnapshotLayout) -> SnapshotLayout:
        wait_until(lambda: newest() != damaged, "the snapshot was replaced", pause_seconds=POLL_SECONDS)
        return newest()

    def heartbeats_since_snapshot() -> float:
        query = "SELECT extract(epoch FROM max(last_seen_at))::float8 FROM control_store"
        [(seen,)] = rows(databases.global_url, query)
        return float(seen - (read_catalog(databases).started_at or seen))

    recover(site.environ(databases), status=0)
    options = {"REPAIR_GRACE_SECONDS": "4", "SCRUB_INTERVAL_SECONDS": "1", "SWEEP_INTERVAL_SECONDS": "1"}
    with site.running(databases, ORPHAN_GRACE_SECONDS="0", **options) as node:
        # PostgreSQL reports the changes of the node's start within ten seconds. Nothing but heartbeats follows.
        wait_until(lambda: heartbeats_since_snapshot() > 12, "no snapshot is made", pause_seconds=POLL_SECONDS)
        assert snapshots.snapshot_age(node) == 0
        assert not rows(databases.regional_url, "SELECT FROM lease WHERE cursor #> '{last,counts}' ? 'foreign'")

        idle = newest()
        snapshots.flip_byte(site.shards_of(idle)[0])
        repaired = replacement_of(idle)
        assert str(repaired.profile) == "2+1"

        shutil.rmtree(site.stores[2])
        assert (str(replacement_of(repaired).profile), newest().stores.count(3)) == ("1+1", 0)

        for store in site.stores[:2]:
            (store / "store.json").unlink()
        app_of(node, site.issued).s3().create_bucket(Bucket="unsaved")
        wait_until(lambda: snapshots.snapshot_age(node) > 2, "the age grows while snapshots fail")
        wait_until(lambda: "No metadata snapshot was written" in node.log.read_text(), "the failure is logged")
