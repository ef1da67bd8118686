"""Nodes beside each other on shared databases: what one does, the others know."""

from __future__ import annotations

import json
import statistics
import time
from collections import defaultdict
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime, timedelta
from email.utils import parsedate_to_datetime
from pathlib import Path

import psycopg
import pytest
from prometheus_client.parser import text_string_to_metric_families

from tests.support.cluster.cluster import Cluster, running_cluster
from tests.support.cluster.member import Member
from tests.support.cluster.revocation import seconds_to_revoke
from tests.support.crashes.crash_load import content
from tests.support.programs.personaldb import SCHEMA, Device
from tests.support.s3_node import App
from tests.support.waiting import wait_until

pytestmark = pytest.mark.slow

NODES = 3
OPTIONS = {"DELETE_GRACE_SECONDS": "1"}
REVOKED_WITHIN_SECONDS = 1.0
FREQUENT_LEASES = ("usage",)
LEASES_MOVE_SECONDS = 45.0
"""A lease that a dead node held runs out after 30."""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Its nodes were started at the same moment, on databases without a table."""
    with running_cluster(tmp_path_factory.mktemp("cluster"), nodes=NODES, options=OPTIONS) as cluster:
        yield cluster


def test_nodes_that_start_at_once_make_one_region(cluster: Cluster) -> None:
    admin = cluster.members[1].anvil
    assert [region["name"] for region in admin("regions_list")] == ["us-east-1"]
    stores = {store["node"]: store["number"] for store in admin("stores_list")}
    assert len({stores[member.node.description["node_id"]] for member in cluster.members}) == NODES


def test_buckets_and_small_objects_are_everywhere_at_once(cluster: Cluster) -> None:
    one, two, three = (member.app for member in cluster.members)
    assert one.raw("GET", "/first").status == 404  # what a node has not found, it must find afterwards
    assert two.raw("PUT", "/first").status == 200
    for round_number in range(5):
        for writer, *readers in ((one, two, three), (two, three, one), (three, one, two)):
            body = f"{round_number} by {writer.url}".encode()
            assert writer.raw("PUT", "/first/key", body=body).status == 200
            assert [reader.raw("GET", "/first/key").body for reader in readers] == [body, body]
    assert three.raw("DELETE", "/first/key").status == 204
    assert [app.raw("GET", "/first/key").status for app in (one, two, three)] == [404] * NODES


def test_a_revoked_key_is_refused_by_all_within_a_second(cluster: Cluster) -> None:
    took = seconds_to_revoke(cluster, rounds=5)
    assert statistics.median(took) < REVOKED_WITHIN_SECONDS, took


def test_a_bucket_made_private_is_closed_by_all_within_a_second(cluster: Cluster) -> None:
    one, *others = cluster.members
    s3 = one.app.s3()
    s3.create_bucket(Bucket="open")
    s3.delete_public_access_block(Bucket="open")
    s3.put_object(Bucket="open", Key="key", Body=b"for all")
    statement = {"Effect": "Allow", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::open/*"}
    nobodies = [App(other.url, other.app.region) for other in others]
    took = []
    for _ in range(5):
        s3.put_bucket_policy(Bucket="open", Policy=json.dumps({"Version": "2012-10-17", "Statement": statement}))
        for nobody in nobodies:
            wait_until(lambda nobody=nobody: nobody.raw("GET", "/open/key").status == 200, "it is open")
        s3.delete_bucket_policy(Bucket="open")
        closed_at = time.monotonic()
        for nobody in nobodies:
            wait_until(lambda nobody=nobody: nobody.raw("GET", "/open/key").status == 403, "it is closed")
        took.append(time.monotonic() - closed_at)
    assert statistics.median(took) < REVOKED_WITHIN_SECONDS, took


def figures(cluster: Cluster) -> Mapping[str, float]:
    """Every sample of `/metrics` by its name and its labels' values, and by its name alone, summed over the nodes."""
    sums: defaultdict[str, float] = defaultdict(float)
    for member in cluster.members:
        for family in text_string_to_metric_families(member.node.get("/metrics")[1].decode()):
            for sample in family.samples:
                for name in {sample.name, " ".join([sample.name, *sample.labels.values()])}:
                    sums[name] += sample.value
    return sums


