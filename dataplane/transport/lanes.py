"""Lanes: the worker threads of one drive. What blocks on a drive blocks its lane, never the loop or another drive.

A lane takes a bounded number of jobs, and a caller waits for a bounded time: a drive that hangs turns into
failures. A job that was begun runs to its end, whatever became of its caller.
Must not know: what the jobs do.
"""

from __future__ import annotations

import asyncio
import contextlib
import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from typing import TypeVar

from dataplane.transport.answer_times import AnswerTimes
from dataplane.transport.base import StoreFailed

Result = TypeVar("Result")

HANGS_AFTER_SECONDS = 1.0
WRITES_HANG_AFTER_SECONDS = 10.0


class Lane:
    """Two pools, so that a read does not queue behind the syncs of writers."""

    def __init__(
        self, name: str, *, read_threads: int, write_threads: int, max_waiting_jobs: int, timeout_seconds: float
    ) -> None:
        self.name = name
        self._read = ThreadPoolExecutor(read_threads, thread_name_prefix=f"{name}-read")
        self._write = ThreadPoolExecutor(write_threads, thread_name_prefix=f"{name}-write")
        self._helpers = ThreadPoolExecutor(write_threads, thread_name_prefix=f"{name}-sync")
        """For parts of jobs, which wait for no others: a job must not wait for a thread that a job like it holds."""
        self._timeout_seconds = timeout_seconds
        self._max_jobs = max_waiting_jobs
        self._jobs = 0
        self._jobs_lock = threading.Lock()
        self.reads = AnswerTimes()
        self._reading: dict[int, float] = {}
        """When each reading thread that is at work began its job."""
        self._writing: dict[int, float] = {}
        self._written_at = 0.0

    @property
    def hangs(self) -> bool:
        """True while a read has been under way for longer than a drive that works takes."""
        late = time.monotonic() - HANGS_AFTER_SECONDS
        return any(began < late for began in list(self._reading.values()))

    @property
    def writes_hang(self) -> bool:
        """Whether writes have been under way for long and none has ended. Such a drive may still serve reads."""
        late = time.monotonic() - WRITES_HANG_AFTER_SECONDS
        return self._written_at < late and any(began < late for began in list(self._writing.values()))

    @property
    def busy(self) -> bool:
        """Whether any job was begun or waits."""
        return self._jobs > 0

    async def read(self, job: Callable[[], Result]) -> Result:
        """Runs `job` in a thread. Raises `StoreFailed` where the lane is full or too slow."""
        with self.reads.waiting():
            return await self._run(self._read, lambda: self._watched(job, self._reading))

    @staticmethod
    def _watched(job: Callable[[], Result], began_at: dict[int, float]) -> Result:
        thread = threading.get_ident()
        began_at[thread] = time.monotonic()
        try:
            return job()
        finally:
            del began_at[thread]

    async def write(self, job: Callable[[], Result]) -> Result:
        return await self._run(self._write, lambda: self._watched_write(job))

    def _watched_write(self, job: Callable[[], Result]) -> Result:
        try:
            return self._watched(job, self._writing)
        finally:
            self._written_at = time.monotonic()

    def share(self, parts: Sequence[Callable[[], Result]]) -> list[Result]:
        """Called by a job that waits for the drive several times: side by side while it is the only one, else in turn,
        since a busy drive is no faster for it."""
        if self._jobs > 1:
            return [part() for part in parts]
        others = [self._helpers.submit(part) for part in parts[1:]]
        try:
            first = [part() for part in parts[:1]]
        finally:
            wait(others)
        return first + [other.result() for other in others]

    def later(self, job: Callable[[], object]) -> None:
        """Runs a short clean-up job some time, in a writing thread, past the bound: it frees what others hold.

        A closed lane does not: what is left over expires from the spool.
        """
        with contextlib.suppress(RuntimeError):
            self._write.submit(job)

    def close(self) -> None:
        """Waits for what was begun."""
        self._read.shutdown(wait=True)
        self._write.shutdown(wait=True)
        self._helpers.shutdown(wait=True)

    async def _run(self, pool: ThreadPoolExecutor, job: Callable[[], Result]) -> Result:
        with self._jobs_lock:
            if self._jobs >= self._max_jobs:
                raise StoreFailed(f"the queue of {self.name}'s drive is full")
            self._jobs += 1
        future = pool.submit(job)
        future.add_done_callback(self._leave)
        try:
            async with asyncio.timeout(self._timeout_seconds):
                return await asyncio.wrap_future(future)
        except TimeoutError:
            raise StoreFailed(f"the drive of {self.name} did not answer in {self._timeout_seconds} s") from None

    def _leave(self, _future: Future[Result]) -> None:
        with self._jobs_lock:
            self._jobs -= 1
