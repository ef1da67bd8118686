"""The Store page of the console: read-only, removal, and who may do that."""

from __future__ import annotations

import pytest
from django.test import Client
from django.urls import reverse

from control.models import AuditEntry, Store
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


def page(store: Store) -> str:
    return reverse("admin:control_store_change", args=[store.pk])


def test_a_store_is_changed_through_its_service(client: Client, store: Store) -> None:
    assert client.get(page(store)).status_code == 200
    assert client.post(page(store), {"read_only": "on", "removal": ""}).status_code == 302
    store.refresh_from_db()
    assert (store.read_only, store.state) == (True, "active")
    assert AuditEntry.objects.order_by("-pk")[0].action == "store.set_read_only"

    assert "Remove drive 1?" in client.post(page(store), {"removal": "force"}).content.decode()
    store.refresh_from_db()
    assert (store.read_only, store.state) == (True, "active")

    refused = client.post(page(store), {"read_only": "on", "removal": "remove", "sure": "yes"})
    assert "5 drives would be left" in refused.content.decode()
    assert client.post(page(store), {"read_only": "on", "removal": "force", "sure": "yes"}).status_code == 302
    store.refresh_from_db()
    assert store.state == "leaving"
    assert client.post(page(store), {"removal": "keep"}).status_code == 302
    store.refresh_from_db()
    assert (store.read_only, store.state) == (False, "active")


def test_a_viewer_only_looks(viewer_client: Client, store: Store) -> None:
    assert viewer_client.get(page(store)).status_code == 200
    assert viewer_client.post(page(store), {"read_only": "on", "removal": "force"}).status_code == 403
    store.refresh_from_db()
    assert (store.read_only, store.state) == (False, "active")
