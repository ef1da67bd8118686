"""The queue: claims exclude each other, leases run out, who lost a task changes nothing, the dead stay."""

from __future__ import annotations

import asyncio
import json

import psycopg
import pytest

from dataplane.errors import DomainError
from dataplane.metadata.database import session_settings
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.store import MetadataStore
from dataplane.metadata.tasks.task_claims import LOCK_KIND
from dataplane.metadata.tasks.task_rows import ClaimedTask, NewTask, TaskCount, TaskRows
from tests.support.metadata import rows


@pytest.fixture
def queue(store: MetadataStore, regional_url: str) -> TaskRows:
    with psycopg.connect(regional_url, autocommit=True) as connection:
        connection.execute("TRUNCATE task")
    return TaskRows(store.pool, "this")


def enqueue(regional_url: str, kind: str, count: int = 1, due: str = "now()") -> None:
    with psycopg.connect(regional_url, autocommit=True) as connection:
        for number in range(count):
            connection.execute(
                f"INSERT INTO task (kind, payload, due) VALUES (%s, %s::jsonb, {due})",
                [kind, json.dumps({"number": number})],
            )


async def test_a_task_is_claimed_once(
    store: MetadataStore, other_store: MetadataStore, queue: TaskRows, regional_url: str
) -> None:
    enqueue(regional_url, "A", 40)
    enqueue(regional_url, "B", 40)
    other = TaskRows(other_store.pool, "other")
    claims = await asyncio.gather(*(each.claim("A", 7, 60) for each in (queue, other) * 5))
    claimed = [task for tasks in claims for task in tasks]
    assert len({task.id for task in claimed}) == len(claimed) == 40
    assert {task.kind for task in claimed} == {"A"}
    assert sorted(task.payload["number"] for task in claimed) == list(range(40))
    assert await queue.claim("A", 7, 60) == []
    assert len(await queue.claim("B", 100, 60)) == 40


async def test_the_longest_waiting_come_first(queue: TaskRows, regional_url: str) -> None:
    enqueue(regional_url, "A", 3, "now() - interval '1 second'")
    enqueue(regional_url, "A", 1, "now() - interval '1 hour'")
    enqueue(regional_url, "A", 1, "now() + interval '1 hour'")
    assert [task.payload["number"] for task in await queue.claim("A", 1, 60)] == [0]
    assert len(await queue.claim("A", 10, 60)) == 3


async def test_a_task_settles_before_it_is_claimed(queue: TaskRows, regional_url: str) -> None:
    enqueue(regional_url, "A", 1, "now() - interval '10 seconds'")
    assert await queue.claim("A", 1, 60, settle_seconds=60) == []
    assert len(await queue.claim("A", 1, 60, settle_seconds=5)) == 1


async def test_a_completed_task_is_gone(queue: TaskRows, regional_url: str) -> None:
    enqueue(regional_url, "A")
    [task] = await queue.claim("A", 1, 60)
    assert await queue.complete(task)
    assert rows(regional_url, "SELECT count(*) FROM task") == [(0,)]
    assert not await queue.complete(task)


async def test_who_lost_a_task_changes_nothing(queue: TaskRows, regional_url: str) -> None:
    enqueue(regional_url, "A")
    [lost] = await queue.claim("A", 1, 0)
    [task] = await queue.claim("A", 1, 60)
    assert (lost.attempts, task.attempts) == (1, 2)
    assert not await queue.complete(lost)
    assert not await queue.fail(lost, "late", None)
    assert await queue.complete(task)


async def test_a_failed_task_comes_back_and_then_dies(queue: TaskRows, regional_url: str) -> None:
    enqueue(regional_url, "A")
    [task] = await queue.claim("A", 1, 60)
    assert await queue.fail(task, "broken \0 pipe", 3600)
    assert await queue.claim("A", 1, 60) == []
    assert rows(regional_url, "SELECT last_error, holder, due > now() + interval '59 minutes' FROM task") == [
        ("broken \\0 pipe", None, True)
    ]
    with psycopg.connect(regional_url, autocommit=True) as connection:
        connection.execute("UPDATE task SET due = now()")
    [task] = await queue.claim("A", 1, 60)
    assert await queue.fail(task, "for good", None)
    assert await queue.claim("A", 1, 60) == []
    assert not await queue.complete(task)
    assert rows(regional_url, "SELECT dead, last_error, attempts FROM task") == [(True, "for good", 2)]


