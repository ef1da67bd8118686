"""The ApplyLifecycle task, which scans a bucket for a few seconds at a time, so that other buckets have their turns.

A task continues by enqueuing itself with its position. If it finds much to do, it hands the next ranges of keys to
further tasks, which other nodes can run.
"""

from __future__ import annotations

import hashlib
from dataclasses import asdict, replace
from uuid import uuid4

from anvil.s3.backoff import Backoff
from dataplane.errors import NoSuchBucket
from dataplane.jobs.cleanup.lifecycle.scan import LifecycleDependencies, LifecycleScan, ScanPosition, readable_rules
from dataplane.metadata.database.deadline_guard import DeadlinePassedError
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.metadata.tasks.task_enqueue import NewTask
from dataplane.tasks.registry import TaskDefinition, TaskPayload
from dataplane.tasks.rules import RetryPolicy

KIND = TaskKind.APPLY_LIFECYCLE
RANGE_KEYS = 50_000
MAX_RANGES = 16
"""The most unfinished tasks for ranges that a bucket has at a time."""
BUSY_ACTIONS = 500
"""The number of actions in one turn from which a bucket is divided. Dividing it reads its keys a second time."""


def bucket_task(bucket_id: int, pass_began: float | None) -> NewTask:
    """Return a bucket's task. If one of an earlier pass exists, it finishes its scan and then starts another."""
    return NewTask(KIND, {"bucket": bucket_id, "pass": pass_began}, str(bucket_id))


class LifecycleHandler:
    """Runs the tasks. Besides the fields of `bucket_task`, a payload can have these:

    - `position`, `rules` and `scanned_pass`: where the scan continues, and the digest of its rules and its pass.
    - `ranges`: the keys of the tasks that have taken over ranges.
    - `range`: the key of this task, if it is one of those.
    """

    def __init__(self, deps: LifecycleDependencies) -> None:
        self._deps = deps

    def task_kind(self) -> TaskDefinition:
        retry = RetryPolicy(Backoff(first_seconds=2.0), max_attempts=None)
        return TaskDefinition(KIND, self.run, retry=retry, concurrency=2)

    async def run(self, payload: TaskPayload) -> None:
        if (found := await self._deps.rules.of_bucket(payload["bucket"])) is None:
            return
        bucket, text = found
        if readable_rules(bucket.name, text) is None:
            return
        digest = hashlib.sha256(text.encode()).hexdigest()
        if payload.get("rules") != digest:
            if "range" in payload:
                return  # The new rules get a scan of the whole bucket.
            payload = {**payload, "position": {}, "rules": digest, "scanned_pass": payload.get("pass")}
        scan = LifecycleScan(self._deps, bucket, text)
        position = await self._take_turn(scan, ScanPosition(**payload["position"]))
        if position is not None:
            await self._continue(payload, position, is_busy=scan.counts.total() >= BUSY_ACTIONS)
        elif payload.get("scanned_pass") != payload.get("pass"):
            await self._continue({**payload, "scanned_pass": payload.get("pass")}, ScanPosition(), is_busy=False)

    async def _take_turn(self, scan: LifecycleScan, position: ScanPosition) -> ScanPosition | None:
        try:
            return await scan.run(position)
        except NoSuchBucket:
            return None
        except DeadlinePassedError:
            return position
        finally:
            await self._deps.queue.add_counts(scan.counts)

    async def _continue(self, payload: TaskPayload, position: ScanPosition, *, is_busy: bool) -> None:
        """Enqueue the rest of the scan. One transaction adds the ranges and moves this task past them."""
        bucket_id, tasks = payload["bucket"], []
        ranges = await self._deps.queue.unfinished(payload.get("ranges", ()))
        while is_busy and position.stop is None and position.upload_id is None and len(ranges) < MAX_RANGES:
            if (stop := await self._deps.versions.key_after(bucket_id, position.key, RANGE_KEYS)) is None:
                break
            ranges.append(key := f"{bucket_id}/{uuid4().hex}")
            fields = {"range": key, "rules": payload["rules"], "position": asdict(replace(position, stop=stop))}
            tasks.append(NewTask(KIND, {"bucket": bucket_id, **fields}, key))
            position = ScanPosition(stop)
        # A later pass may have changed `pass` during this turn, and the merge must keep its value.
        rest = {name: value for name, value in payload.items() if name != "pass"}
        rest |= {"position": asdict(position), "ranges": ranges}
        await self._deps.queue.enqueue([*tasks, NewTask(KIND, rest, payload.get("range", str(bucket_id)))])
