"""Stores over REST: looked at by all, changed by super admins."""

from __future__ import annotations

import pytest
from rest_framework.test import APIClient

from control.models import Store
from control.services.topology import regions
from control.services.topology.nodes import register_node, register_store
from tests.support.console import ORIGIN

pytestmark = pytest.mark.django_db(databases=["default", "regional"])


@pytest.fixture
def store() -> Store:
    regions.ensure("local", origin=ORIGIN)
    node = register_node("node-1", region="local", origin=ORIGIN)
    for number in range(6):
        register_store(f"store-{number + 1}", node=node, origin=ORIGIN)
    return Store.objects.get(number=1)


def test_a_store_is_set_read_only(client: APIClient, store: Store) -> None:
    url = f"/api/v1/stores/{store.store_id}/"
    shown = client.get(url).json()
    assert (shown["state"], shown["read_only"], shown["last_seen_at"]) == ("active", False, None)
    changed = client.patch(url, {"read_only": True, "state": "removed", "number": 9}, format="json")
    assert changed.status_code == 200
    assert changed.json() == {**shown, "read_only": True}
    assert client.put(url, {"read_only": False}, format="json").status_code == 405
    assert client.delete(url).status_code == 405


def test_a_store_is_removed_and_kept(client: APIClient, store: Store) -> None:
    url = f"/api/v1/stores/{store.store_id}"
    refused = client.post(f"{url}/remove/", {}, format="json")
    assert refused.status_code == 400
    assert "5 drives would be left" in refused.content.decode()
    assert client.post(f"{url}/remove/", {"force": True}, format="json").json()["state"] == "leaving"
    assert client.post(f"{url}/keep/").json()["state"] == "active"
    assert client.post("/api/v1/stores/nobody/remove/", {}, format="json").status_code == 404


def test_a_viewer_changes_nothing(viewer_client: APIClient, store: Store) -> None:
    url = f"/api/v1/stores/{store.store_id}/"
    assert viewer_client.get(url).status_code == 200
    assert viewer_client.patch(url, {"read_only": True}, format="json").status_code == 403
    assert viewer_client.post(f"{url}remove/", {"force": True}, format="json").status_code == 403
    store.refresh_from_db()
    assert (store.state, store.read_only) == ("active", False)
