"""What was changed reaches the steward from any process of the node, and never more of it than others can bear."""

from __future__ import annotations

import asyncio
import time
from pathlib import Path

import pytest

from anvil_durability.storage_layout import StorageLayout
from anvil_site.node.cluster import invalidation_broadcast
from anvil_site.node.cluster.invalidation_broadcast import InvalidationBroadcast, invalidation_sender, unpack_notices
from anvil_site.node.processes.running_node import RunningNode
from tests.support.waiting import until

LIMIT_BYTES = 300


@pytest.fixture
def layout(tmp_path: Path) -> StorageLayout:
    """Of a node that runs."""
    layout = StorageLayout(tmp_path)
    RunningNode(1, "node", "eu", "", "", "", "", str(tmp_path), "1+0", False, ()).write(layout)
    return layout


async def test_invalidations_are_broadcast_in_batches_of_bounded_size(
    layout: StorageLayout, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(invalidation_broadcast, "PAUSE_SECONDS", 0.01)
    told: list[bytes] = []
    tell = invalidation_sender(layout)
    tell("bucket:nobody-listens")
    async with InvalidationBroadcast(str(layout.root), told.append, LIMIT_BYTES).listening():
        notices = [f"bucket:photos-{number:02}" for number in range(40)]
        for notice in (*notices[:10], "bucket:" + "x" * invalidation_broadcast.MAX_NOTICE_BYTES, *notices):
            await asyncio.to_thread(tell, notice)
            await asyncio.sleep(0)
        await until(lambda: set(notices) <= {notice for payload in told for notice in unpack_notices(payload)})
    assert all(len(payload) <= LIMIT_BYTES for payload in told)
    assert not any("x" * 10 in payload.decode() for payload in told)
    tell("bucket:nobody-listens-any-more")


async def test_a_flood_of_invalidations_is_rate_limited(layout: StorageLayout, monkeypatch: pytest.MonkeyPatch) -> None:
    """The database tells what is left out here."""
    monkeypatch.setattr(invalidation_broadcast, "MAX_PENDING", 8)
    told: list[bytes] = []
    news = InvalidationBroadcast(str(layout.root), told.append, LIMIT_BYTES)
    async with news.listening():
        began = time.monotonic()
        for number in range(500):
            invalidation_sender(layout)(f"bucket:{number}")
            await asyncio.sleep(0)
        assert len(news._waiting) <= 8
        assert len(told) <= 1 + (time.monotonic() - began) / invalidation_broadcast.PAUSE_SECONDS, "one now and then"
