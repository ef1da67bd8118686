"""Charts on the pages of the console: what was served and stored, and what stands there before anything was."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta

import pytest
from django.db import OperationalError
from django.test import Client

from control.models import Bucket, Node, Region
from control.services.accounts import tenants
from dataplane.metadata.models import StatisticsRow
from tests.support.console import ORIGIN

pytestmark = pytest.mark.django_db(databases=["default", "regional"])


@pytest.fixture
def bucket() -> Bucket:
    region, _ = Region.objects.get_or_create(name="us-east-1")
    return Bucket.objects.create(name="photos", tenant=tenants.create("acme", origin=ORIGIN), region=region)


def served(subject: str, requests: int, hours_ago: float = 1.0) -> None:
    starts = datetime.now(UTC) - timedelta(hours=hours_ago)
    StatisticsRow.objects.create(
        subject=subject, starts=starts, minutes=10, requests=requests, server_errors=3, sent_bytes=5 << 20,
        latencies=[0, 0, 0, requests],
    )  # fmt: skip


def test_each_page_shows_its_own_requests(client: Client, viewer_client: Client, bucket: Bucket) -> None:
    node = Node.objects.create(node_id="n1", region=bucket.region)
    pages = {
        "/admin/": "region",
        f"/admin/control/bucket/{bucket.pk}/overview/": f"bucket/{bucket.pk}",
        f"/admin/control/tenant/{bucket.tenant_id}/change/": f"tenant/{bucket.tenant_id}",
        f"/admin/control/node/{node.pk}/change/": "node/n1",
    }
    for number, subject in enumerate(pages.values()):
        served(subject, 4321 + number)
    for number, page in enumerate(pages):
        for reader in (client, viewer_client):
            shown = reader.get(page).content.decode()
            assert f"<strong>4,{321 + number}</strong>" in shown, page
            assert "server <strong>3</strong>" in shown
            assert "<strong>5.0 MiB</strong>" in shown


def test_longer_spans_have_what_is_older(client: Client) -> None:
    served("region", 7000, hours_ago=24 * 20)
    assert "No requests in the last day" in client.get("/admin/").content.decode()
    for span in ("month", "year"):
        assert "<strong>7,000</strong>" in client.get(f"/admin/?span={span}").content.decode()
    assert client.get("/admin/?span=<b>").status_code == 200


def test_charts_open_on_the_last_hour_until_there_are_earlier_requests(client: Client) -> None:
    served("region", 11, hours_ago=0.1)
    served("region", 22, hours_ago=0.13)
    assert [row["requests"] for row in client.get("/admin/").context["chart_table"]] == ["11", "22"]
    served("region", 100, hours_ago=3)
    assert "<strong>133</strong>" in client.get("/admin/").content.decode()
    assert "<strong>33</strong>" in client.get("/admin/?span=hour").content.decode()


def test_new_store_says_what_will_be_there(client: Client, bucket: Bucket) -> None:
    for page in ("/admin/", f"/admin/control/bucket/{bucket.pk}/overview/"):
        shown = client.get(page).content.decode()
        assert "within a minute of the first request" in shown
        assert "Nothing is stored yet." in shown


def test_pages_open_while_the_regional_database_is_unreachable(
    client: Client, bucket: Bucket, monkeypatch: pytest.MonkeyPatch
) -> None:
    def unreachable(*_: object, **__: object) -> None:
        raise OperationalError("connection refused")

    monkeypatch.setattr("control.admin.charts.history_of", unreachable)
    for page in ("/admin/", f"/admin/control/bucket/{bucket.pk}/overview/"):
        assert "the regional database is unreachable" in client.get(page).content.decode()
