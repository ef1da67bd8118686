"""Lost stores and the embedded database's mirrors in the console, the REST API and the list of stores."""

from __future__ import annotations

import io
import json
from dataclasses import replace
from pathlib import Path

import pytest
from django.core.management import call_command
from django.test import Client
from django.urls import reverse
from django.utils.html import strip_tags
from rest_framework.test import APIClient

from anvil_durability.databases.mirrors.status import DatabaseStatus, MirrorStatus, read_database_status
from anvil_durability.storage_layout import StorageLayout
from control import deployment
from control.models import AdminUser, ClusterMember
from control.services.topology import store_faults, stores
from control.services.topology.lost_stores import find_lost, lost_stores
from control.services.topology.nodes import register_node, register_store
from dataplane.contracts.storage import StoreRecord
from dataplane.metadata.models import BucketStateRow, TierRow
from dataplane.shards.store.store_health import FaultReason, StoreFault
from dataplane.transport.base import StoreSpace
from tests.support.console import ORIGIN

pytestmark = pytest.mark.django_db(databases=["default", "regional"], transaction=True)

REGION = "us-east-1"
HOSTILE = "/data/<b>d3\x1b[2J\udcff"
PROBED = [StoreRecord(number, f"s{number}", "n", path) for number, path in enumerate(("/d1", "/d2", HOSTILE), 1)]
MISSING = StoreFault(FaultReason.MISSING, "the directory does not exist")
MIRRORED = DatabaseStatus("/d1", 1, (MirrorStatus("/d2", "current", 5 << 20),), notices=("An <old> copy was kept.",))


def see(*numbers: int) -> None:
    stores.record_heartbeat(dict.fromkeys(numbers, StoreSpace(80 << 30, 20 << 30)), region=REGION)


@pytest.fixture(autouse=True)
def layout(installed: object, tmp_path: Path) -> StorageLayout:
    """One healthy node with three stores, whose supervisor has published nothing yet."""
    node = register_node("n", region=REGION, origin=ORIGIN, hostname="anvil1")
    for store in PROBED:
        register_store(store.id, node=node, origin=ORIGIN)
    see(1, 2, 3)
    store_faults.record("n", PROBED, {})
    made = StorageLayout(tmp_path)
    made.run.mkdir()
    deployment.install(replace(deployment.get_deployment(), database=lambda: read_database_status(made)))
    return made


@pytest.fixture
def rest(client: Client) -> APIClient:
    made = APIClient()
    made.force_authenticate(AdminUser.objects.get())
    return made


def page(client: Client, name: str) -> str:
    return client.get(reverse(f"admin:{name}")).content.decode()


def test_a_lost_store_is_reported_everywhere_with_its_path_escaped(client: Client, rest: APIClient) -> None:
    store_faults.record("n", PROBED, {3: MISSING})
    for name in ("index", "control_cluster", "control_repair"):
        assert "Drive 3 at /data/&lt;b&gt;d3" in page(client, name)
        assert "on the node anvil1 is lost: the directory does not exist." in page(client, name)
    assert "/<wbr>data/<wbr>&lt;b&gt;d3" in page(client, "control_store_changelist")
    assert "No objects need repair" not in page(client, "index")
    status = rest.get("/api/v1/cluster/").json()
    assert (status["well"], status["stores"]["away"]) == (False, [3])
    assert [(lost["number"], lost["node"], lost["reason"]) for lost in status["lost_stores"]] == [
        (3, "anvil1", "missing")
    ]
    shown = rest.get("/api/v1/stores/s3/").json()
    assert (shown["state"], shown["health"], shown["path"]) == ("active", "missing", "/data/<b>d3\x1b[2J\\udcff")
    printed = io.StringIO()
    call_command("stores_list", stdout=printed, stderr=printed)
    assert printed.getvalue().count("/data/<b>d3\\x1b[2J") == 2
    assert "\x1b" not in printed.getvalue()

    store_faults.record("n", PROBED, {})
    assert "is lost" not in page(client, "index")
    assert rest.get("/api/v1/cluster/").json()["well"]


