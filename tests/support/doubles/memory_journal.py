"""An in-memory fake of `dataplane.metadata.journal.journal_tail.JournalTail`.

It allocates sequence numbers and transaction IDs as PostgreSQL does.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import AsyncIterator, Sequence
from datetime import UTC, datetime, timedelta

from dataplane.contracts.buckets import BucketRecord
from dataplane.metadata.journal.change_order import (
    ChangePosition,
    ChangesDropped,
    JournalChunk,
    TransactionSample,
    split_pages,
)
from dataplane.metadata.tasks.kinds import JournalEvent, JournalKind
from dataplane.watch.filters import WatchFilter

START = datetime(2026, 1, 1, tzinfo=UTC)
BUCKETS = [BucketRecord(number, f"bucket-{number}", number, f"tenant-{number}", "local", START) for number in (1, 2)]
KEYS = ("a/1", "a/2", "b/1")
KINDS = (JournalKind.PUT, JournalKind.PUT, JournalKind.DELETE, JournalKind.LOCK)
"""Nobody is notified of the last."""


class MemoryJournal:
    """Each question lets some of a random history happen, of `steps`; `commit` writes what a test wants."""

    def __init__(self, seed: int = 0, steps: int = 0) -> None:
        self.chance = random.Random(seed)
        self.steps_left = steps
        self.epoch = "first"
        self.next_xid = 100
        self.number = 0
        self.open: dict[int, list[JournalEvent]] = {}
        self.holders: dict[tuple[int, str], int] = {}
        self.rows: list[tuple[int, JournalEvent]] = []
        self.kept_after = 0

    @property
    def over(self) -> bool:
        return self.steps_left == 0 and not self.open

    def happen(self, most: int) -> None:
        for _ in range(self.chance.randint(0, most)):
            if self.steps_left > 0 and (not self.open or self.chance.random() < 0.3):
                self.open[self.next_xid] = []
                self.next_xid += 1
            elif self.open:
                xid = self.chance.choice(list(self.open))
                if self.steps_left > 0 and self.chance.random() < 0.6:
                    self._write(xid)
                else:
                    self._end(xid, commit=self.chance.random() < 0.9)
            self.steps_left = max(0, self.steps_left - 1)

    def _write(self, xid: int) -> None:
        bucket_id, key = self.chance.choice(BUCKETS).id, self.chance.choice(KEYS)
        if self.holders.setdefault((bucket_id, key), xid) == xid:
            self.open[xid].append(self._event(bucket_id, key, self.chance.choice(KINDS)))

    def _event(self, bucket_id: int, key: str, kind: JournalKind) -> JournalEvent:
        self.number += 1
        return JournalEvent(self.number, self.now, bucket_id, kind, key, "", 5, "etag")

    def commit(self, bucket_id: int, key: str, kind: JournalKind = JournalKind.PUT) -> None:
        """A transaction of its own."""
        self.rows.append((self.next_xid, self._event(bucket_id, key, kind)))
        self.next_xid += 1

    def _end(self, xid: int, *, commit: bool) -> None:
        written = self.open.pop(xid)
        self.holders = {key: holder for key, holder in self.holders.items() if holder != xid}
        if commit:
            self.rows += [(xid, event) for event in written]

    @property
    def now(self) -> datetime:
        return START + timedelta(seconds=self.next_xid)

    def committed(self, wanted: WatchFilter) -> list[int]:
        """The numbers of all that a watch must be given."""
        return sorted(
            event.id
            for _, event in self.rows
            if event.bucket_id == wanted.bucket.id and event.key.startswith(wanted.prefix) and wanted.name_of(event)
        )

    # `RetainedJournal`, as `JournalTail` answers.

    async def look(self) -> tuple[TransactionSample, str]:
        await asyncio.sleep(0)
        next_xid, now, horizon = self.next_xid, self.now, min(self.open, default=self.next_xid)
        self.happen(2)  # the number is read a little later
        look = TransactionSample(next_xid, horizon, self.number, now)
        self.happen(6)
        return look, self.epoch

    async def changes(
        self, after: ChangePosition, last: int, bucket_ids: Sequence[int]
    ) -> AsyncIterator[tuple[int, list[JournalEvent]]]:
        following = sorted((xid, event.id) for xid, event in self.rows if xid >= after.floor_xid)
        following = [(xid, number) for xid, number in following if after.number < number <= last]
        size = self.chance.choice((1, 3, 50))
        chunks = [following[start : start + size] for start in range(0, len(following), size)]
        counted = [JournalChunk(part[0][0], min(n for _, n in part), max(n for _, n in part)) for part in chunks]
        for cut in split_pages(counted, after.number, last):
            self.happen(3)
            await asyncio.sleep(0)
            if after.number < self.kept_after:
                raise ChangesDropped(self.now)
            top = self.next_xid if cut.last_xid is None else cut.last_xid
            page = [
                event for xid, event in self.rows if cut.first_xid <= xid <= top and cut.after < event.id <= cut.last
            ]
            yield cut.last, sorted((e for e in page if e.bucket_id in bucket_ids), key=lambda event: event.id)

    async def kept_since(self) -> datetime:
        return self.now
