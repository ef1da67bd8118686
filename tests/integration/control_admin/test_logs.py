"""The page of log lines: who may read them, and what the filter leaves."""

from __future__ import annotations

import logging
from datetime import UTC, datetime
from typing import Any

import pytest
from django.test import Client

from control.services.topology import nodes
from dataplane.metadata.models.trace import LogLineRow
from tests.support.console import ORIGIN

pytestmark = pytest.mark.django_db(databases=["default", "regional"])

URL = "/admin/control/node/logs/"


def logged(message: str, *, node: str = "n1", level: int = logging.INFO, **fields: Any) -> None:
    LogLineRow.objects.create(
        at=datetime.now(UTC), node=node, process="steward", level=level, message=message, fields=fields
    )


def test_filter_leaves_what_was_asked_for(client: Client) -> None:
    for node_id, host in (("a" * 32, "first"), ("b" * 32, "second")):
        nodes.register_node(node_id, region="us-east-1", hostname=host, origin=ORIGIN)
        logged(f"Started on {host}", node=node_id)
    logged("<b>Store</b> unavailable", node="b" * 32, level=logging.ERROR, store=3, request_id="ABC")
    page = client.get(URL).content.decode()
    assert page.index("&lt;b&gt;Store&lt;/b&gt;") < page.index("Started on second") < page.index("Started on first")

    def shown(**asked: str) -> list[str]:
        text = client.get(URL, asked).content.decode()
        return [each for each in ("on first", "on second", "unavailable") if each in text]

    assert shown(node="second") == ["on second", "unavailable"]
    assert shown(level="warning") == shown(text="abc") == ["unavailable"]
    assert "No messages match" in client.get(URL, {"process": "worker"}).content.decode()


def test_pages_and_mistakes(client: Client) -> None:
    for number in range(101):
        logged(f"line {number:03}")
    first = client.get(URL).content.decode()
    assert "line 001" in first
    assert "line 000" not in first
    assert "Older lines" in first
    oldest = LogLineRow.objects.order_by("pk")[1].pk
    assert "line 000" in client.get(URL, {"before": oldest}).content.decode()
    assert "no node" in client.get(URL, {"node": "nowhere"}).content.decode().lower()


def test_only_super_admins_read_logs(client: Client, viewer_client: Client) -> None:
    assert client.get(URL).status_code == 200
    assert viewer_client.get(URL).status_code == 403
