"""Notifies waiting callers when a PersonalDB group has new entries."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Final, Protocol

from dataplane.errors import MetadataUnavailable, NoSuchKey
from dataplane.personaldb.postgres.head_rows import Place

LOOK_SECONDS: Final = 1.0


@dataclass(frozen=True, slots=True)
class _Wanted:
    group_id: int
    name: str
    index: int


class Places(Protocol):
    async def places(self, group_ids: Collection[int]) -> Mapping[int, Place]: ...


class Heads:
    """Polls the heads of all watched groups together, once a second while any caller waits. There is one per worker."""

    def __init__(self, places: Places, look_seconds: float = LOOK_SECONDS) -> None:
        self._places = places
        self._look_seconds = look_seconds
        self._waiting: dict[asyncio.Future[Place], _Wanted] = {}
        self._looking: asyncio.Task[None] | None = None

    async def beyond(self, group_id: int, name: str, index: int, seconds: float) -> Place | None:
        """Wait for an entry after `index` and return the head, or None on timeout.

        Raises `NoSuchKey` if the group has been deleted.
        """
        moved: asyncio.Future[Place] = asyncio.get_running_loop().create_future()
        self._waiting[moved] = _Wanted(group_id, name, index)
        if self._looking is None:
            self._looking = asyncio.create_task(self._look())
        try:
            async with asyncio.timeout(seconds):
                return await moved
        except TimeoutError:
            return None
        finally:
            del self._waiting[moved]

    def close(self) -> None:
        if self._looking is not None:
            self._looking.cancel()

    async def _look(self) -> None:
        try:
            while self._waiting:
                await asyncio.sleep(self._look_seconds)
                waiting = dict(self._waiting)  # The result says nothing about callers that arrive during the query.
                try:
                    found = await self._places.places({wanted.group_id for wanted in waiting.values()})
                except MetadataUnavailable:
                    continue
                for moved, wanted in waiting.items():
                    place = found.get(wanted.group_id)
                    if moved.done():
                        continue
                    if place is None:
                        moved.set_exception(NoSuchKey(wanted.name))
                    elif place.index > wanted.index:
                        moved.set_result(place)
        finally:
            self._looking = None
