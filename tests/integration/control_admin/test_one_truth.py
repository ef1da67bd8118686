"""The overview, Status, Repair, REST, the command and the metrics agree on the data's safety in each degraded state."""

from __future__ import annotations

import io
import json
import re
from datetime import UTC, datetime, timedelta
from typing import Any, NamedTuple
from uuid import uuid4

import pytest
from django.core.management import call_command
from django.db.models import F
from django.test import Client
from django.utils.html import strip_tags
from prometheus_client import generate_latest
from rest_framework.test import APIClient

from control.models import AdminUser, AuditEntry, Store
from control.services.repair import redundancy, repair_pause
from control.services.topology import shard_counts, store_faults, stores
from control.services.topology.nodes import register_node, register_store
from control.statistics.sources import drive_usage
from dataplane.contracts.storage import StoreRecord
from dataplane.metadata.models import BlobRow, LeaseRow, TaskRow
from dataplane.shards.store.store_health import FaultReason, StoreFault
from dataplane.transport.base import StoreSpace
from tests.support.console import ORIGIN

pytestmark = pytest.mark.django_db(databases=["default", "regional"])

REGION = "us-east-1"
OBJECTS = 3
DRIVES = [StoreRecord(number, f"s{number}", "n", f"/d{number}") for number in range(1, 7)]
OVERVIEW, STATUS, REPAIR = "/admin/", "/admin/control/node/cluster/", "/admin/control/store/repair/"


class State(NamedTuple):
    expected: tuple[int, int, int]
    """The objects that are degraded, those of them without redundancy, and those of them that cannot be read."""
    lost: tuple[int, ...] = ()
    damaged_shards: int = 0
    """The number of missing shards of one object, whose repair is queued."""
    task: dict[str, Any] | None = None


STATES = {
    "healthy": State((0, 0, 0)),
    "one drive lost": State((OBJECTS, 0, 0), (6,)),
    "two drives lost": State((OBJECTS, OBJECTS, 0), (5, 6)),
    "three drives lost": State((OBJECTS, OBJECTS, OBJECTS), (4, 5, 6)),
    "one shard missing": State((1, 0, 0), damaged_shards=1),
    "two shards missing": State((1, 1, 0), damaged_shards=2),
    "a drive and a shard": State((OBJECTS, 1, 0), (6,), 1),
    "two drives and a shard": State((OBJECTS, OBJECTS, 1), (5, 6), 1),
    "a repair finds more damage": State((1, 1, 1), damaged_shards=1, task={"last_error": "shard 0: too_few_good"}),
    "a repair was given up": State((1, 0, 0), damaged_shards=1, task={"dead": True}),
}


@pytest.fixture(autouse=True)
def node(installed: object) -> None:
    """Six separate drives with 20 GiB free, and objects at 4+2."""
    row = register_node("n", region=REGION, origin=ORIGIN, hostname="anvil1")
    for drive in DRIVES:
        register_store(drive.id, node=row, origin=ORIGIN)
    stores.record_heartbeat(dict.fromkeys(range(1, 7), StoreSpace(80 << 30, 20 << 30)), region=REGION)
    Store.objects.update(disk=F("store_id"))
    lose()
    for _ in range(OBJECTS):
        BlobRow.objects.create(id=uuid4(), size=1 << 20, segment_bytes=1 << 20, k=4, m=2, stores=[1, 2, 3, 4, 5, 6])
    finish_pass("losses", {})


@pytest.fixture
def rest(client: Client) -> APIClient:
    made = APIClient()
    made.force_authenticate(AdminUser.objects.get())
    return made


def lose(*numbers: int, reason: FaultReason = FaultReason.MISSING) -> None:
    store_faults.record("n", DRIVES, dict.fromkeys(numbers, StoreFault(reason, "it is gone")))


def finish_pass(name: str, counts: dict[str, int]) -> None:
    now = datetime.now(UTC)
    cursor = {"last": {"began": 1.0, "ended": now.timestamp(), "counts": counts}}
    LeaseRow.objects.update_or_create(name=name, defaults={"holder": "", "token": 1, "expires": now, "cursor": cursor})


def queue_repair(shards: int, **fields: Any) -> None:
    payload = {"blob_id": str(BlobRow.objects.all()[0].pk), "shards": {str(each): "missing" for each in range(shards)}}
    TaskRow.objects.create(kind="RepairBlob", payload=payload, priority=2 - shards, **fields)


def text_of(client: Client, url: str) -> str:
    return " ".join(strip_tags(client.get(url).content.decode()).split())


def printed(*command: str) -> str:
    output = io.StringIO()
    call_command(*command, stdout=output)
    return output.getvalue()


def numbers(text: str, *patterns: str) -> tuple[int, ...]:
    return tuple(int(found[1]) if (found := re.search(pattern, text)) else 0 for pattern in patterns)


def from_sentence(text: str) -> tuple[int, ...]:
    degraded, critical, unreadable = numbers(
        text, r"(\d+) objects? or parts? \w+ degraded", r"(\d+) of them have no", r"(\d+) of them cannot be read"
    )
    return (degraded, unreadable) if unreadable else (degraded, critical, 0)


