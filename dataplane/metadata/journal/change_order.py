"""Orders journal rows by sequence number, which preserves the order of changes to each key.

A row's number is allocated while its transaction holds the key's lock, so numbers increase within a key even if
transaction ids do not. However, numbers can commit in any order. A number is *settled* once every transaction that
could still write it or a lower one has ended. `SettledPositionTracker` determines this from samples of the server's
state.

Rows between settled positions are found through the index on (xid, id). `split_pages` splits a long range into pages by
number, even though the index has a different order.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import NamedTuple


class ChangePosition(NamedTuple):
    """A journal position. The rows after it have a greater number and a transaction id of at least `floor_xid`."""

    number: int
    floor_xid: int
    since: datetime
    """A lower bound for the creation time of the rows after this position."""


class ChangesDropped(Exception):
    """The journal no longer has all rows after a position. It is complete only from `kept_since` onward."""

    def __init__(self, kept_since: datetime) -> None:
        super().__init__(f"the journal was kept since {kept_since}")
        self.kept_since = kept_since


class TransactionSample(NamedTuple):
    """A sample of the server's transaction state. `number` may have been read slightly after the other fields."""

    next_xid: int
    """The first transaction id that has not been assigned yet."""
    horizon_xid: int
    """The transaction id below which all transactions have ended."""
    number: int
    """The last sequence number that was allocated."""
    now: datetime


class _Mark(NamedTuple):
    position: ChangePosition
    before_xid: int
    """An exclusive upper bound for the ids of the transactions that hold numbers up to `position`."""


class SettledPositionTracker:
    """Tracks the latest settled journal position in `head`, which is None until one is known."""

    def __init__(self) -> None:
        self.head: ChangePosition | None = None
        self._before: tuple[TransactionSample, TransactionSample] | None = None
        self._last: TransactionSample | None = None
        self._first_mark: _Mark | None = None
        self._latest_mark: _Mark | None = None

    def take(self, sample: TransactionSample) -> bool:
        """Process a sample and return whether the head advanced to a greater number."""
        last, before = self._last, self._before
        self._before = None if last is None else (last, sample)
        self._last = sample
        if before is not None:
            # The previous sample's number was read after the sample before it ended, and before this one began.
            older, newer = before
            mark = _Mark(ChangePosition(newer.number, older.horizon_xid, newer.now), sample.next_xid)
            if self._first_mark is None:
                self._first_mark = mark
            else:
                self._latest_mark = mark
        former = self.head
        while self._first_mark is not None and self._first_mark.before_xid <= sample.horizon_xid:
            self.head = self._first_mark.position
            self._first_mark, self._latest_mark = self._latest_mark, None
        return self.head is not None and (former is None or self.head.number > former.number)

    @property
    def has_unsettled(self) -> bool:
        """Whether there are unsettled writes, or no settled position is known yet."""
        return self.head is None or self._last is None or self._last.number > self.head.number


class JournalChunk(NamedTuple):
    """A summary of a run of consecutive rows in the (xid, id) index."""

    first_xid: int
    min_number: int
    greatest_number: int


class PageBounds(NamedTuple):
    """A page of rows with `after < number <= last`, and the range of transaction ids that contains them."""

    first_xid: int
    last_xid: int | None
    """The highest transaction id of the page, or None if there is no upper bound."""
    after: int
    last: int


def split_pages(chunks: Sequence[JournalChunk], after: int, last: int) -> list[PageBounds]:
    """Split a range of sequence numbers into contiguous pages of about one chunk each."""
    min_ahead = [last + 1]
    for chunk in reversed(chunks[1:]):
        min_ahead.append(min(min_ahead[-1], chunk.min_number))
    min_ahead.reverse()  # Item i is the minimum of all chunks after chunk i.
    pages, start = [], 0
    for index, least in enumerate(min_ahead[: len(chunks)]):
        end = min(least - 1, last)
        if end <= after:
            continue
        while start < index and chunks[start].greatest_number <= after:
            start += 1
        last_xid = chunks[index + 1].first_xid if index + 1 < len(chunks) else None
        pages.append(PageBounds(chunks[start].first_xid, last_xid, after, end))
        after = end
    return pages
