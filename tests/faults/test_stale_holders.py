"""Processes that are stopped, resumed and killed while they hold a lease or a task. Two never do the same work, and the
database refuses what one writes whose time is over, although it could not know."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from pathlib import Path

import psycopg
import pytest

from dataplane.metadata.tasks.task_claims import LOCK_KIND
from tests.support.crashes.background_process import KIND, LEASE_SECONDS, BackgroundProcess, Work
from tests.support.metadata import rows
from tests.support.postgres import Databases
from tests.support.programs.pgbouncer import pgbouncer
from tests.support.waiting import wait_until

Start = Callable[[Work], BackgroundProcess]


@pytest.fixture
def start() -> Iterator[Start]:
    processes: list[BackgroundProcess] = []

    def started(work: Work) -> BackgroundProcess:
        processes.append(BackgroundProcess(work))
        return processes[-1]

    yield started
    for process in processes:
        process.kill()


@pytest.fixture
def way(request: pytest.FixtureRequest, databases: Databases, tmp_path: Path) -> Iterator[str]:
    """The URL that the processes are given: the server's own, or that of a PgBouncer that pools by transaction."""
    if request.param == "direct":
        yield databases.regional_url
    else:
        with pgbouncer(tmp_path / "pgbouncer", databases.regional_url) as through:
            yield through(databases.regional_url)


DIRECT_AND_POOLED = pytest.mark.parametrize("way", ["direct", "pooled"], indirect=True)
POOLED = pytest.mark.parametrize("way", ["pooled"], indirect=True)


def written(url: str) -> list[tuple[str, str]]:
    """Token and holder of every write, in the order of the database's clock."""
    names = rows(url, "SELECT name FROM journal_cursor WHERE name LIKE '%/%/%' ORDER BY updated, name")
    return [(name.split("/")[0], name.split("/")[1]) for (name,) in names]


@DIRECT_AND_POOLED
def test_a_holder_that_was_stopped_past_its_lease_is_refused(databases: Databases, start: Start, way: str) -> None:
    url = databases.regional_url
    first = start(Work("lease", way, "first"))
    assert first.wait_for("token") == 1
    assert first.wait_for("written") == 1
    second = start(Work("lease", way, "second"))
    first.stop()
    token = second.wait_for("token")  # not always 2: a lease that was long in coming is given back and taken again
    assert token > 1
    assert second.wait_for("written") == token
    of_first = written(url).count(("1", "first"))
    first.resume()
    # Whichever it notices first: its keeper that the time is over, its writer that the database refuses.
    said = {what for line in _until_ended(first) for what in line}
    assert "lost" in said
    assert said & {"refused", "failed"}
    wait_until(lambda: len(written(url)) > of_first + 20, "the second goes on")
    order = written(url)
    assert order == sorted(order), "the first wrote after the second had begun"
    assert order.count(("1", "first")) == of_first


@POOLED
def test_the_database_refuses_a_writer_that_was_stopped_between_its_look_and_its_write(
    databases: Databases, start: Start, way: str
) -> None:
    url = databases.regional_url
    first = start(Work("step", way, "first"))
    first.wait_for("waits")
    first.go_on()
    assert first.wait_for("written") == 1
    first.wait_for("waits")
    first.stop()
    second = start(Work("lease", way, "second"))
    assert second.wait_for("written") > 1
    first.resume()
    first.go_on()
    assert first.wait_for("refused") == "the lease 'probe' with the token 1 is over; nothing was written"
    assert written(url).count(("1", "first")) == 1