async def test_a_failure_may_tell_how_urgent_the_task_is_now(queue: TaskRows, regional_url: str) -> None:
    reported = NewTask("A", {}, key="blob", priority=1)
    await queue.enqueue([reported])
    [task] = await queue.claim("A", 1, 60)
    assert await queue.fail(task, "less is lost than was reported", 0, priority=2)
    [task] = await queue.claim("A", 1, 60)
    assert task.priority == 2
    await queue.enqueue([reported])
    assert await queue.fail(task, "the report may be newer than this look", 0, priority=2)
    [task] = await queue.claim("A", 1, 60)
    assert task.priority == 1
    assert await queue.fail(task, "says nothing of it", 0)
    [task] = await queue.claim("A", 1, 60)
    assert task.priority == 1


async def test_a_task_that_is_given_back_is_due_and_unspent(queue: TaskRows, regional_url: str) -> None:
    enqueue(regional_url, "A")
    [task] = await queue.claim("A", 1, 60)
    assert await queue.release(task)
    [again] = await queue.claim("A", 1, 60)
    assert (again.attempts, again.tries) == (2, 1)
    assert not await queue.release(task)
    assert await queue.release(again, "it has to wait", 60)
    assert await queue.claim("A", 1, 60) == []


@pytest.mark.parametrize(("tries", "wait_seconds"), [(1, 0), (2, 2), (3, 6), (4, 14), (12, 3600), (1000, 3600)])
async def test_what_is_lost_with_its_workers_waits_longer_each_time(
    queue: TaskRows, regional_url: str, tries: int, wait_seconds: int
) -> None:
    """Beyond the end of the lease: it may be what kills them."""
    enqueue(regional_url, "A")
    lost = "UPDATE task SET attempts = %s, holder = 'gone', due = now() - %s * interval '1 second'"
    with psycopg.connect(regional_url, autocommit=True) as connection:
        connection.execute(lost, [tries, wait_seconds - 1])
        assert await queue.claim("A", 1, 60) == []
        connection.execute(lost, [tries, wait_seconds])
        assert [task.tries for task in await queue.claim("A", 1, 60)] == [tries + 1]


async def test_counts(queue: TaskRows, regional_url: str) -> None:
    enqueue(regional_url, "A", 3, "now() - interval '1 minute'")
    enqueue(regional_url, "B", 2)
    enqueue(regional_url, "B", 1, "now() + interval '1 hour'")
    [running] = await queue.claim("A", 1, 60)
    [dead] = await queue.claim("A", 1, 60)
    await queue.fail(dead, "x", None)
    counts = {(each.kind, each.state): each for each in await queue.counts()}
    assert {key: each.count for key, each in counts.items()} == {
        ("A", "pending"): 1,
        ("A", "running"): 1,
        ("A", "dead"): 1,
        ("B", "pending"): 2,
        ("B", "waiting"): 1,
    }
    oldest: TaskCount = counts["A", "pending"]
    assert 55 < oldest.oldest_seconds < 120
    assert counts["A", "running"].oldest_seconds == 0
    assert isinstance(running, ClaimedTask)


async def test_of_one_key_there_is_one_task(queue: TaskRows, regional_url: str) -> None:
    await queue.enqueue([NewTask("A", {"blob": "x", "shards": {"1": "owed"}}, key="x", priority=2)])
    await queue.enqueue(
        [
            NewTask("A", {"blob": "x", "shards": {"2": "missing"}}, key="x", priority=1),
            NewTask("A", {"blob": "x", "shards": {"1": "corrupt"}, "more": True}, key="x", priority=3),
            NewTask("A", {"blob": "y"}, key="y"),
            NewTask("B", {"blob": "x"}, key="x"),
            NewTask("A", {}),
            NewTask("A", {}),
        ]
    )
    [merged] = rows(regional_url, "SELECT payload, priority FROM task WHERE kind = 'A' AND key = 'x'")
    assert merged == ({"blob": "x", "shards": {"1": "corrupt", "2": "missing"}, "more": True}, 1)
    assert rows(regional_url, "SELECT kind, key FROM task ORDER BY kind, key NULLS LAST") == [
        ("A", "x"), ("A", "y"), ("A", None), ("A", None), ("B", "x"),
    ]  # fmt: skip


