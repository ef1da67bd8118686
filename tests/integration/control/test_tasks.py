"""Tasks in an operator's hands: looked at, tried again, thrown away; beside workers, and never without an audit row."""

from __future__ import annotations

import io
import json
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from django.core.management import call_command, load_command_class
from django.db import connections

from control.models import AuditEntry
from control.services.origin import AuditOrigin
from control.services.repair import tasks
from dataplane.errors import InvalidArgument, NoSuchResource, OperationAborted
from dataplane.metadata.models import LeaseRow, TaskRow
from dataplane.metadata.models.fields import ClockTimestamp
from tests.support.metadata import rows
from tests.support.postgres import Databases

pytestmark = pytest.mark.usefixtures("control_databases")


def task(kind: str = "Probe", **fields: Any) -> TaskRow:
    return TaskRow.objects.create(kind=kind, payload=fields.pop("payload", {}), **fields)


def dead(kind: str = "Probe", **fields: Any) -> TaskRow:
    return task(kind, dead=True, attempts=10, forgiven=0, last_error="RuntimeError: broken", **fields)


def running() -> TaskRow:
    row = task(attempts=1, holder="node/1")
    TaskRow.objects.filter(pk=row.pk).update(due="2100-01-01T00:00:00Z")
    return row


def audited() -> list[tuple[str, str]]:
    return list(AuditEntry.objects.order_by("pk").values_list("action", "target"))


def test_a_dead_task_lives_again_with_all_its_tries(origin: AuditOrigin) -> None:
    row = dead(key="x")
    again = tasks.requeue(row.pk, origin=origin)
    assert (again.pk, again.dead, again.last_error, again.attempts - again.forgiven) == (row.pk, False, None, 0)
    assert tasks.state_of(again) == tasks.TaskDisplayState.PENDING
    entry = AuditEntry.objects.get()
    assert (entry.action, entry.target, entry.actor) == ("task.requeue", f"Probe/{row.pk}", "user:alice")
    assert entry.before["last_error"] == "RuntimeError: broken"


def test_one_that_was_enqueued_again_takes_on_what_the_dead_one_knew(origin: AuditOrigin) -> None:
    first, second = (dead(key="x", payload={"shards": {name: "owed"}}, priority=1) for name in "12")
    living = task(key="x", payload={"shards": {"3": "corrupt"}}, priority=2)
    assert tasks.requeue(first.pk, origin=origin).pk == living.pk
    assert tasks.requeue(second.pk, origin=origin).pk == living.pk
    [row] = TaskRow.objects.all()
    assert row.payload == {"shards": {"1": "owed", "2": "owed", "3": "corrupt"}}
    assert (row.priority, row.changed) == (1, 2)


def test_one_that_waits_is_due_at_once(origin: AuditOrigin) -> None:
    row = task(attempts=3, last_error="broken")
    TaskRow.objects.filter(pk=row.pk).update(due="2100-01-01T00:00:00Z")
    row.refresh_from_db()
    assert tasks.state_of(row) == tasks.TaskDisplayState.WAITING
    assert tasks.state_of(tasks.requeue(row.pk, origin=origin)) == tasks.TaskDisplayState.PENDING


def test_what_runs_and_what_is_not_there_is_left_alone(origin: AuditOrigin) -> None:
    row = running()
    with pytest.raises(OperationAborted, match="it is running"):
        tasks.requeue(row.pk, origin=origin)
    with pytest.raises(InvalidArgument, match="running, not dead"):
        tasks.discard(row.pk, origin=origin)
    with pytest.raises(NoSuchResource):
        tasks.requeue(row.pk + 1, origin=origin)
    with pytest.raises(NoSuchResource):
        tasks.discard(row.pk + 1, origin=origin, even_alive=True)
    assert audited() == []
    tasks.discard(row.pk, origin=origin, even_alive=True)
    assert not TaskRow.objects.exists()
    assert audited() == [("task.discard", f"Probe/{row.pk}")]