@DIRECT_AND_POOLED
@pytest.mark.long
def test_a_writer_that_was_stopped_inside_its_transaction_holds_up_nobody_for_ever(
    databases: Databases, start: Start, way: str
) -> None:
    url = databases.regional_url
    first = start(Work("hold", way, "first"))
    first.wait_for("waits")
    first.stop()
    with psycopg.connect(url, autocommit=True) as connection:
        # It holds the lease's row: until its transaction has ended nobody takes over, not even by force.
        connection.execute("SET lock_timeout = '20ms'")
        with pytest.raises(psycopg.errors.LockNotAvailable):
            connection.execute("UPDATE lease SET expires = clock_timestamp() WHERE name = 'probe'")
    second = start(Work("lease", way, "second"))
    # PostgreSQL ends a transaction that stands still, and with it the hold on the lease.
    assert second.wait_for("written") > 1
    first.resume()
    first.go_on()
    first.wait_for("failed")
    assert {holder for _, holder in written(url)} == {"second"}


@POOLED
def test_a_killed_worker_is_succeeded(databases: Databases, start: Start, way: str, tmp_path: Path) -> None:
    url, go_on = databases.regional_url, tmp_path / "go-on"
    _enqueue(url, 5)
    first = start(Work("tasks", way, "first", go_on=str(go_on)))
    began = {first.wait_for("began"), first.wait_for("began")}
    second = start(Work("tasks", way, "second", go_on=str(go_on)))
    assert second.wait_for("began") not in began
    assert rows(url, "SELECT count(*) FROM task WHERE holder IS NOT NULL") == [(3,)], "bounded across both"
    first.kill()
    second.wait_for("began")  # the dead one's no longer count
    go_on.touch()
    assert {second.wait_for("done") for _ in range(5)} == set(range(5))
    wait_until(lambda: rows(url, "SELECT count(*) FROM task") == [(0,)], "all tasks are done")


def test_a_stopped_worker_loses_its_tasks_and_records_nothing(
    databases: Databases, start: Start, tmp_path: Path
) -> None:
    url, go_on = databases.regional_url, tmp_path / "go-on"
    _enqueue(url, 1)
    first = start(Work("tasks", url, "first", go_on=str(go_on)))
    assert first.wait_for("began") == 0
    # It renews for as long as it lives: longer than its lease.
    attempts = "SELECT attempts, due > now() FROM task"
    before = rows(url, "SELECT due FROM task")
    wait_until(lambda: rows(url, "SELECT due FROM task") > before, "the task was renewed")
    assert rows(url, attempts) == [(1, True)]
    first.stop()
    second = start(Work("tasks", url, "second", go_on=str(go_on)))
    assert second.wait_for("began") == 0
    first.resume()
    assert first.wait_for("stopped") == 0
    assert rows(url, attempts) == [(2, True)], "the second still has it"
    go_on.touch()
    assert second.wait_for("done") == 0
    wait_until(lambda: rows(url, "SELECT count(*) FROM task") == [(0,)], "the task is done")
    assert not [line for line in first.has_said() if "done" in line]


def test_a_claim_that_waited_longer_than_its_lease_runs_the_task_once(
    databases: Databases, start: Start, tmp_path: Path
) -> None:
    url, go_on = databases.regional_url, tmp_path / "go-on"
    _enqueue(url, 1)
    overdue = f"""
        SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event = 'advisory'
            AND clock_timestamp() - xact_start > interval '{LEASE_SECONDS} s'
        """
    with psycopg.connect(url) as stopped_worker:
        stopped_worker.execute(LOCK_KIND, {"kind": KIND})
        worker = start(Work("tasks", url, "waiting", go_on=str(go_on)))
        wait_until(lambda: rows(url, overdue), "the claim has waited for a whole lease")
    assert worker.wait_for("began") == 0
    assert rows(url, "SELECT attempts, due > now() FROM task") == [(1, True)]
    go_on.touch()
    assert worker.wait_for("done") == 0


def _enqueue(url: str, count: int) -> None:
    with psycopg.connect(url, autocommit=True) as connection:
        for number in range(count):
            connection.execute(
                "INSERT INTO task (kind, payload) VALUES (%s, %s::jsonb)", [KIND, json.dumps({"number": number})]
            )


def _until_ended(process: BackgroundProcess) -> list[dict[str, object]]:
    said: list[dict[str, object]] = []
    wait_until(lambda: bool(said.extend(process.has_said())) or any("ended" in line for line in said), "it has ended")
    return said
