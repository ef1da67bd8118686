"""The page an operator opens at three in the morning: what it says, and what its buttons do for whom."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest
from django.db import OperationalError
from django.test import Client
from django.urls import reverse

from control.models import AuditEntry, Node, Region, Store
from control.services.repair import repair_status
from dataplane.contracts.storage import StoreState
from dataplane.metadata.models import LeaseRow, TaskRow

# Passes are asked for over a connection of their own: rows must be committed, and go with the tables.
pytestmark = pytest.mark.django_db(databases=["default", "regional"], transaction=True)


def now() -> datetime:
    return datetime.now(UTC)


@pytest.fixture
def url() -> str:
    return reverse("admin:control_repair")


@pytest.fixture(autouse=True)
def store(installed: object) -> Store:
    region = Region.objects.get(name="us-east-1")
    node = Node.objects.create(node_id="n1", region=region)
    return Store.objects.create(
        store_id="s4", region=region, number=4, node=node, last_seen_at=now(), free_bytes=1 << 40
    )


@pytest.fixture
def second_store(store: Store) -> Store:
    seen = {"last_seen_at": now(), "free_bytes": 1 << 40}
    return Store.objects.create(store_id="s5", region=store.region, number=5, node=store.node, **seen)


def swept() -> None:
    LeaseRow.objects.create(
        name="losses",
        holder="steward",
        token=1,
        expires=now(),
        cursor={"last": {"began": 1.0, "ended": now().timestamp(), "counts": {}, "again_seconds": None}},
    )


def text_of(client: Client, url: str) -> str:
    response = client.get(url)
    assert response.status_code == 200
    return response.content.decode()


@pytest.mark.usefixtures("second_store")
def test_the_headline_reports_the_worst_condition(client: Client, viewer_client: Client, url: str) -> None:
    assert "not been scanned yet" in text_of(client, url)
    swept()
    assert "All objects have full redundancy" in text_of(client, url)
    assert "Needs attention" not in text_of(client, url)
    Store.objects.update(last_seen_at=now() - timedelta(hours=1))
    assert "unreachable" in text_of(client, url)
    assert "is lost: it has not been seen since" in text_of(client, url)
    TaskRow.objects.create(kind="RepairBlob", key="a", payload={}, priority=1)
    assert "1 object or part needs repair" in text_of(client, url)
    TaskRow.objects.create(kind="RepairBlob", key="b", payload={}, priority=0, last_error="<b>no room</b>", dead=True)
    assert "1 of them have no redundancy left" in text_of(client, url)
    TaskRow.objects.create(kind="RepairBlob", key="c", payload={}, last_error="shard 0 is lost: too_few_good")
    assert "Some objects cannot be read" in text_of(client, url)
    assert "&lt;b&gt;no room" in text_of(viewer_client, url)


@pytest.mark.usefixtures("second_store")
def test_first_page_leads_to_it(client: Client, url: str) -> None:
    assert "No objects need repair" in text_of(client, reverse("admin:index"))
    TaskRow.objects.create(kind="RepairBlob", key="a", payload={})
    shown = text_of(client, reverse("admin:index"))
    assert "1 object or part needs repair" in shown
    assert f'href="{url}"' in shown
    Store.objects.filter(number=4).update(last_seen_at=now() - timedelta(hours=1))
    assert "1 drive is lost" in text_of(client, reverse("admin:index"))


def test_a_single_store_is_not_shown_as_safe(client: Client, url: str, second_store: Store) -> None:
    swept()
    Store.objects.filter(pk=second_store.pk).update(state=StoreState.REMOVED)
    for page, said in ((reverse("admin:index"), "redundancy"), (url, "headline")):
        response = client.get(page)
        assert response.context[said]["kind"] == "warning"
        assert "only one drive, so its failure loses data" in response.content.decode()


@pytest.mark.usefixtures("second_store")
def test_stores_on_one_drive_are_not_shown_as_safe(client: Client, url: str) -> None:
    swept()
    Store.objects.update(drive="machine/1")
    response = client.get(url)
    assert response.context["headline"]["kind"] == "warning"
    assert "2 data directories share 1 drive" in response.content.decode()


def test_buttons_are_for_super_admins(client: Client, viewer_client: Client, url: str) -> None:
    TaskRow.objects.create(kind="DeleteBucket", payload={}, dead=True)
    assert "<button" in text_of(client, url).partition('aria-label="Actions"')[2]
    assert 'aria-label="Actions"' not in text_of(viewer_client, url)
    for action in ("run", "requeue"):
        assert viewer_client.post(url, {"action": action}).status_code == 403
    assert not LeaseRow.objects.exists()
    assert TaskRow.objects.get().dead

    assert b"The scrub starts" in client.post(url, {"action": "run"}, follow=True).content
    assert {row.name for row in LeaseRow.objects.all()} == {"scrub/4", "losses", "orphans/4"}
    assert b"1 task will be retried" in client.post(url, {"action": "requeue"}, follow=True).content
    assert not TaskRow.objects.get().dead
    assert {entry.action for entry in AuditEntry.objects.filter(actor="user:ada")} == {
        "repair.run",
        "task.requeue_kind",
    }


def test_one_store_may_be_scrubbed_and_another_is_refused(client: Client, url: str) -> None:
    assert b"There is no store" in client.post(url, {"action": "run", "store": "7"}, follow=True).content
    assert not LeaseRow.objects.exists()
    client.post(url, {"action": "run", "store": "4"})
    assert AuditEntry.objects.get(action="repair.run").after == {"stores": [4], "remove_orphans": False}


def test_only_a_signed_in_person_may_look(url: str) -> None:
    assert Client().get(url).status_code == 302
    assert Client(enforce_csrf_checks=True).post(url, {"action": "run"}).status_code in (302, 403)
    assert not LeaseRow.objects.exists()


def test_a_database_that_is_away_is_said(client: Client, url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    def away(*_: object) -> None:
        raise OperationalError("it does not answer")

    monkeypatch.setattr(repair_status, "status", away)
    monkeypatch.setattr(repair_status, "summarize", away)
    assert "regional database is unreachable" in text_of(client, url)
    assert "regional database is unreachable" in text_of(client, reverse("admin:index"))
