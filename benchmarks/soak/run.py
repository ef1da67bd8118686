"""Starts the node and the load for a soak test, samples resource usage, and finally checks for leaked data."""

from __future__ import annotations

import contextlib
import json
import os
import queue
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from benchmarks.soak.recording import Record, Recording
from benchmarks.soak.sampling import (
    FALSE_ALARMS,
    SCRUBBED,
    DatabaseSampler,
    Sample,
    page_sample,
    process_sample,
    store_sample,
)
from tests.support.node_process import ROOT, RunningNode, running_node

SAMPLE_SECONDS = 5.0
STORES, WORKERS = 6, 2
ANSWER_SECONDS = 300.0
SETTLE_SECONDS = 180.0
"""The time allowed for queued deletions to finish after the load stops."""
POLL_SECONDS = 0.5

SCRUB_SECONDS = 60
NODE_OPTIONS = {
    "DELETE_GRACE_SECONDS": "3",
    "COMPLETED_UPLOAD_SECONDS": "30",
    "JOURNAL_RETENTION_SECONDS": "120",
    "SCRUB_INTERVAL_SECONDS": str(SCRUB_SECONDS),
    "SWEEP_INTERVAL_SECONDS": "60",
    "ORPHAN_GRACE_SECONDS": "60",
    # The first snapshots would come after the warm-up, and their files and buffers would look like a leak.
    "METADATA_SNAPSHOT_INTERVAL_SECONDS": "0",
    "METADATA_CACHE_TTL_SECS": "20",
    "EMBEDDED_DATABASE_SETTINGS": "checkpoint_timeout=30s",
}
"""Short intervals make every periodic job run many times in half an hour."""


class SoakFailed(Exception):
    """The soak test could not be completed. The message gives the reason."""


@dataclass(frozen=True, slots=True)
class Plan:
    seconds: float
    users: int
    per_second: float
    seed: int = 1


