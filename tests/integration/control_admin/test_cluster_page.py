"""The page of the cluster: what it shows, and what its buttons do for whom."""

from __future__ import annotations

import shutil
from datetime import UTC, datetime, timedelta
from pathlib import Path
from uuid import uuid4

import pytest
from django.db.models import F
from django.test import Client
from django.urls import reverse

from anvil_durability.node_state.stores import LocalStore
from anvil_site.node.start import provisioning
from control.iam.minio.cluster import read_cluster
from control.models import AuditEntry, Node, Region, Store
from control.services import cluster_status
from control.services.topology import drive_performance, shard_counts, stores
from control.services.topology.drive_performance import DrivePerformance
from control.services.topology.nodes import register_node, register_store
from dataplane.metadata.models import BlobRow, TaskRow
from dataplane.transport.base import StoreSpace
from tests.support.console import ORIGIN

pytestmark = pytest.mark.django_db(databases=["default", "regional"])


@pytest.fixture
def url() -> str:
    return reverse("admin:control_cluster")


@pytest.fixture(autouse=True)
def nodes(installed: object) -> None:
    """Five on one machine with one drive."""
    for number in range(1, 6):
        node = register_node(f"node-{number}", region="us-east-1", origin=ORIGIN, hostname=f"anvil{number}")
        register_store(f"store-{number}", node=node, origin=ORIGIN)
    stores.record_heartbeat(
        dict.fromkeys(range(1, 6), StoreSpace(80 << 30, 20 << 30, device=1)), region="us-east-1", machine="m"
    )


def after(client: Client, url: str, **given: str) -> str:
    """What the page says after a button was pressed and its question answered."""
    response = client.post(url, {**given, "sure": "yes"}, follow=True)
    assert response.status_code == 200
    return response.content.decode()


def test_a_node_can_be_drained_kept_and_removed(client: Client, url: str) -> None:
    for page in (client.get(url).content.decode(), client.get("/admin/").content.decode()):
        assert "Now, no drive and no machine may fail without data loss, because" in page
        assert "The cluster is healthy" not in page
    Store.objects.update(disk=F("store_id"))
    assert "The cluster is healthy" in client.get(url).content.decode()
    assert "anvil1 is draining" in after(client, url, action="drain", node="node-1")
    after(client, url, action="keep", node="node-1")
    assert "still holds" in after(client, url, action="remove", node="node-1")
    after(client, url, action="drain", node="node-1")
    assert "anvil2 is draining" in after(client, url, action="drain", node="node-2")
    assert "2 nodes would be left" in after(client, url, action="drain", node="node-3")
    Store.objects.filter(number=1).update(state="removed")
    assert 'aria-label="Remove anvil1"' in client.get(url).content.decode()
    assert "anvil1 was removed" in after(client, url, action="remove", node="node-1")
    assert "node-1" not in client.get(url).content.decode()


def test_paused_repairs_are_shown_on_every_related_page(client: Client, url: str) -> None:
    assert "paused since" in after(client, url, action="pause", reason="a <new> switch")
    for page in ("index", "control_cluster", "control_repair"):
        assert "Repairs are paused" in client.get(reverse(f"admin:{page}")).content.decode()
    assert "a &lt;new&gt; switch" in client.get(url).content.decode()
    assert "Repairs are paused" not in after(client, url, action="resume")


def test_pause_drain_and_remove_ask_for_confirmation(client: Client, url: str) -> None:
    refused = client.post(url, {"action": "remove", "node": "node-1"}, follow=True).text
    assert "still holds" in refused and "Remove anvil1?" not in refused
    Store.objects.filter(number=1).update(state="removed")
    for action, question in (
        ("pause", "Pause all repairs"),
        ("drain", "Drain anvil1?"),
        ("remove", "Remove anvil1?"),
    ):
        shown = client.post(url, {"action": action, "node": "node-1", "reason": "a <switch>"}).content.decode()
        assert question in shown and f'name="action" value="{action}"' in shown
        assert ('maxlength="200" value="a &lt;switch&gt;"' in shown) == (action == "pause")
    assert Region.objects.get(name="us-east-1").healing_paused_at is None
    assert Node.objects.get(node_id="node-1").state == "active"


