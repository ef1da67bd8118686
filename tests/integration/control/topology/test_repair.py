"""What is known of redundancy, and asking for a look: over the rows that passes, tasks and stores leave."""

from __future__ import annotations

import json
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from typing import Any

import psycopg
import pytest

from control.models import AuditEntry, Node, Region, Store
from control.services.repair import repair, repair_rate, repair_wait
from control.services.repair.repair_status import status as status_of
from dataplane.errors import NoSuchResource
from dataplane.metadata.models import LeaseRow, TaskRow
from tests.support import console
from tests.support.console import ORIGIN
from tests.support.postgres import Databases

pytestmark = pytest.mark.django_db(databases=["default", "regional"])

HOUR = timedelta(hours=1)


def now() -> datetime:
    return datetime.now(UTC)


@pytest.fixture(autouse=True)
def installed(db: None) -> Iterator[None]:
    with console.installed_deployment():
        yield


@pytest.fixture
def stores() -> list[Store]:
    region = Region.objects.create(name="here")
    node = Node.objects.create(node_id="n1", region=region, hostname="host-1")
    return [
        Store.objects.create(
            store_id=f"s{number}", region=region, number=number, node=node, last_seen_at=now(), free_bytes=7 << 30
        )
        for number in (1, 2, 3)
    ]


def leave_pass(name: str, *, held: bool = False, **cursor: Any) -> None:
    LeaseRow.objects.update_or_create(
        name=name,
        defaults={
            "holder": "steward",
            "token": 1,
            "expires": now() + (HOUR if held else -HOUR),
            "cursor": cursor,
        },
    )


def ended(seconds_ago: float, **counts: int) -> dict[str, Any]:
    at = now().timestamp() - seconds_ago
    return {"began": at - 100, "ended": at, "counts": counts, "again_seconds": None}


def add_repair(priority: int = 2, **fields: Any) -> TaskRow:
    number = TaskRow.objects.count()
    return TaskRow.objects.create(kind="RepairBlob", key=f"blob-{number}", payload={}, priority=priority, **fields)


def test_a_quiet_region_is_whole_as_far_as_is_known(stores: list[Store]) -> None:
    leave_pass("losses", last=ended(60, shards=10))
    status = status_of("here")
    assert [store.number for store in status.stores] == [1, 2, 3]
    assert not status.known_short
    assert status.concerns == []
    assert status.losses.state == "done"
    assert status.stores[0].scrub.state == "never"
    assert status.stores[0].free_bytes == 7 << 30
    assert status.left_seconds == 0.0


def test_repairs_count_by_what_a_blob_can_still_lose(stores: list[Store]) -> None:
    add_repair(0, dead=True, last_error="given up")
    add_repair(1)
    add_repair(1, holder="steward", due=now() + HOUR)
    add_repair(1, last_error="a store is full", due=now() + HOUR)
    TaskRow.objects.create(kind="DeleteObject", payload={})
    status = status_of("here")
    assert status.known_short
    assert (status.repairs_waiting, status.without_spare) == (4, 1)
    lines = {(line.kind, line.priority): line for line in status.queue}
    line = lines["RepairBlob", 1]
    assert (line.pending, line.running, line.failing, line.dead) == (2, 1, 1, 0)
    assert [task.error for task in status.failing] == ["given up", "a store is full"]
    assert [concern.text for concern in status.concerns] == ["1 task failed permanently."]


def test_what_cannot_be_read_needs_a_person(stores: list[Store]) -> None:
    add_repair(0, last_error="3 good shards of 4+2 were found; shard 0 on store 2 is corrupt: too_few_good")
    status = status_of("here")
    assert (status.repairs_waiting, status.without_spare, status.unreadable) == (1, 0, 1)
    assert status.concerns[0].text.startswith("1 object or part cannot be read")


def test_a_store_that_nobody_sees_is_away(stores: list[Store]) -> None:
    Store.objects.filter(number=2).update(last_seen_at=now() - HOUR)
    Store.objects.filter(number=3).update(state="removed")
    status = status_of("here")
    assert [(store.number, store.state) for store in status.stores] == [(1, "active"), (2, "away")]
    assert status.known_short
    assert "Drive 2" in status.concerns[0].text


