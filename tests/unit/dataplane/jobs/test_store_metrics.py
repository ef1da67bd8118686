"""A store that fills up is named in the log once, and once more when it has free space again."""

from __future__ import annotations

import logging

import pytest

from dataplane.jobs.store_metrics import FULL_BYTES, StoreMetricsJob
from dataplane.transport.base import ShardFailure, StoreSpace


async def test_a_full_store_is_logged_once(caplog: pytest.LogCaptureFixture) -> None:
    free_bytes = [1 << 30, 1 << 30, 0, FULL_BYTES - 1, 1 << 30]

    async def spaces() -> dict[int, StoreSpace | ShardFailure]:
        return {3: StoreSpace(100 << 30, free_bytes.pop()), 4: StoreSpace(100 << 30, 1 << 30)}

    measure = StoreMetricsJob(spaces)
    caplog.set_level(logging.INFO, "dataplane.jobs.store_metrics")
    while free_bytes:
        await measure.run()
    assert [(record.levelname, record.__dict__["store"]) for record in caplog.records] == [("WARNING", 3), ("INFO", 3)]
