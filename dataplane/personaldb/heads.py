"""Notifies waiting callers when a PersonalDB group has new entries."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Final, Protocol

from dataplane.errors import MetadataUnavailable, NoSuchKey
from dataplane.personaldb.postgres.head_rows import HeadPosition

POLL_SECONDS: Final = 1.0


@dataclass(frozen=True, slots=True)
class _Waiter:
    group_id: int
    name: str
    index: int


class HeadSource(Protocol):
    async def heads(self, group_ids: Collection[int]) -> Mapping[int, HeadPosition]: ...


class HeadPoller:
    """Polls the heads of all watched groups together, once a second while any caller waits. There is one per worker."""

    def __init__(self, places: HeadSource, poll_seconds: float = POLL_SECONDS) -> None:
        self._source = places
        self._poll_seconds = poll_seconds
        self._waiting: dict[asyncio.Future[HeadPosition], _Waiter] = {}
        self._poll_task: asyncio.Task[None] | None = None

    async def beyond(self, group_id: int, name: str, index: int, seconds: float) -> HeadPosition | None:
        """Wait for an entry after `index` and return the head, or None on timeout.

        Raises `NoSuchKey` if the group has been deleted.
        """
        moved: asyncio.Future[HeadPosition] = asyncio.get_running_loop().create_future()
        self._waiting[moved] = _Waiter(group_id, name, index)
        if self._poll_task is None:
            self._poll_task = asyncio.create_task(self._poll())
        try:
            async with asyncio.timeout(seconds):
                return await moved
        except TimeoutError:
            return None
        finally:
            del self._waiting[moved]

    def close(self) -> None:
        if self._poll_task is not None:
            self._poll_task.cancel()

    async def _poll(self) -> None:
        try:
            while self._waiting:
                await asyncio.sleep(self._poll_seconds)
                waiting = dict(self._waiting)  # The result says nothing about callers that arrive during the query.
                try:
                    found = await self._source.heads({waiter.group_id for waiter in waiting.values()})
                except MetadataUnavailable:
                    continue
                for moved, waiter in waiting.items():
                    position = found.get(waiter.group_id)
                    if moved.done():
                        continue
                    if position is None:
                        moved.set_exception(NoSuchKey(waiter.name))
                    elif position.index > waiter.index:
                        moved.set_result(position)
        finally:
            self._poll_task = None