def test_shards_are_rebuilt_and_deleted_on_all_nodes_and_that_is_counted(cluster: Cluster) -> None:
    """What the operational guide promises of background work, and what it says to watch."""
    one = cluster.members[0].app
    before = figures(cluster)
    there = {member: set(member.shards) for member in cluster.members}

    def added(member: Member) -> set[str]:
        return {str(path) for path in set(member.shards) - there[member]}

    assert one.raw("PUT", "/rubbish").status == 200
    body = content("rubbish", 300_000)
    assert one.raw("PUT", "/rubbish/key", body=body).status == 200
    wait_until(lambda: all(map(added, cluster.members)), "each node has a shard")

    loser = cluster.members[1]
    [lost] = set(loser.shards) - there[loser]
    lost.unlink()
    assert loser.app.raw("GET", "/rubbish/key").body == body, "its own shard is the first that it asks for"
    wait_until(lambda: all(map(added, cluster.members)), "the lost shard is there again")

    assert one.raw("GET", "/rubbish/nothing").status == 404
    assert one.raw("DELETE", "/rubbish/key").status == 204
    wait_until(lambda: not any(map(added, cluster.members)), "no shard is left anywhere")

    def unmoved() -> set[str]:
        after = figures(cluster)
        return {name for name in watched if after[name] <= before[name]}

    watched = {
        "anvil_s3_request_seconds_count PutObject",
        "anvil_s3_request_seconds_count GetObject",
        "anvil_s3_requests_total 404 GetObject",
        "anvil_task_runs_total",
        "anvil_repair_reports_total",
        "anvil_repair_shards_total",
    }
    wait_until(lambda: not unmoved(), f"they move; at first not {unmoved()}")
    now = figures(cluster)
    assert now["anvil_gossip_members alive"] == NODES * NODES
    assert now["anvil_gossip_changes_total joined"] >= NODES * (NODES - 1)
    assert now["anvil_store_capacity_bytes"] > now["anvil_store_free_bytes"] > 0
    from_time_to_time = {"anvil_tenant_bytes", "anvil_bucket_bytes", "anvil_task_queue_length"}
    wait_until(lambda: from_time_to_time <= figures(cluster).keys(), "they are there")


def lease_holders(cluster: Cluster) -> dict[str, tuple[int, str]]:
    """(token, node) by the name of the lease."""
    with psycopg.connect(cluster.databases.regional_url) as connection:
        rows = connection.execute("SELECT name, token, holder FROM lease").fetchall()
    return {name: (token, holder.partition("/")[0]) for name, token, holder in rows}


def held_shards_counted(cluster: Cluster) -> bool:
    with psycopg.connect(cluster.databases.regional_url) as connection:
        rows = connection.execute("SELECT cursor -> 'stores' FROM lease WHERE name = 'held-shards'").fetchall()
    return any(stores for (stores,) in rows)


@pytest.mark.long
def test_the_other_nodes_serve_and_take_over_the_leases_of_a_dead_node(cluster: Cluster) -> None:
    victim, *others = cluster.members
    assert victim.app.raw("PUT", "/survives").status == 200
    assert victim.app.raw("PUT", "/survives/small", body=b"kept").status == 200
    assert victim.app.raw("PUT", "/survives/large", body=content("large", 1 << 20)).status == 200
    identity = victim.node.description["node_id"]

    def degraded() -> int:
        """As another node says it; of three nodes one may be lost."""
        shown = json.loads(others[0].node.command("cluster_status", "--format", "json", check=False).stdout)
        assert shown["redundancy"]["no_redundancy"] == shown["redundancy"]["degraded"]
        assert shown["healing"]["unreachable"] >= shown["redundancy"]["degraded"]
        return int(shown["redundancy"]["degraded"])

    wait_until(lambda: held_shards_counted(cluster), "what each store holds is counted")
    victim.kill()
    try:
        before = lease_holders(cluster)
        wait_until(degraded, "what lacks the dead node's shards is known")
        for other in others:
            assert other.app.raw("GET", "/survives/small").body == b"kept"
            assert other.app.raw("PUT", f"/survives/{other.host.name}", body=b"new").status == 200

        def moved() -> bool:
            """The region's work by the clock goes on, and the dead have no part in it."""
            after = lease_holders(cluster)
            return all(after[name][0] > before[name][0] and after[name][1] != identity for name in FREQUENT_LEASES)

        wait_until(moved, "others have taken the leases", LEASES_MOVE_SECONDS)
        repair = others[0].node.command("repair_run", "--wait", "--timeout=200", "--format=json", check=False)
        assert "not waited for: its node is down" in repair.stderr
        assert repair.returncode == 1
        assert "large" in [row["key"] for row in json.loads(repair.stdout)["findings"]]
    finally:
        victim.start()
        victim.wait_ready()
    assert victim.node.description["node_id"] == identity
    assert victim.app.raw("GET", f"/survives/{others[0].host.name}").body == b"new"


