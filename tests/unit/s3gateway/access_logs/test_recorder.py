"""Buffered lines survive a cancelled request, and do not outlive their target bucket."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Any, cast

import pytest

from dataplane.contracts.buckets import DocumentKind
from dataplane.contracts.log_lines import LogBatch
from s3gateway.access_logs import recorder
from s3gateway.access_logs.delivery import LogDelivery
from s3gateway.access_logs.lines import Subrequest, SubrequestKind
from s3gateway.authorization.context import RequestContext
from s3gateway.http.request import S3Request
from s3gateway.settings import GatewaySettings
from s3gateway.shapes.rules.logging_rule import LoggingRule, write_rule
from tests.support.doubles.memory_directory import MemoryDirectory

RULE = LoggingRule("logs", "log/")


class Site:
    """A bucket whose log target has been deleted, and the saved lines of all workers."""

    def __init__(self) -> None:
        self.directory = MemoryDirectory()
        self.saved: list[LogBatch] = []
        self.is_hanging = False
        self.has_hung = asyncio.Event()

    async def add(self, waiting: Sequence[LogBatch]) -> None:
        if self.is_hanging:
            self.has_hung.set()
            await asyncio.Event().wait()
        self.saved += waiting

    async def forget(self, target_bucket: str) -> int:
        before, self.saved = self.saved, [each for each in self.saved if each.destination[0] != target_bucket]
        return len(before) - len(self.saved)

    async def worker_that_has_read(self, key: str) -> recorder.AccessLogRecorder:
        delivery = LogDelivery(cast(Any, self), self.directory, cast(Any, None), region="us-east-1")
        worker = recorder.AccessLogRecorder(self, self.directory, delivery, GatewaySettings(), roll_seconds=60)
        context = RequestContext("ID", S3Request("GET", b"/photos", b"", {}))
        read = Subrequest(SubrequestKind.BATCH_GET, key)
        await worker.note_subrequests(context, self.directory.buckets["photos"], [read])
        return worker


@pytest.fixture
async def site() -> Site:
    site = Site()
    await site.directory.put_document(
        site.directory.add_bucket("photos"), DocumentKind.LOGGING, write_rule(RULE), actor="test"
    )
    return site


async def test_a_cancelled_flush_loses_no_lines(site: Site) -> None:
    worker, site.is_hanging = await site.worker_that_has_read("cat.jpg"), True
    flush = asyncio.create_task(worker.flush(site.directory.buckets["photos"], RULE, even_empty=False))
    await site.has_hung.wait()
    flush.cancel()
    await asyncio.wait([flush])
    site.is_hanging = False
    await worker.close()
    [batch] = site.saved
    assert " cat.jpg " in batch.text


@pytest.mark.parametrize("is_recreated", [False, True])
async def test_lines_that_another_worker_saves_late_are_discarded_unless_the_target_is_back(
    site: Site, monkeypatch: pytest.MonkeyPatch, is_recreated: bool
) -> None:
    deleting = await site.worker_that_has_read("early.jpg")
    await deleting.close()

    async def save_late() -> None:
        if is_recreated:
            site.directory.add_bucket("logs")
        await (await site.worker_that_has_read("late.jpg")).close()
        assert site.saved

    monkeypatch.setattr(recorder, "_wait_for_buffers", save_late)
    await deleting.forget("logs")
    assert [" late.jpg " in batch.text for batch in site.saved] == [True] * is_recreated
