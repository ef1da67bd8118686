"""The report on files whose text an index lacks in whole or in part. It covers only what the caller may read."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from dataplane.indexes.filters import EVERYTHING
from dataplane.indexes.texts import Reason
from dataplane.metadata.database.replica import Reads
from dataplane.metadata.indexes.index_rows import TextIndex
from dataplane.metadata.indexes.note_rows import FileNote, read_first_notes, read_notes
from dataplane.metadata.listings.object_search import RowSearch
from dataplane.search.facets import COUNTED
from dataplane.search.walks import MayRead

LISTED: Final = 100
AT_ONCE: Final = 500
"""The notes that are judged together. The caller may be allowed to read few of them."""


class Report(NamedTuple):
    files: list[FileNote]
    next_after: str | None
    """The `after` of the next page, or None if there is none."""
    counts: dict[Reason, int]
    """Files by reason, among the first `COUNTED` documents. Only a first page has them."""
    counts_complete: bool
    incomplete: bool = False
    """Whether the page ended at the limit on judged files, so that more may follow although it is not full."""


@dataclass(frozen=True, slots=True)
class Reporter:
    reads: Reads
    index: TextIndex
    may_read: MayRead
    max_judged: int

    async def report(self, reason: Reason | None, after: str, limit: int) -> Report:
        files, incomplete = await self.files(reason, after, limit + 1)
        page = files[:limit]
        next_after = page[-1].key if page and (incomplete or len(files) > limit) else None
        if after:
            return Report(page, next_after, {}, counts_complete=False, incomplete=incomplete)
        notes, complete = await read_first_notes(self.reads, self.index, documents=COUNTED)
        counts: Counter[Reason] = Counter()
        for start in range(0, len(notes), AT_ONCE):
            counts.update(note.reason for note in await self._readable(notes[start : start + AT_ONCE]))
        return Report(page, next_after, dict(counts), complete, incomplete)

    async def files(self, reason: Reason | None, after: str, limit: int) -> tuple[list[FileNote], bool]:
        """Return up to `limit` files, and whether the limit on judged files ended the list early."""
        found: list[FileNote] = []
        for _ in range(0, self.max_judged, AT_ONCE):
            notes = await read_notes(self.reads, self.index, reason, after=after, limit=AT_ONCE)
            found += await self._readable(notes)
            if len(notes) < AT_ONCE or len(found) >= limit:
                return found[:limit], False
            after = notes[-1].key
        return found, True

    async def _readable(self, notes: Sequence[FileNote]) -> list[FileNote]:
        rows = RowSearch(self.reads, self.index.bucket_id, EVERYTHING)
        there = [*(await rows.among({note.key: note.written for note in notes})).values()] if notes else []
        allowed = await self.may_read(there, False) if there else ()
        readable = {version.key for version, allows in zip(there, allowed, strict=True) if allows}
        return [note for note in notes if note.key in readable]