@pytest.mark.long
def test_a_sqlite_file_is_shared_over_any_node_while_one_dies(cluster: Cluster, tmp_path: Path) -> None:
    pytest.importorskip("apsw")
    members, victim = cluster.members, cluster.members[0]
    assert victim.app.raw("PUT", "/team").status == 200
    devices = [Device(tmp_path / member.host.name, member.app) for member in members]

    def sync(*some: Device) -> None:
        for process in [device.start("sync", "notes.db", "--group", "team/notes") for device in some]:
            _, errors = process.communicate()
            assert process.returncode == 0, errors

    def head() -> int:
        return int(json.loads(members[1].app.raw("GET", "/team/notes", "personaldb&after=99").body)["index"])

    devices[0].sql(SCHEMA)
    devices[0].anvil("create", "notes.db", "--group", "team/notes")
    sync(*devices[1:])
    for device in devices:
        device.sql("INSERT INTO notes (title) VALUES (?)", device.folder.name)
    syncs = [device.start("sync", "notes.db") for device in devices]
    wait_until(lambda: head() > 1, "the quickest has sent its note")
    syncs[1].kill()
    victim.kill()
    try:
        syncs[0].kill()  # it would ask its dead node again and again
        for process in syncs:
            process.communicate()
        for device, member in zip(devices, (members[1], members[2], members[1]), strict=True):
            device.use(member.app)
        sync(*devices)
    finally:
        victim.start()
        victim.wait_ready()
    for device in devices:
        device.use(victim.app)
    sync(*devices)
    first, *others = (device.sql("SELECT title, id FROM notes ORDER BY title") for device in devices)
    assert others == [first, first]
    assert [title for title, _ in first] == [device.folder.name for device in devices]
    assert devices[1].anvil("verify", "notes.db")[0]["entries"] == head() == 4

    with psycopg.connect(cluster.databases.regional_url) as connection:
        connection.execute(
            "UPDATE personaldb_entry SET payload = set_byte(payload, 8, 255 - get_byte(payload, 8)) WHERE index = 3"
        )
    refusal = devices[0].refusal("sync", "new.db", "--group", "team/notes")
    assert "entry 3: its changes are not those that were agreed" in refusal
    assert not (devices[0].folder / "new.db").exists()


def test_a_node_without_its_databases_says_so_and_comes_back(cluster: Cluster) -> None:
    *others, lonely = cluster.members
    iam = others[0].app.client("iam")
    iam.create_user(UserName="missed")
    key = iam.create_access_key(UserName="missed")["AccessKey"]
    holder = lonely.app.with_key(key)
    known = wait_until(lambda: holder.raw("GET", "/").status != 503 and holder.raw("GET", "/").code, "it is known")
    assert known == "AccessDenied"
    with cluster.network.cut([lonely.host], [cluster.database]):
        wait_until(lambda: lonely.node.get("/ready")[0] == 503, "it is not ready")
        iam.delete_access_key(UserName="missed", AccessKeyId=key["AccessKeyId"])
        assert lonely.node.get("/")[0] == 200, "it lives"
        assert all(other.node.get("/ready")[0] == 200 for other in others)
    wait_until(lambda: lonely.node.get("/ready")[0] == 200, "it is ready again")
    # Long before METADATA_CACHE_TTL_SECS would have it forgotten.
    wait_until(lambda: holder.raw("GET", "/").code == "InvalidAccessKeyId", "it knows what it missed")


def test_the_last_write_wins_whatever_a_nodes_clock_says(cluster: Cluster) -> None:
    one = cluster.members[0].app
    assert one.raw("PUT", "/times").status == 200
    one.s3().put_bucket_versioning(Bucket="times", VersioningConfiguration={"Status": "Enabled"})
    assert one.raw("PUT", "/times/key", body=b"first").status == 200
    with cluster.one_more() as late:
        late.start(clock="-5m")
        late.wait_ready()
        written = late.app.raw("PUT", "/times/key", body=b"second")
        assert written.status == 200
        assert parsedate_to_datetime(written.headers["date"]) < datetime.now(UTC) - timedelta(minutes=4)
    assert one.raw("GET", "/times/key").body == b"second"
    versions = one.s3().list_object_versions(Bucket="times")["Versions"]
    assert [version["IsLatest"] for version in versions] == [True, False]
