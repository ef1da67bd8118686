"""Provides the blobs of one bucket's items. A round waits for small ones, and large ones do not delay it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple
from uuid import UUID

from dataplane.contracts.packs import MAX_PACKED_BYTES
from dataplane.contracts.standby import ItemKind, ItemName
from dataplane.errors import DomainError
from dataplane.metadata.standby.change_rows import PAGE_SIZE, Outcome
from dataplane.metadata.standby.item_writes import PARTS_KEPT_SECONDS
from dataplane.standby.client import CallFailed
from dataplane.standby.contents import LARGE_TRANSFERS, ContentFetcher
from dataplane.standby.provider import GONE, UNREADABLE
from dataplane.tasks.waiting import cancel_and_wait

AGAIN_SECONDS: Final = 0.2
FAILED_SECONDS: Final = 30.0
_PARKED_SECONDS: Final = 15.0
"""The time until an item in transfer is sent again, in case this process ends. The end of its transfer wakes it."""
_MAX_WAITING: Final = 4 * PAGE_SIZE
"""The large items from which no further changes are pulled. One round must not be enough to stop the small ones."""

Delay = tuple[float, str | None]
"""The seconds after which an item is to come again, and its problem."""


class Need(NamedTuple):
    change_id: int
    name: ItemName
    blobs: dict[UUID, int]
    """The size of each blob."""
    storage_class: str | None


class BucketTransfers:
    def __init__(self, contents: ContentFetcher, on_end: Callable[[], None]) -> None:
        self._contents = contents
        self._on_end = on_end
        self._running: dict[ItemName, asyncio.Task[None]] = {}
        self._fetched: dict[ItemName, set[UUID]] = {}
        self.ended: list[Outcome] = []
        """The outcomes that wake the items whose transfers have ended. They confirm no revision."""

    @property
    def is_idle(self) -> bool:
        return not (self._running or self._fetched or self.ended)

    @property
    def is_full(self) -> bool:
        return len(self._running) >= _MAX_WAITING

    async def close(self) -> None:
        await cancel_and_wait(*self._running.values())

    async def provide(self, needs: Sequence[Need]) -> dict[ItemName, Delay]:
        """Return the items that lack a blob. Raises `CallFailed` or `Unavailable` if no item can be served."""
        missing = await self._contents.missing({blob_id for need in needs for blob_id in need.blobs})
        waiting: dict[ItemName, Delay] = {}
        small: list[Need] = []
        for need in needs:
            if not (blobs := {blob_id: size for blob_id, size in need.blobs.items() if blob_id in missing}):
                continue
            self._fetched.setdefault(need.name, set()).update(blobs)
            if sum(blobs.values()) <= MAX_PACKED_BYTES:
                small.append(need._replace(blobs=blobs))
                continue
            waiting[need.name] = (_PARKED_SECONDS, None)
            if need.name not in self._running:
                self._running[need.name] = asyncio.create_task(self._fetch_apart(need._replace(blobs=blobs)))
        for need, delay in zip(small, await asyncio.gather(*map(self._fetch, small)), strict=True):
            waiting |= {need.name: delay} if delay else {}
        return waiting

    async def finish(self, names: Sequence[ItemName]) -> None:
        """End the holds of written items. The blob of a part that is gone may be needed by its upload's version."""
        if running := [self._running.pop(name) for name in names if name in self._running]:
            await cancel_and_wait(*running)
        for is_part in (False, True):
            chosen = [name for name in names if name in self._fetched and (name.kind == ItemKind.PART) == is_part]
            blob_ids = {blob_id for name in chosen for blob_id in self._fetched.pop(name)}
            await self._contents.release(blob_ids, after_seconds=PARTS_KEPT_SECONDS if is_part else 0)

    async def _fetch(self, need: Need) -> Delay | None:
        """Fetch an item's blobs. A fault of one item is returned, and any other is raised."""
        waiting = iter(need.blobs.items())

        async def fetch_each() -> None:
            for blob_id, size in waiting:
                await self._contents.fetch_blob(blob_id, size, need.storage_class)

        fetches = [asyncio.create_task(fetch_each()) for _ in range(min(len(need.blobs), LARGE_TRANSFERS))]
        try:
            await asyncio.gather(*fetches)
        except CallFailed as error:
            if error.cause not in (GONE, UNREADABLE):
                raise
            return (1.0, None) if error.cause == GONE else (FAILED_SECONDS, str(error))
        finally:
            await cancel_and_wait(*fetches)
        return None

    async def _fetch_apart(self, need: Need) -> None:
        try:
            delay = await self._fetch(need) or (0.0, None)
        except (CallFailed, DomainError) as error:
            delay = (5.0, str(error))
        finally:
            self._running.pop(need.name, None)
        self.ended.append(Outcome(need.change_id, None, *delay))
        self._on_end()
