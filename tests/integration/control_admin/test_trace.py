"""The page of live requests: who may watch, and what a watcher gets."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from django.test import Client

from dataplane.metadata.models import StatisticsRow, TracedRow, TraceWatcherRow
from dataplane.telemetry.traffic import MAX_TRACKED_CLIENTS, ClientCounter

pytestmark = pytest.mark.django_db(databases=["default", "regional"])

URL = "/admin/control/node/trace/"


def ask(client: Client, /, **question: Any) -> Any:
    return client.post(URL, question, content_type="application/json")


def served(watcher: int, path: str, seconds_ago: float = 1.0) -> None:
    moment = datetime.now(UTC) - timedelta(seconds=seconds_ago)
    lines = [{"time": moment.isoformat(), "path": path}]
    TracedRow.objects.create(watcher_id=watcher, created=moment, node="n1", left_out=2, lines=lines)


def test_watcher_gets_each_request_once(client: Client) -> None:
    place = ask(client, bucket="photos", status="4", errors="on").json()
    watcher = TraceWatcherRow.objects.get(pk=place["watcher"])
    assert watcher.wanted == {"bucket": "photos", "status": "4", "errors": True}
    served(watcher.pk, "/photos/a")
    served(watcher.pk + 1, "/of-another")
    first = ask(client, **place).json()
    assert [(line["path"], line["node"]) for line in first["lines"]] == [("/photos/a", "n1")]
    assert first["left_out"] == 2
    assert ask(client, watcher=watcher.pk, after=first["after"]).json()["lines"] == []


def test_filter_that_means_nothing_is_explained(client: Client) -> None:
    assert "give a status as 404" in ask(client, status="4xx").json()["error"]
    assert "give an IP address" in ask(client, client="web1").json()["error"]
    assert "whole number" in ask(client, slower="fast").json()["error"]
    assert ask(client, watcher="x", after=0).status_code == 400
    assert "begin again" in ask(client, watcher=12345, after=0).json()["error"]
    assert client.post(URL, "[" * 5000, content_type="application/json").status_code == 400


def test_only_super_admins_watch(client: Client, viewer_client: Client) -> None:
    assert client.get(URL).status_code == 200
    assert viewer_client.get(URL).status_code == 403
    assert ask(viewer_client).status_code == 403


def test_the_busiest_clients_stand_out_from_a_crowd(client: Client) -> None:
    counter = ClientCounter()
    counter.count(("10.9.9.1", "acme", "backup"), "200", 1 << 30, 0)
    for number in range(3 * MAX_TRACKED_CLIENTS):
        counter.count((f"10.0.{number >> 8}.{number & 255}", "", ""), "200", 0, 10)
        counter.count(("10.9.9.2", "", ""), "403", 0, 10)
    for subject, totals in counter.take().items():
        values = {name: getattr(totals, name) for name in ("requests", "client_errors", "received_bytes", "sent_bytes")}
        StatisticsRow.objects.create(
            subject=subject, starts=datetime.now(UTC) - timedelta(minutes=9), minutes=1, **values
        )

    def ranked(**query: str) -> list[tuple[str, str, int]]:
        return [
            (row["address"], row["app"], row["errors"]) for row in client.get(URL, query).context["rankings"]["clients"]
        ]

    assert ranked()[0] == ("10.9.9.2", "", 3 * MAX_TRACKED_CLIENTS)
    assert ranked(by="bytes")[0] == ("10.9.9.1", "acme/backup", 0)
    assert ranked(span="5 minutes") == []