def test_passes_tell_how_far_they_are_and_what_they_found(stores: list[Store]) -> None:
    began = now().timestamp() - 50
    last = ended(9_000, bytes=1_000, good=90)
    leave_pass("scrub/1", held=True, began=began, counts={"bytes": 250, "corrupt": 2}, last=last)
    leave_pass("scrub/2", began=began, counts={"bytes": 10})
    leave_pass("orphans/3", last=ended(5, files=5000, held=4000, foreign=7, stuck=1))
    leave_pass("losses", last=ended(5, **{"2/missing": 4}))
    status = status_of("here")
    one, two, three = status.stores
    assert (one.scrub.state, one.scrub.share, one.found_corrupt) == ("running", 0.25, 2)
    assert one.scrub.left_seconds is not None
    assert 150 <= one.scrub.left_seconds < 3_000
    assert one.scrub.ended == datetime.fromtimestamp(last["ended"], UTC)
    assert (two.scrub.state, two.scrub.share, two.found_missing) == ("waiting", None, 4)
    assert three.orphans_held == 4007
    assert [concern.text.split()[3] for concern in status.concerns] == ["4,000", "7", "1"]
    assert "only copy" in status.concerns[0].advice
    assert "--remove-orphans" not in status.concerns[0].advice


def test_given_up_tasks_are_tried_again_unless_others_do_their_work(stores: list[Store]) -> None:
    lost = add_repair(dead=True, last_error="x", attempts=7)
    TaskRow.objects.create(kind="RepairBlob", key="asked again", payload={}, dead=True)
    TaskRow.objects.create(kind="RepairBlob", key="asked again", payload={})
    TaskRow.objects.create(kind="DeleteBucket", payload={"bucket": 1}, dead=True)
    TaskRow.objects.create(kind="DeleteBucket", payload={"bucket": 2}, dead=True)
    assert repair.requeue(origin=ORIGIN) == 4
    assert not TaskRow.objects.filter(dead=True).exists()
    assert sorted(TaskRow.objects.values_list("kind", flat=True)) == ["DeleteBucket"] * 2 + ["RepairBlob"] * 2
    lost.refresh_from_db()
    assert (lost.dead, lost.forgiven, lost.attempts) == (False, 7, 7)
    assert {entry.target for entry in AuditEntry.objects.filter(action="task.requeue_kind")} == {
        "DeleteBucket",
        "RepairBlob",
    }
    assert repair.requeue(origin=ORIGIN) == 0


def test_what_failed_is_hastened_and_nothing_else(stores: list[Store]) -> None:
    later = now() + HOUR
    failed = add_repair(last_error="x", due=later)
    running = add_repair(last_error="x", due=later, holder="steward")
    fresh = add_repair(due=later)
    assert repair.retry_now() == 1
    for row, stays in ((failed, False), (running, True), (fresh, True)):
        row.refresh_from_db()
        assert (row.due == later) is stays


def test_the_rate_counts_what_was_done_not_what_came(stores: list[Store]) -> None:
    rows = [add_repair() for _ in range(40)]
    began = now() - timedelta(seconds=15)
    repair_rate.sample(began)
    assert repair_rate.per_second(began) is None
    TaskRow.objects.filter(pk__in=[row.pk for row in rows[:30]]).delete()
    for _ in range(100):
        TaskRow.objects.create(kind="RepairBlob", payload={})
    repair_rate.sample(began + timedelta(seconds=2))
    assert repair_rate.per_second(began) is None, "too soon after the first look"
    repair_rate.sample(began + timedelta(seconds=15))
    assert repair_rate.per_second(began + timedelta(seconds=15)) == pytest.approx(2.0)
    assert status_of("here").left_seconds == pytest.approx(110 / 2.0)
    assert repair_rate.per_second(began + timedelta(seconds=500)) is None, "nobody looks any more"


def test_no_time_is_estimated_while_an_object_cannot_be_repaired(stores: list[Store]) -> None:
    finished, waiting = add_repair(), add_repair()
    began = now() - timedelta(seconds=15)
    repair_rate.sample(began)
    finished.delete()
    repair_rate.sample(began + timedelta(seconds=15))
    assert status_of("here").left_seconds == pytest.approx(15)
    TaskRow.objects.filter(pk=waiting.pk).update(last_error="shard 0 on store 1 is missing: too_few_good")
    assert status_of("here").left_seconds is None


def test_pass_names_are_those_of_the_stores(stores: list[Store]) -> None:
    Store.objects.filter(number=3).update(state="removed")
    assert repair.pass_names("here") == ["scrub/1", "scrub/2", "losses", "orphans/1", "orphans/2"]
    assert repair.pass_names("here", [2]) == ["scrub/2", "losses", "orphans/2"]
    with pytest.raises(NoSuchResource):
        repair.pass_names("here", [3])


