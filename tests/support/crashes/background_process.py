"""A process that runs a leased job or queued tasks, for tests that stop, resume or kill it.

`BackgroundProcess` runs this module as a subprocess, which reports events as JSON lines on standard output.
"""

from __future__ import annotations

import asyncio
import json
import os
import queue
import signal
import subprocess
import sys
import threading
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[3]
LEASE_SECONDS = 3.0
"""A process must get its turn within a third of it, on whatever machine."""
SECONDS = 120.0
KIND = "Probe"


@dataclass(frozen=True)
class Work:
    """`role`: `lease` writes rows under a lease as fast as it can, and does not stop by itself when it loses it; `step`
    does so after a line on its standard input for each row; `hold` waits for that line inside the transaction; `tasks`
    works off tasks, each of which takes until the file `go_on` is there."""

    role: str
    url: str
    holder: str
    go_on: str = ""


class BackgroundProcess:
    def __init__(self, work: Work) -> None:
        self._process = subprocess.Popen(
            [sys.executable, "-m", "tests.support.crashes.background_process", json.dumps(vars(work))],
            cwd=ROOT,
            env={**os.environ, "DJANGO_SETTINGS_MODULE": "anvil_site.settings"},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        self._lines: queue.Queue[str] = queue.Queue()
        self._reading = threading.Thread(target=self._read, daemon=True)
        self._reading.start()

    def wait_for(self, what: str) -> Any:
        """The value of the next line that has `what`; those before are dropped."""
        while True:
            line = json.loads(self._lines.get(timeout=SECONDS))
            if what in line:
                return line[what]

    def has_said(self) -> list[dict[str, Any]]:
        said = []
        while not self._lines.empty():
            said.append(json.loads(self._lines.get_nowait()))
        return said

    def go_on(self) -> None:
        assert self._process.stdin is not None
        self._process.stdin.write("\n")
        self._process.stdin.flush()

    def stop(self) -> None:
        """SIGSTOP: it does not run any more, its connections stay open."""
        self._process.send_signal(signal.SIGSTOP)

    def resume(self) -> None:
        self._process.send_signal(signal.SIGCONT)

    def kill(self) -> None:
        self._process.kill()
        self._process.wait()
        self._reading.join(SECONDS)
        for pipe in (self._process.stdin, self._process.stdout):
            assert pipe is not None
            pipe.close()

    def _read(self) -> None:
        assert self._process.stdout is not None
        for line in self._process.stdout:
            self._lines.put(line)


def say(**line: Any) -> None:
    print(json.dumps(line), flush=True)


async def told_to_go_on() -> None:
    say(waits=True)
    await asyncio.to_thread(sys.stdin.readline)


async def write_under_the_lease(work: Work) -> None:
    """Tries for the lease until it has it. Its writer does not look at the lease: only the database stops it."""
    from dataplane.metadata.database.pool import Connection, MetadataPool
    from dataplane.metadata.tasks.lease_guard import write_under_lease
    from dataplane.metadata.tasks.lease_rows import LeaseRows
    from dataplane.tasks.lease_state import HeldLease
    from dataplane.tasks.leased import LeaseLostError, LeaseManager

    pool = MetadataPool(work.url, size=2, statement_seconds=2.0)
    await pool.open()
    keeper = LeaseManager(LeaseRows(), work.holder, ttl_seconds=LEASE_SECONDS)
    writers = []

    async def write(connection: Connection, name: str) -> None:
        if work.role == "hold":
            await told_to_go_on()
        await connection.execute(
            "INSERT INTO journal_cursor (name, position_xid, position_id) VALUES (%s, '0', 0)", [name]
        )

    async def write_until_refused(lease: HeldLease) -> None:
        number = 0
        try:
            while True:
                number += 1
                if work.role == "step":
                    await told_to_go_on()
                row = partial(write, name=f"{lease.token}/{work.holder}/{number:06}")
                await write_under_lease(pool, lease, row, what="a test")
                if number == 1:
                    say(written=lease.token)
        except LeaseLostError as error:
            say(refused=str(error))
        except Exception as error:
            say(failed=type(error).__name__)

    async def under(lease: HeldLease) -> None:
        say(token=lease.token)
        writers.append(asyncio.create_task(write_until_refused(lease)))
        await asyncio.Event().wait()

    try:
        while not await keeper.run("probe", under):  # noqa: ASYNC110 - another process gives it up
            await asyncio.sleep(0.05)
    except LeaseLostError as error:
        say(lost=str(error))
    await asyncio.gather(*writers)
    say(ended=True)


async def work_off_tasks(work: Work) -> None:
    from dataplane.metadata.database.pool import MetadataPool
    from dataplane.metadata.tasks.task_rows import TaskRows
    from dataplane.tasks.registry import TaskDefinition, TaskPayload, TaskRegistry
    from dataplane.tasks.rules import PollInterval
    from dataplane.tasks.worker import TaskWorker

    go_on = Path(work.go_on)

    async def run(payload: TaskPayload) -> None:
        say(began=payload["number"])
        try:
            while not go_on.exists():  # noqa: ASYNC110, ASYNC240 - a file tells all processes
                await asyncio.sleep(0.02)
        except asyncio.CancelledError:
            say(stopped=payload["number"])
            raise
        say(done=payload["number"])

    stop = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, stop.set)
    pool = MetadataPool(work.url, size=2)
    await pool.open()
    kinds = TaskRegistry([TaskDefinition(KIND, run, concurrency=2, total=3, lease_seconds=LEASE_SECONDS)])
    worker = TaskWorker(TaskRows(pool, work.holder), kinds, pacing=lambda: PollInterval(0.02, 0.05))
    await worker.run(stop)


def main(work: Work) -> None:
    import django

    django.setup()
    from tests.support.postgres import Databases, django_connected_to

    role = work_off_tasks if work.role == "tasks" else write_under_the_lease
    with django_connected_to(Databases(work.url, work.url)):
        asyncio.run(role(work))


if __name__ == "__main__":
    main(Work(**json.loads(sys.argv[1])))