def test_degraded_objects_and_full_stores_are_shown(client: Client, url: str) -> None:
    for size in (1 << 20, 2 << 20):
        BlobRow.objects.create(id=uuid4(), size=size, segment_bytes=1 << 20, k=2, m=1, stores=[1, 2, 3])
    shard_counts.refresh()
    Store.objects.filter(number=1).update(last_seen_at=datetime.now(UTC) - timedelta(hours=1))
    Store.objects.filter(number=5).update(free_bytes=1 << 20)
    shown = client.get(url).content.decode()
    assert "2 objects or parts are degraded; 2 of them have no redundancy left" in shown
    assert "Drive 5 is full." in shown
    assert "1 drive is full. 1 drive is lost." in client.get(reverse("admin:index")).content.decode()


def test_only_a_drive_that_is_slower_than_the_others_is_named(client: Client, url: str) -> None:
    fast, slow = DrivePerformance(0.002, 0.1, 0), DrivePerformance(0.2, 0.97, 3)
    drive_performance.record("us-east-1", dict.fromkeys(range(1, 6), fast))
    assert not drive_performance.record("us-east-1", {2: slow}), "the stores share one drive"
    Store.objects.update(drive=F("store_id"), path="/data")
    assert drive_performance.record("us-east-1", {2: slow}) == {2}
    assert stores.conditions("us-east-1", grace_seconds=60)[2].is_slow
    for page in (url, "/admin/"):
        assert "Drive 2 at /data on the node anvil2 is slow: a read takes 200 ms" in client.get(page).content.decode()
    listed = client.get("/admin/control/store/").content.decode()
    assert "200 ms" in listed and "97%" in listed
    assert not drive_performance.record("us-east-1", dict.fromkeys(range(1, 6), slow)), "all drives are busy"
    assert "is slow" not in client.get(url).content.decode()


def test_a_rebuild_is_announced(client: Client, url: str) -> None:
    idle = client.get(url).content.decode()
    assert "Time left" not in idle and "0 missing" not in idle
    blob = BlobRow.objects.create(id=uuid4(), size=1 << 20, segment_bytes=1 << 20, k=2, m=1, stores=[1, 4, 3])
    TaskRow.objects.create(kind="RepairBlob", payload={"blob_id": str(blob.pk), "shards": {"1": "missing"}})
    assert "Anvil is rebuilding drive 4." in client.get(url).content.decode()
    assert "rebuilding" in client.get("/admin/control/store/").content.decode()
    shard_counts.refresh()
    intact, refilling = read_cluster().heal_status()["sets"][0]["disks"][2:4]
    assert refilling["healing"] and intact["usedspace"] > refilling["usedspace"] == 0


def test_a_shared_drive_counts_once(client: Client, url: str) -> None:
    for page in (reverse("admin:index"), url):
        shown = client.get(page).content.decode().replace("\xa0", " ")
        assert "20.0 GiB" in shown and "of 80.0 GiB" in shown
        assert "width: 75%" in shown and "75% used" in shown
        assert "100.0 GiB" not in shown and "400.0 GiB" not in shown


def test_capacity_is_known_before_the_first_heartbeat(tmp_path: Path) -> None:
    local = [LocalStore(tmp_path, f"new-{number}") for number in range(7)]
    provisioning.register("new", local, region="us-east-1", api_url="http://127.0.0.1:1", origin=ORIGIN)
    capacity, drive = cluster_status.node(Node.objects.get(node_id="new")).room, shutil.disk_usage(tmp_path)
    assert (capacity.drives, capacity.capacity_bytes) == (1, drive.total)
    assert capacity.free_bytes == pytest.approx(drive.free, rel=0.2)


def test_a_viewer_cannot_perform_cluster_actions(viewer_client: Client, url: str) -> None:
    shown = viewer_client.get(url).content.decode()
    assert "anvil1" in shown
    assert 'aria-label="Drain anvil1"' not in shown
    count = AuditEntry.objects.count()
    for action in ("drain", "keep", "remove", "pause", "resume"):
        assert viewer_client.post(url, {"action": action, "node": "node-1"}).status_code == 403
    assert AuditEntry.objects.count() == count
    assert Node.objects.get(node_id="node-1").state == "active"
    assert Region.objects.get(name="us-east-1").healing_paused_at is None
