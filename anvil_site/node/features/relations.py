"""Monitors open transactions in the global database that delay relationship watches."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from control.directory.orm_threads import OrmThreads
from control.relations.change_log import oldest_writer
from dataplane.jobs.steward_jobs import OPEN_WRITERS_EVERY_SECONDS
from dataplane.metadata.journal.open_transactions import OF_RELATIONS, OpenWriters
from dataplane.tasks.registry import PeriodicJob


@contextmanager
def relation_writers_job() -> Iterator[PeriodicJob]:
    threads = OrmThreads("relation-writers", 1, repeatable=True)
    try:
        writers = OpenWriters(partial(threads.submit, oldest_writer), OF_RELATIONS)
        yield PeriodicJob("relation-writers", writers.look, OPEN_WRITERS_EVERY_SECONDS)
    finally:
        threads.close()