async def test_many_that_enqueue_the_same_make_one_task(
    store: MetadataStore, other_store: MetadataStore, queue: TaskRows, regional_url: str
) -> None:
    other = TaskRows(other_store.pool, "other")
    keys = [str(number) for number in range(50)]
    await asyncio.gather(
        *(
            (queue, other)[turn % 2].enqueue([NewTask("A", {"by": {str(turn): 1}}, key=key) for key in order])
            for turn in range(8)
            for order in [keys if turn % 3 else keys[::-1]]
        )
    )
    tasks = rows(regional_url, "SELECT key, payload FROM task")
    assert len(tasks) == len(keys)
    assert all(payload == {"by": {str(turn): 1 for turn in range(8)}} for _, payload in tasks)


async def test_a_task_that_was_enqueued_again_while_it_ran_runs_again(queue: TaskRows, regional_url: str) -> None:
    await queue.enqueue([NewTask("A", {"seen": {"1": 1}}, key="x")])
    [first] = await queue.claim("A", 1, 60)
    await queue.enqueue([NewTask("A", {"seen": {"2": 1}}, key="x")])
    assert await queue.claim("A", 1, 60) == [], "it is running"
    assert await queue.complete(first)
    [second] = await queue.claim("A", 1, 60)
    assert (second.id, second.tries, second.payload) == (first.id, 1, {"seen": {"1": 1, "2": 1}})
    assert not await queue.complete(first), "the token grew"
    assert await queue.complete(second)
    assert rows(regional_url, "SELECT count(*) FROM task") == [(0,)]


async def test_a_task_that_was_enqueued_again_does_not_die_of_the_run_before(queue: TaskRows) -> None:
    await queue.enqueue([NewTask("A", {}, key="x")])
    [task] = await queue.claim("A", 1, 60)
    await queue.enqueue([NewTask("A", {}, key="x")])
    assert await queue.fail(task, "broken", None)
    [task] = await queue.claim("A", 1, 60)
    assert task.tries == 1
    assert await queue.fail(task, "broken", None)
    assert await queue.claim("A", 1, 60) == []


async def test_being_reported_again_shortens_no_wait_after_a_failure(queue: TaskRows) -> None:
    await queue.enqueue([NewTask("A", {}, key="x", delay_seconds=3600), NewTask("B", {}, key="x")])
    assert await queue.claim("A", 1, 60) == []
    await queue.enqueue([NewTask("A", {}, key="x")])
    assert len(await queue.claim("A", 1, 60)) == 1
    [failed] = await queue.claim("B", 1, 60)
    await queue.fail(failed, "broken", 3600)
    await queue.enqueue([NewTask("B", {}, key="x")])
    assert await queue.claim("B", 1, 60) == []


async def test_a_dead_task_does_not_hold_back_a_new_one(queue: TaskRows, regional_url: str) -> None:
    await queue.enqueue([NewTask("A", {}, key="x")])
    [task] = await queue.claim("A", 1, 60)
    await queue.fail(task, "broken", None)
    await queue.enqueue([NewTask("A", {}, key="x")])
    assert rows(regional_url, "SELECT dead FROM task ORDER BY id") == [(True,), (False,)]
    assert len(await queue.claim("A", 1, 60)) == 1


