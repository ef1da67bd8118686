"""Nodes and the pause of healing over REST: looked at by all, changed by super admins."""

from __future__ import annotations

import pytest
from rest_framework.test import APIClient

from control.models import AuditEntry, Node, Region, Store
from control.services.topology.nodes import register_node, register_store
from tests.support.console import ORIGIN

pytestmark = pytest.mark.django_db(databases=["default", "regional"])


@pytest.fixture
def node() -> Node:
    for number in range(1, 6):
        node = register_node(f"node-{number}", region="us-east-1", origin=ORIGIN)
        register_store(f"store-{number}", node=node, origin=ORIGIN)
    return Node.objects.get(node_id="node-1")


def test_a_node_is_drained_removed_and_taken_back(client: APIClient, node: Node) -> None:
    url = f"/api/v1/nodes/{node.node_id}"
    refused = client.post(f"{url}/remove/")
    assert (refused.status_code, "Drain it first" in refused.json()["detail"]) == (409, True)
    assert client.post(f"{url}/drain/", {}, format="json").json()["state"] == "draining"
    assert [each["state"] for each in client.get("/api/v1/cluster/").json()["nodes"]] == ["draining", *["active"] * 4]
    assert client.post("/api/v1/nodes/node-2/drain/", {}, format="json").json()["state"] == "draining"
    assert client.post("/api/v1/nodes/node-3/drain/", {}, format="json").status_code == 400
    Store.objects.filter(node=node).update(state="removed")
    assert client.post(f"{url}/remove/").json()["state"] == "removed"
    assert client.post(f"{url}/keep/").json()["state"] == "active"
    assert client.delete(f"{url}/").status_code == 405


def test_healing_is_paused_and_goes_on(client: APIClient, node: Node) -> None:
    paused = client.post("/api/v1/repair/pause/", headers={"X-Anvil-Reason": "a new switch"}).json()
    assert (paused["paused"], paused["by"], paused["reason"]) == (True, "user:ada", "a new switch")
    cluster = client.get("/api/v1/cluster/").json()
    assert (cluster["well"], cluster["healing"]["paused"]) == (False, True)
    assert client.post("/api/v1/repair/resume/").json()["paused"] is False
    assert client.get("/api/v1/cluster/").json()["well"]


def test_a_store_is_reweighted(client: APIClient, node: Node) -> None:
    url = "/api/v1/stores/store-1/"
    assert client.patch(url, {"fixed_weight": 3}, format="json").json()["weight"] == 3
    assert client.patch(url, {"fixed_weight": -1}, format="json").status_code == 400
    assert client.patch(url, {"fixed_weight": None}, format="json").json()["weight"] == 1


def test_a_viewer_changes_nothing(viewer_client: APIClient, node: Node) -> None:
    assert viewer_client.get("/api/v1/cluster/").status_code == 200
    count = AuditEntry.objects.count()
    for path in ("nodes/node-1/drain", "nodes/node-1/keep", "nodes/node-1/remove", "repair/pause", "repair/resume"):
        assert viewer_client.post(f"/api/v1/{path}/", {}, format="json").status_code == 403
    assert AuditEntry.objects.count() == count
    assert Region.objects.get(name="us-east-1").healing_paused_at is None