@pytest.fixture
def leases(django_database_urls: Databases) -> Iterator[psycopg.Connection[Any]]:
    """Requests are written over a connection of their own, which the test's transaction does not undo."""
    with psycopg.connect(django_database_urls.regional_url, autocommit=True) as connection:
        yield connection
        connection.execute("DELETE FROM lease")


def cursor_of(leases: psycopg.Connection[Any], name: str) -> dict[str, Any]:
    row = leases.execute("SELECT cursor FROM lease WHERE name = %s", [name]).fetchone()
    assert row is not None
    return dict(row[0])


def play_steward(leases: psycopg.Connection[Any], name: str, **changes: Any) -> None:
    cursor = {**cursor_of(leases, name), **changes}
    leases.execute("UPDATE lease SET cursor = %s WHERE name = %s", [json.dumps(cursor), name])


def test_a_run_asks_for_every_pass_on_the_record(stores: list[Store], leases: psycopg.Connection[Any]) -> None:
    leases.execute(
        "INSERT INTO lease (name, holder, token, expires) VALUES ('scrub/2', 'steward', 1, now() + interval '1 h')"
    )
    busy = repair.run("here", origin=ORIGIN, remove_orphans=True)
    assert busy == ["scrub/2"]
    assert cursor_of(leases, "scrub/1")["requested"] == {"remove_orphans": True}
    assert cursor_of(leases, "losses")["requested"] == {"remove_orphans": True}
    entry = AuditEntry.objects.get(action="repair.run")
    assert entry.after == {"stores": "all", "remove_orphans": True}
    with pytest.raises(NoSuchResource):
        repair.run("here", origin=ORIGIN, numbers=[99])


def test_waiting_ends_when_passes_and_repairs_do(
    stores: list[Store], leases: psycopg.Connection[Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(repair_wait, "QUIET_SECONDS", 0.0)
    monkeypatch.setattr(repair_wait, "RETRY_SECONDS", 0.0)
    waiting = repair_wait.RepairTracker("here", origin=ORIGIN, numbers=[1])
    names = ["scrub/1", "losses", "orphans/1"]
    assert not waiting.look()
    assert all(name in waiting.standing() for name in names)
    for name in names:
        assert cursor_of(leases, name)["requested"] == {}
        play_steward(leases, name, requested=None, began=1.0)
    assert not waiting.look(), "under way"
    for name in names[1:]:
        play_steward(leases, name, began=None)
    assert not waiting.look()
    assert "scrub/1" in waiting.standing()
    assert "losses" not in waiting.standing()
    task = add_repair()
    play_steward(leases, "scrub/1", began=None)
    assert not waiting.look()
    assert "1 repairs pending" in waiting.standing()
    assert not waiting.look(), "it was not even tried"
    TaskRow.objects.filter(pk=task.pk).update(last_error="no room")
    assert not waiting.look()
    assert waiting.look(), "it fails again and again: waiting longer mends nothing"


def test_a_pass_under_way_is_asked_for_when_it_has_ended(stores: list[Store], leases: psycopg.Connection[Any]) -> None:
    """It began before the damage that somebody wants found."""
    leases.execute(
        "INSERT INTO lease (name, holder, token, expires, cursor)"
        " VALUES ('scrub/1', 'steward', 1, now() + interval '1 h', %s)",
        [json.dumps({"began": 1.0})],
    )
    waiting = repair_wait.RepairTracker("here", origin=ORIGIN, numbers=[1])
    assert not waiting.look()
    leases.execute("UPDATE lease SET expires = now(), cursor = NULL WHERE name = 'scrub/1'")
    assert not waiting.look()
    assert cursor_of(leases, "scrub/1")["requested"] == {}


def test_neither_a_removed_store_nor_a_second_run_is_waited_for(
    stores: list[Store], leases: psycopg.Connection[Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(repair_wait, "QUIET_SECONDS", 0.0)
    waiting = repair_wait.RepairTracker("here", origin=ORIGIN, numbers=[2])
    waiting.look()
    play_steward(leases, "losses", requested=None)
    assert not waiting.look()
    play_steward(leases, "losses", began=1.0)
    Store.objects.filter(number=2).update(state="removed")
    waiting.look()
    assert waiting.look()


def test_stores_that_are_away_are_not_waited_for(
    stores: list[Store], leases: psycopg.Connection[Any], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(repair_wait, "QUIET_SECONDS", 0.0)
    waiting = repair_wait.RepairTracker("here", origin=ORIGIN, numbers=[1, 2])
    waiting.look(skipped=[2])
    for name in ("scrub/1", "losses", "orphans/1"):
        play_steward(leases, name, requested=None)
    waiting.look(skipped=[2])
    assert waiting.look(skipped=[2])
