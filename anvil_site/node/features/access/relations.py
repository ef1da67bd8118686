"""Monitors open transactions in the global database that delay relationship watches."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from control.directory.orm_threads import OrmThreadPool
from control.relations.change_log import oldest_writer
from dataplane.jobs.steward_jobs import OPEN_WRITERS_EVERY_SECONDS
from dataplane.metadata.journal.open_transactions import RELATION_READERS, OpenTransactionMonitor
from dataplane.tasks.registry import PeriodicJob


@contextmanager
def relation_writers_job() -> Iterator[PeriodicJob]:
    threads = OrmThreadPool("relation-writers", 1, repeatable=True)
    try:
        writers = OpenTransactionMonitor(partial(threads.submit, oldest_writer), RELATION_READERS)
        yield PeriodicJob("relation-writers", writers.look, OPEN_WRITERS_EVERY_SECONDS)
    finally:
        threads.close()
