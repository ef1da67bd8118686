"""Watches of PersonalDB groups share one query."""

from __future__ import annotations

import asyncio
from collections.abc import Collection

from dataplane.personaldb.heads import HeadPoller
from dataplane.personaldb.postgres.head_rows import HeadPosition


async def test_a_watch_that_starts_during_a_query_is_not_told_that_its_group_is_gone() -> None:
    querying, joined, head = asyncio.Event(), asyncio.Event(), HeadPosition(2, "hash")

    class SlowPlaces:
        async def heads(self, group_ids: Collection[int]) -> dict[int, HeadPosition]:
            querying.set()
            await joined.wait()
            return dict.fromkeys(group_ids, head)

    heads = HeadPoller(SlowPlaces(), poll_seconds=0)
    first = asyncio.create_task(heads.beyond(1, "first", 1, 60))
    await querying.wait()
    joined.set()
    assert [await heads.beyond(2, "second", 1, 60), await first] == [head, head]
    heads.close()