@pytest.mark.parametrize("name", STATES)
def test_all_sources_agree(client: Client, rest: APIClient, name: str) -> None:
    state = STATES[name]
    degraded, critical, unreadable = state.expected
    lose(*state.lost)
    if state.damaged_shards:
        queue_repair(state.damaged_shards, **state.task or {})
    redundancy.refresh_metrics(REGION)
    overview, status, repair = (text_of(client, url) for url in (OVERVIEW, STATUS, REPAIR))
    cluster, summary = rest.get("/api/v1/cluster/").json(), rest.get("/api/v1/repair/").json()["summary"]
    gauges = [rf'anvil_degraded_objects{{redundancy="{label}"}} (\d+)' for label in ("some", "none", "unreadable")]
    some, none, gone = numbers(generate_latest().decode(), *gauges)

    figures = {
        "Status": numbers(status, r"Degraded objects (\d+)", r"(\d+) with no redundancy", r"(\d+) unreadable"),
        "Repair": numbers(repair, r"Degraded objects (\d+)", r"No redundancy left (\d+)", r"Unreadable (\d+)"),
        "REST cluster": tuple(cluster["redundancy"][key] for key in ("degraded", "no_redundancy", "unreadable")),
        "REST repair": (summary["degraded"], summary["without_spare"] + summary["unreadable"], summary["unreadable"]),
        "command": numbers(
            printed("repair_status"), r"Degraded\D+(\d+)", r"no redundancy\D+(\d+)", r"Unreadable\D+(\d+)"
        ),
        "alerts": (some + none + gone, none + gone, gone),
    }
    assert figures == dict.fromkeys(figures, state.expected)
    said = (degraded, unreadable) if unreadable else state.expected
    assert [from_sentence(text) for text in (overview, status, repair)] == [said] * 3
    assert ("Some objects cannot be read" in overview) == bool(unreadable)
    severity = "danger" if critical else "warning" if degraded else "success"
    assert (
        client.get(OVERVIEW).context["redundancy"]["kind"] == client.get(REPAIR).context["headline"]["kind"] == severity
    )
    assert (cluster["well"], summary["known_short"]) == (not degraded, bool(degraded))
    assert summary["shards_out_of_reach"] == cluster["healing"]["unreachable"] == OBJECTS * len(state.lost)
    working = len(DRIVES) - len(state.lost)
    assert cluster["room"]["free_bytes"] == working * 20 << 30
    assert [numbers(text, r"Free space (\d+)") for text in (overview, status)] == [(working * 20,)] * 2
    [chart] = [each for each in client.get(OVERVIEW).context["charts"] if each.title == "Drive usage"]
    assert numbers(chart.note, r"of (\d+)") == (drive_usage(REGION)[0].capacity_bytes >> 30,) == (working * 80,)


def test_figures_of_an_old_scan_are_not_shown_as_current(client: Client, rest: APIClient) -> None:
    def missing() -> list[int]:
        shown = [int(each) for each in re.findall(r'data-label="Missing">(\d+)', client.get(REPAIR).content.decode())]
        assert shown == [each["missing"] for each in rest.get("/api/v1/repair/").json()["stores"]]
        return shown

    shard_counts.refresh()
    finish_pass("losses", {"1/missing": 36, "2/unreachable": 36})
    queue_repair(1)
    assert missing() == [1, 0, 0, 0, 0, 0]
    TaskRow.objects.all().delete()
    assert missing() == [0] * 6
    assert "All objects have full redundancy" in text_of(client, REPAIR)


def test_a_lost_drive_is_not_scrubbed(client: Client, rest: APIClient) -> None:
    lose(6)
    assert b"Scrub drive 6" not in client.get(REPAIR).content
    assert b"It cannot be scrubbed" in client.post(REPAIR, {"action": "run", "store": "6"}, follow=True).content
    assert rest.post("/api/v1/repair/run/", {"stores": [6]}, format="json").status_code == 409
    assert not AuditEntry.objects.filter(action="repair.run").exists()


def test_a_replacement_is_offered_only_if_it_can_succeed(client: Client, viewer_client: Client) -> None:
    def answer() -> str:
        return client.post(REPAIR, {"action": "replace", "store": "6"}, follow=True).content.decode()

    assert "Drive 6 is not lost" in answer()
    lose(6)
    assert "find an empty directory" in answer()
    lose(6, reason=FaultReason.EMPTY)
    assert "Replace drive 6?" in answer()
    assert viewer_client.post(REPAIR, {"action": "replace", "store": "6", "sure": "yes"}).status_code == 403
    assert not LeaseRow.objects.filter(name__startswith="replace").exists()


def test_a_forced_removal_says_everywhere_that_it_needs_another_drive(client: Client, rest: APIClient) -> None:
    drive = stores.begin_removal(Store.objects.get(number=6), force=True, origin=ORIGIN)
    finish_pass("moves", {"6": OBJECTS, "6/stuck": OBJECTS})
    texts = [text_of(client, url) for url in (OVERVIEW, STATUS, REPAIR, f"/admin/control/store/{drive.pk}/change/")]
    texts += [json.dumps(rest.get(f"/api/v1/{path}/").json()) for path in ("cluster", "repair", "stores/s6")]
    for text in (*texts, printed("repair_status"), printed("stores_list", "--format", "json")):
        assert "Drive 6 cannot be emptied" in text and "Add another drive" in text
    stores.cancel_removal(drive, origin=ORIGIN)
    assert rest.get("/api/v1/cluster/").json()["well"]


def test_pages_use_the_browsers_zone_and_call_a_drive_a_drive(client: Client, rest: APIClient) -> None:
    Store.objects.filter(number=6).update(last_seen_at=datetime.now(UTC) - timedelta(hours=1))
    repair_pause.pause(REGION, origin=ORIGIN)
    client.cookies["anvil_time_zone"] = "Asia/Tokyo"
    for url in (OVERVIEW, STATUS, REPAIR):
        text = re.sub(r"anvil admin stores|object store|store\.register", "", text_of(client, url))
        assert " JST" in text and not re.search(r"\d UTC", text)
        assert not re.findall(r"(?i).{20}\bstores?\b.{20}", text)
    assert " UTC" in rest.get("/api/v1/cluster/").content.decode()