class LoadProcess:
    """Controls the load generator's process and reads its statistics."""

    def __init__(self, node: RunningNode, plan: Plan) -> None:
        command = [sys.executable, "-m", "benchmarks.soak.load", f"127.0.0.1:{node.port}"]
        command += ["--users", str(plan.users), "--per-second", str(plan.per_second), "--seed", str(plan.seed)]
        self._process = subprocess.Popen(
            command,
            cwd=ROOT,
            env={**os.environ, **node.credentials},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        self._answers: queue.Queue[dict[str, Any]] = queue.Queue()
        self.last_tick: dict[str, Any] = {}
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()

    def order(self, name: str) -> dict[str, Any]:
        """Send a command and return its response. Raises `SoakFailed` on failure or timeout."""
        assert self._process.stdin is not None
        try:
            self._process.stdin.write(f"{name}\n")
            self._process.stdin.flush()
            answer = self._answers.get(timeout=ANSWER_SECONDS)
        except (OSError, queue.Empty) as error:
            raise SoakFailed(f"the load does not answer {name!r}: {error!r}") from error
        if "failed" in answer:
            raise SoakFailed(f"{name}: {answer['reason']}")
        return answer

    def check(self) -> None:
        if self._process.poll() is not None:
            raise SoakFailed(f"the load ended with {self._process.returncode}")

    def close(self) -> None:
        assert self._process.stdin is not None
        with contextlib.suppress(OSError):
            self._process.stdin.close()
        try:
            self._process.wait(60)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()
        self._reader.join()
        assert self._process.stdout is not None
        self._process.stdout.close()

    def _read(self) -> None:
        assert self._process.stdout is not None
        for line in self._process.stdout:
            said = json.loads(line)
            if "operations" in said:
                self.last_tick = said
            if said.keys() & {"done", "failed"}:
                self._answers.put(said)


@contextmanager
def load_process(node: RunningNode, plan: Plan) -> Iterator[LoadProcess]:
    load = LoadProcess(node, plan)
    try:
        yield load
    finally:
        load.close()


def soak(plan: Plan, directory: Path, record: Path) -> tuple[list[Record], list[str]]:
    """Run the test, and return its samples and any problems other than growth. Raises `SoakFailed` or `NodeFailed`."""
    recording = Recording(record)
    with running_node(directory, stores=STORES, workers=WORKERS, options=NODE_OPTIONS) as node:
        database = DatabaseSampler(node.storage[0])
        try:
            if not wait_until(lambda: has_short_periods(database.partitions()), SETTLE_SECONDS):
                raise SoakFailed(f"the journal is not kept by the minute: {database.partitions()}")
            with load_process(node, plan) as load:
                watch(node, database, load, plan.seconds, recording)
                problems = leave_nothing(node, database, load)
            page = page_sample(node.url, node.storage[0] / "run", node.log)
            problems += alarms(page, scrubs=plan.seconds >= 5 * SCRUB_SECONDS)
        finally:
            database.close()
            recording.close()
        problems += log_problems(node.log)
    return recording.records, problems


def watch(
    node: RunningNode, database: DatabaseSampler, load: LoadProcess, seconds: float, recording: Recording
) -> None:
    began = time.monotonic()
    due = began
    while (now := time.monotonic()) - began < seconds:
        load.check()
        if now < due:
            time.sleep(min(due - now, POLL_SECONDS))
            continue
        due += SAMPLE_SECONDS
        page = page_sample(node.url, node.storage[0] / "run", node.log)
        sample = {**process_sample(node.pid), **store_sample(node.storage), **database.sample(), **page}
        recording.add({"seconds": round(now - began, 2), "sample": sample, "load": load.last_tick})


def leave_nothing(node: RunningNode, database: DatabaseSampler, load: LoadProcess) -> list[str]:
    """Stop the load, and report leftover tasks and files, both before and after deleting all objects."""
    tick = load.order("stop")
    problems = [f"{tick['errors']} wrong answers, such as: {text}" for text in tick["error_texts"][:5]]
    load.order("read")
    for state in ("after the load", "emptied"):
        settled = wait_until(lambda: database.sample()["tasks/waiting"] == 0, SETTLE_SECONDS)
        files, sample = store_sample(node.storage), database.sample()
        wanted = database.shards_named()
        if not settled:
            problems.append(f"{state}: {sample['tasks/waiting']:.0f} tasks are left after {SETTLE_SECONDS:.0f} s")
        if sample["tasks/dead"]:
            problems.append(f"{state}: {sample['tasks/dead']:.0f} tasks died")
        if files["files/shards"] != wanted:
            problems.append(f"{state}: {files['files/shards']:.0f} shard files where the rows name {wanted}")
        if files["files/tmp"]:
            problems.append(f"{state}: {files['files/tmp']:.0f} temporary files are left")
        if state == "emptied" and wanted:
            problems.append(f"{state}: the rows still name {wanted} shards")
        elif state != "emptied":
            load.order("empty")
    return problems


def alarms(page: Sample, *, scrubs: bool) -> list[str]:
    """Report false corruption alarms. With `scrubs`, also report if the scrubber checked no shards."""
    problems = [f"{name} is {page[f'counter/{name}']:g}" for name in FALSE_ALARMS if page[f"counter/{name}"]]
    if scrubs and not page[f"counter/{SCRUBBED}"]:
        problems.append(f"nothing was scrubbed: {SCRUBBED} is 0")
    return problems


def has_short_periods(partitions: list[str]) -> bool:
    """Return whether the journal's initial partitions have been replaced by one-minute partitions."""
    return sum(name.endswith("_1") for name in partitions) > 1 and len(partitions) == 1 + sum(
        name.endswith("_1") for name in partitions
    )


def wait_until(condition: Callable[[], bool], seconds: float) -> bool:
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(POLL_SECONDS)
    return True


def log_problems(log: Path) -> list[str]:
    """Return messages for the first three errors in the node's log."""
    found = [
        line for line in log.read_text(errors="replace").splitlines() if '"level":"error"' in line.replace(" ", "")
    ]
    return [f"the node logged {len(found)} errors, such as: {line[:600]}" for line in found[:3]]
