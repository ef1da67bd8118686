"""Redundancy over REST: everybody who is signed in may look, only a super admin may ask for something."""

from __future__ import annotations

import pytest
from rest_framework.test import APIClient

from control.models import AuditEntry, Node, Region, Store
from dataplane.metadata.models import LeaseRow, TaskRow

# Passes are asked for over a connection of their own: these tests' rows must be committed, and go with the tables.
pytestmark = pytest.mark.django_db(databases=["default", "regional"], transaction=True)

URL = "/api/v1/repair/"


@pytest.fixture(autouse=True)
def store(installed: object) -> Store:
    region = Region.objects.get(name="us-east-1")
    node = Node.objects.create(node_id="n1", region=region)
    return Store.objects.create(store_id="s4", region=region, number=4, node=node)


def test_status_is_for_everybody(client: APIClient, viewer_client: APIClient) -> None:
    TaskRow.objects.create(kind="RepairBlob", key="k", payload={}, priority=0, dead=True)
    for reader in (client, viewer_client):
        document = reader.get(URL).json()
        assert document["summary"]["repairs_waiting"] == 1
        assert document["summary"]["without_spare"] == 1
        [shown] = document["stores"]
        assert (shown["number"], shown["state"], shown["read_only"]) == (4, "active", False)
        assert shown["scrub_pass"]["state"] == "never"
    assert APIClient().get(URL).status_code == 401


def test_a_run_is_asked_for_by_super_admins(client: APIClient, viewer_client: APIClient) -> None:
    assert viewer_client.post(f"{URL}run/", {}).status_code == 403
    assert not LeaseRow.objects.exists()
    answer = client.post(f"{URL}run/", {"stores": [4], "remove_orphans": True})
    assert answer.status_code == 202
    assert answer.json() == {"requested": ["scrub/4", "losses", "orphans/4"], "under_way": []}
    assert LeaseRow.objects.get(name="orphans/4").cursor["requested"] == {"remove_orphans": True}
    assert AuditEntry.objects.get(action="repair.run").actor == "user:ada"
    assert client.get(URL).json()["stores"][0]["scrub_pass"]["requested"] is True


@pytest.mark.parametrize(
    ("body", "status"), [({"stores": [5]}, 404), ({"stores": "all"}, 400), ({"remove_orphans": "perhaps"}, 400)]
)
def test_nonsense_asks_for_nothing(client: APIClient, body: dict[str, object], status: int) -> None:
    answer = client.post(f"{URL}run/", body)
    assert answer.status_code == status
    assert answer.headers["Content-Type"] == "application/problem+json"
    assert not LeaseRow.objects.exists()