def test_pages_and_commands_use_the_same_words_for_stores(client: Client) -> None:
    store_faults.record("n", PROBED, {3: MISSING})
    texts = [strip_tags(page(client, f"control_{name}")) for name in ("cluster", "repair", "store_changelist")]
    for command in ("stores_list", "repair_status"):
        printed = io.StringIO()
        call_command(command, stdout=printed, stderr=io.StringIO())
        texts.append(printed.getvalue())
        assert "_" not in printed.getvalue()
    for words in map(str.split, texts):
        assert (words.count("healthy"), words.count("lost")) == (2, 1)
        assert not {"away", "works", "ok"} & set(words)


def test_a_read_only_drive_is_reported_but_not_counted_as_lost(rest: APIClient) -> None:
    store_faults.record("n", PROBED, {2: StoreFault(FaultReason.READ_ONLY, "its file system is read-only")})
    status = rest.get("/api/v1/cluster/").json()
    assert (status["well"], status["stores"]["read_only"], lost_stores(REGION)) == (False, [2], frozenset())


def test_a_detached_store_is_reported_as_lost_under_its_last_path() -> None:
    store_faults.record("n", [PROBED[0], PROBED[2]], {})
    assert [(lost.path, lost.reason) for lost in find_lost(REGION)] == [("/d2", "detached")]


def test_only_its_own_node_reports_on_a_store() -> None:
    register_store("s2", node=register_node("other", region=REGION, origin=ORIGIN), origin=ORIGIN)
    store_faults.record("n", PROBED, {2: MISSING})
    assert find_lost(REGION) == []


def test_a_fault_survives_a_restart_until_a_node_without_reports_sees_the_store() -> None:
    store_faults.record("n", PROBED, {2: MISSING})
    register_node("n", region=REGION, origin=ORIGIN)
    assert lost_stores(REGION) == {2}
    see(2)
    assert lost_stores(REGION) == frozenset()


def test_mirrors_are_shown_and_only_their_problems_affect_health(
    client: Client, rest: APIClient, layout: StorageLayout
) -> None:
    assert rest.get("/api/v1/cluster/").json()["database"] is None
    assert "Embedded database" not in page(client, "index")

    MIRRORED.write(layout)
    status = rest.get("/api/v1/cluster/").json()
    assert status["well"]
    assert status["database"]["mirrors"] == [{"path": "/d2", "state": "current", "size_bytes": 5 << 20}]
    for name in ("index", "control_cluster"):
        assert "1 of 1 mirror current" in page(client, name)
        assert "An &lt;old&gt; copy was kept." in page(client, name)
    printed = io.StringIO()
    call_command("stores_list", "--format", "json", stdout=printed)
    assert [row["database"] for row in json.loads(printed.getvalue())] == ["primary", "current mirror", None]

    replace(MIRRORED, problems=("The mirror in /d2 is full.",)).write(layout)
    assert rest.get("/api/v1/cluster/").json()["troubles"] == ["The mirror in /d2 is full."]
    assert "The mirror in /d2 is full." in page(client, "index")


def test_an_unavailable_tier_is_reported_on_the_overview(client: Client) -> None:
    tier = TierRow.objects.create(name="COLD", problem="The tier COLD is unavailable: <b>no answer.")
    for name in ("index", "control_cluster"):
        assert "The tier COLD is unavailable: &lt;b&gt;no answer." in page(client, name)
    assert "No objects need repair" not in page(client, "index")
    assert b"&lt;b&gt;no answer." in client.get(reverse("admin:metadata_tierrow_change", args=[tier.pk])).content


def test_a_lost_store_names_its_node_as_the_cluster_does(rest: APIClient) -> None:
    ClusterMember.objects.create(name="node2", address="10.0.0.2", port=7443, role="storage", node_id="n")
    store_faults.record("n", PROBED, {3: MISSING})
    assert "on the node node2 is lost" in rest.get("/api/v1/cluster/").content.decode()


def test_an_unclaimed_bucket_is_reported_with_its_remedy(client: Client) -> None:
    BucketStateRow.objects.create(bucket_id=7, versioning=0, object_lock=False, name="later")
    for name in ("index", "control_cluster"):
        assert "<code>anvil admin buckets reclaim</code>" in page(client, name)
    assert "What to do" not in page(client, "control_cluster")  # The repair page does not cover it.
    store_faults.record("n", PROBED, {3: MISSING})
    assert "What to do" in page(client, "control_cluster")
