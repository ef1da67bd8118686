"""The console's pages of tasks and leases."""

from __future__ import annotations

import pytest
from django.contrib import admin
from django.test import Client
from django.urls import reverse

from control.models import AuditEntry
from dataplane.metadata.models import LeaseRow, TaskRow

pytestmark = pytest.mark.django_db(databases=["default", "regional"])

admin.autodiscover()


def page(name: str, *args: object) -> str:
    return reverse(f"admin:metadata_{name}", args=args)


def text(client: Client, address: str) -> str:
    answer = client.get(address)
    assert answer.status_code == 200
    return answer.content.decode()


@pytest.fixture
def dead(db: None) -> TaskRow:
    return TaskRow.objects.create(
        kind="Probe", payload={"blob_id": "the-blob"}, dead=True, attempts=3, last_error="OSError: <gone>"
    )


def test_a_dead_task_is_found_and_explained(client: Client, viewer_client: Client, dead: TaskRow) -> None:
    living = TaskRow.objects.create(kind="Living", payload={}, key="alive-and-well")
    for reader in (client, viewer_client):
        listing = text(reader, page("taskrow_changelist") + "?state=dead")
        assert "OSError: &lt;gone&gt;" in listing
        assert "alive-and-well" not in listing
        assert "the-blob" in text(reader, page("taskrow_change", dead.pk))
    assert "Living" in text(client, page("taskrow_changelist") + f"?q={living.pk}")


def test_a_task_is_tried_again_by_its_page(client: Client, viewer_client: Client, dead: TaskRow) -> None:
    address = page("taskrow_change", dead.pk)
    assert viewer_client.post(address, {"try_again": "on"}).status_code == 403
    client.post(address, {})
    dead.refresh_from_db()
    assert dead.dead, "the box was not ticked"
    assert client.post(address, {"try_again": "on"}).status_code == 302
    dead.refresh_from_db()
    assert not dead.dead
    assert AuditEntry.objects.get(action="task.requeue").actor == "user:ada"


def test_a_task_is_discarded_by_deleting_it(client: Client, viewer_client: Client, dead: TaskRow) -> None:
    address = page("taskrow_delete", dead.pk)
    assert viewer_client.post(address, {"post": "yes"}).status_code == 403
    client.post(address, {"post": "yes"})
    assert not TaskRow.objects.exists()
    assert AuditEntry.objects.get(action="task.discard").target == f"Probe/{dead.pk}"


def test_a_waiting_task_can_be_cancelled_but_a_running_one_cannot(client: Client) -> None:
    waiting, running = (
        TaskRow.objects.create(kind="NotifyWebhook", payload={}, due="2100-01-01T00:00:00Z", holder=holder)
        for holder in (None, "a worker")
    )
    assert "Its events are never delivered" in text(client, page("taskrow_delete", waiting.pk))
    assert client.post(page("taskrow_delete", waiting.pk), {"post": "yes"}).status_code == 302
    answer = client.post(page("taskrow_delete", running.pk), {"post": "yes"}, follow=True)
    assert "is running" in answer.content.decode()
    assert list(TaskRow.objects.all()) == [running]


def test_leases_are_shown_and_nothing_else(client: Client, viewer_client: Client) -> None:
    LeaseRow.objects.create(name="scrub/1", holder="node/1", token=7, expires="2100-01-01T00:00:00Z", cursor={"at": 42})
    for reader in (client, viewer_client):
        assert "scrub/1" in text(reader, page("leaserow_changelist"))
        assert "42" in text(reader, page("leaserow_change", "scrub_2F1"))
        assert reader.post(page("leaserow_change", "scrub_2F1"), {"token": "9"}).status_code == 403
        assert reader.get(page("leaserow_add")).status_code == 403
        assert reader.get(page("taskrow_add")).status_code == 403