async def test_claims_go_by_priority_and_then_by_age(queue: TaskRows, regional_url: str) -> None:
    with psycopg.connect(regional_url, autocommit=True) as connection:
        for number, (priority, age) in enumerate([(5, 9), (0, 1), (5, 99), (-1, 0), (0, 50), (2, 3)]):
            connection.execute(
                "INSERT INTO task (kind, payload, priority, due) "
                "VALUES ('A', %s::jsonb, %s, now() - %s * interval '1 s')",
                [json.dumps({"number": number}), priority, age],
            )
    order = [(await queue.claim("A", 1, 60))[0].payload["number"] for _ in range(4)]
    assert order == [3, 4, 1, 5]
    assert {task.payload["number"] for task in await queue.claim("A", 9, 60)} == {0, 2}


async def test_a_kind_is_bounded_across_processes(
    store: MetadataStore, other_store: MetadataStore, queue: TaskRows, regional_url: str
) -> None:
    enqueue(regional_url, "A", 40)
    other = TaskRows(other_store.pool, "other")
    claims = await asyncio.gather(*(each.claim("A", 3, 60, total=7) for each in (queue, other) * 5))
    running = [task for tasks in claims for task in tasks]
    assert len(running) == 7
    assert await queue.complete(running[0])
    assert await queue.fail(running[1], "broken", 3600)
    assert len(await other.claim("A", 9, 60, total=7)) == 2
    assert len(await other.claim("A", 9, 60)) == 9, "unbounded for who does not ask"


async def test_a_process_stopped_while_it_claims_holds_up_the_others_for_a_moment(
    queue: TaskRows, regional_url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(session_settings, "IDLE_TRANSACTION_TIMEOUT", "300ms")
    enqueue(regional_url, "A")
    stopped = MetadataPool(regional_url, size=1)
    await stopped.open()

    async def claim_and_stand_still(connection: Connection) -> None:
        await connection.execute(LOCK_KIND, {"kind": "A"})
        assert len(await queue.claim("A", 1, 60, total=1)) == 1

    with pytest.raises(DomainError):
        await stopped.transaction(claim_and_stand_still, what="a test")
    await stopped.close()


async def test_a_renewed_task_is_nobody_elses(queue: TaskRows, regional_url: str) -> None:
    enqueue(regional_url, "A", 3)
    mine, lost, given = await queue.claim("A", 3, 0)
    assert await queue.renew([mine], 60) == {mine.id}
    [stolen, also] = await queue.claim("A", 3, 60)
    assert {stolen.id, also.id} == {lost.id, given.id}
    assert await queue.renew([mine, lost, given], 60) == {mine.id}
    await queue.complete(mine)
    assert await queue.renew([mine], 60) == set()


async def test_a_batch_changes_only_the_tasks_that_it_still_holds(queue: TaskRows, regional_url: str) -> None:
    enqueue(regional_url, "A", 5)
    done, lost, repeated, delayed, stolen = await queue.claim("A", 5, 60)
    with psycopg.connect(regional_url, autocommit=True) as connection:
        connection.execute("UPDATE task SET attempts = attempts + 1 WHERE id IN (%s, %s)", [lost.id, stolen.id])
        connection.execute("UPDATE task SET changed = changed + 1 WHERE id = %s", [repeated.id])
    assert await queue.complete_many([done, lost, repeated]) == {done.id}
    assert await queue.release_many([(delayed, "later", 7200.0, 2), (stolen, "later", 7200.0, None)]) == {delayed.id}
    query = "SELECT id, last_error, priority, holder, forgiven FROM task WHERE due > now() + interval '1 hour'"
    assert rows(regional_url, query) == [(delayed.id, "later", 2, None, 1)]


async def test_a_task_that_is_woken_while_it_runs_is_not_postponed(queue: TaskRows, regional_url: str) -> None:
    enqueue(regional_url, "A", 3)
    single, batched, unchanged = await queue.claim("A", 3, 60)
    rows(regional_url, "UPDATE task SET changed = changed + 1 WHERE id <> %s RETURNING id", [unchanged.id])
    for task in (single, unchanged):
        await queue.release(task, "the tier is paused", 3600.0)
    await queue.release_many([(batched, "the tier is paused", 3600.0, None)])
    assert {task.id for task in await queue.claim("A", 3, 60)} == {single.id, batched.id}
