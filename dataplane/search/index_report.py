"""The report on files whose text an index lacks in whole or in part. It covers only what the caller may read."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from dataplane.errors import InvalidArgument
from dataplane.metadata.database.replica import Reads
from dataplane.search.facets import COUNTED
from dataplane.search.model.filters import EVERYTHING
from dataplane.search.model.texts import Reason
from dataplane.search.paging import MayRead
from dataplane.search.postgres.index_rows import TextIndex
from dataplane.search.postgres.note_rows import FileNote, read_first_notes, read_notes
from dataplane.search.postgres.object_search import RowSearch

LISTED: Final = 100
AT_ONCE: Final = 500
"""The number of notes whose permissions are checked together. The caller may be allowed to read few of them."""


class FilePage(NamedTuple):
    files: dict[str, str]
    """What is missing and why, by key."""
    next_after: str | None
    """The `after` of the next page, or None if there is none."""
    incomplete: bool
    """Whether the page ended at the limit on permission checks, so that more may follow although it is not full."""


class Counts(NamedTuple):
    reasons: dict[Reason, int]
    complete: bool
    """Whether all documents were counted. False if the index has more than `COUNTED`."""


@dataclass(frozen=True, slots=True)
class Reporter:
    reads: Reads
    index: TextIndex
    may_read: MayRead
    max_judged: int

    async def page(self, reason: str = "", after: str = "") -> FilePage:
        """Return files with this reason, or by default with any reason that is a failure. Raises `InvalidArgument`."""
        if reason not in ("", *Reason):
            raise InvalidArgument("reason", reason[:64], f"it must be one of {', '.join(Reason)}")
        if "\0" in after:
            raise InvalidArgument("after", ascii(after[:64]), "it must be a key, such as `next_after` of the last page")
        files, incomplete = await self._files(Reason(reason) if reason else None, after, LISTED + 1)
        page = files[:LISTED]
        next_after = page[-1].key if page and (incomplete or len(files) > LISTED) else None
        return FilePage({note.key: note.detail for note in page}, next_after, incomplete)

    async def counts(self) -> Counts:
        notes, complete = await read_first_notes(self.reads, self.index, documents=COUNTED)
        counts: Counter[Reason] = Counter()
        for start in range(0, len(notes), AT_ONCE):
            counts.update(note.reason for note in await self._readable(notes[start : start + AT_ONCE]))
        return Counts(dict(counts), complete)

    async def _files(self, reason: Reason | None, after: str, limit: int) -> tuple[list[FileNote], bool]:
        """Return up to `limit` files, and whether the limit on permission checks ended the list early."""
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