def test_all_dead_ones_of_a_kind_at_once(origin: AuditOrigin, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(tasks, "BATCH_SIZE", 2)
    for number in range(5):
        dead(key=str(number % 2))
    other, waiting = dead("Other"), task()
    assert tasks.requeue_dead("Probe", origin=origin) == 5
    living = TaskRow.objects.filter(kind="Probe", dead=False)
    assert sorted(row.key or "" for row in living) == ["", "0", "1"]
    assert tasks.discard_dead("Other", origin=origin) == 1
    assert not TaskRow.objects.filter(pk=other.pk).exists()
    assert TaskRow.objects.filter(pk=waiting.pk).exists()
    with pytest.raises(NoSuchResource):
        tasks.requeue_dead("Other", origin=origin)
    assert audited() == [("task.requeue_kind", "Probe"), ("task.discard_kind", "Other")]


def test_what_waits_after_a_failure_is_tried_with_the_dead_where_that_is_asked(origin: AuditOrigin) -> None:
    """A receiver is back after a night: nobody waits another hour for its messages."""
    failed, put_off = task(attempts=3, last_error="RuntimeError: broken"), task()
    TaskRow.objects.update(due="2100-01-01T00:00:00Z")
    dead()
    assert tasks.requeue_dead("Probe", origin=origin) == 1
    output = io.StringIO()
    call_command("tasks_requeue", "--kind", "Probe", "--waiting", "--format", "json", stdout=output)
    assert json.loads(output.getvalue())["requeued"] == 1
    assert tasks.state_of(tasks.get_task(failed.pk)) is tasks.TaskDisplayState.PENDING
    assert tasks.state_of(tasks.get_task(put_off.pk)) is tasks.TaskDisplayState.WAITING


def test_two_operators_and_a_program_at_once(control_databases: Databases, origin: AuditOrigin) -> None:
    """Requeued by two while it is enqueued by a third: one task is left, and nobody fails."""

    def requeued(task_id: int) -> int | None:
        try:
            return tasks.requeue(task_id, origin=origin).pk
        except NoSuchResource, OperationAborted:
            return None
        finally:
            connections.close_all()

    def enqueued(number: int) -> None:
        rows(
            control_databases.regional_url,
            "INSERT INTO task (kind, payload, key) VALUES ('Probe', '{}', %s) "
            "ON CONFLICT (kind, key) WHERE NOT dead AND key IS NOT NULL DO UPDATE SET changed = task.changed + 1 "
            "RETURNING id",
            [str(number)],
        )

    with ThreadPoolExecutor(3) as pool:
        for number in range(20):
            row = dead(key=str(number))
            calls = [pool.submit(requeued, row.pk), pool.submit(enqueued, number), pool.submit(requeued, row.pk)]
            outcomes = [call.result() for call in calls]
            assert any(outcomes)
            [left] = TaskRow.objects.filter(key=str(number))
            assert not left.dead


def test_states_are_told_apart(origin: AuditOrigin) -> None:
    made = {"pending": task(), "running": running(), "dead": dead(), "waiting": task()}
    TaskRow.objects.filter(pk=made["waiting"].pk).update(due="2100-01-01T00:00:00Z")
    for state, row in made.items():
        assert [found.pk for found in tasks.list_tasks(state)] == [row.pk]
        row.refresh_from_db()
        assert tasks.state_of(row) == state
    with pytest.raises(InvalidArgument):
        tasks.list_tasks("lost")


def run_json(command: str, *arguments: str) -> Any:
    output = io.StringIO()
    call_command(command, *arguments, "--format", "json", stdout=output)
    return json.loads(output.getvalue())


def test_the_commands_as_typed_at_three_in_the_morning(capsys: pytest.CaptureFixture[str]) -> None:
    row, other = dead(key="x"), dead()
    assert [line["id"] for line in run_json("tasks_list", "--state", "dead")] == [row.pk, other.pk]
    assert [line["id"] for line in run_json("tasks_list", "--kind", "Probe", "--after", str(row.pk))] == [other.pk]
    assert run_json("tasks_show", "--id", str(row.pk))["last_error"] == "RuntimeError: broken"
    assert run_json("tasks_requeue", "--id", str(row.pk), "--reason", "the drive is back")["state"] == "pending"
    assert AuditEntry.objects.get().reason == "the drive is back"
    assert run_json("tasks_requeue", "--kind", "Probe") == {"kind": "Probe", "requeued": 1}
    assert run_json("tasks_discard", "--id", str(row.pk), "--force") == {"id": row.pk, "discarded": True}
    assert run_json("tasks_discard", "--kind", "Probe") == {"kind": "Probe", "discarded": 0}
    with pytest.raises(SystemExit) as ended:
        load_command_class("control", "tasks_show").run_from_argv(["manage.py", "tasks_show", "--id", str(row.pk)])
    assert ended.value.code == 1
    assert f"There is no task '{row.pk}'" in capsys.readouterr().err


def test_leases_are_listed() -> None:
    LeaseRow.objects.create(name="scrub/1", holder="node/1", token=7, expires="2100-01-01T00:00:00Z", cursor={"at": 1})
    LeaseRow.objects.create(name="journal", holder="node/2", token=3, expires=ClockTimestamp())
    said = run_json("leases_list")
    assert [(line["name"], line["held"], line["token"], line["cursor"]) for line in said] == [
        ("journal", False, 3, None),
        ("scrub/1", True, 7, {"at": 1}),
    ]
