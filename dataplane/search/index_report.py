"""The report on files whose text an index lacks in whole or in part. It covers only what the caller may read."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

from dataplane.errors import InvalidArgument
from dataplane.metadata.database.replica import DatabaseReader
from dataplane.metadata.listings.key_ranges import intersection
from dataplane.search.facets import MAX_COUNTED
from dataplane.search.model.filters import MATCH_ALL
from dataplane.search.model.texts import MissingTextReason
from dataplane.search.paging import HitPager, ReadCheck
from dataplane.search.postgres.index_rows import TextIndex
from dataplane.search.postgres.note_rows import FileNote, read_failed_keys, read_first_notes, read_notes
from dataplane.search.postgres.object_search import RowSearch

PAGE_SIZE: Final = 100
BATCH_SIZE: Final = 500
"""The number of notes whose permissions are checked together. The caller may be allowed to read few of them."""
_FIRST_BATCH_SIZE: Final = 10


class FilePage(NamedTuple):
    files: dict[str, str]
    """What is missing and why, by key."""
    next_after: str | None
    """The `after` of the next page, or None if there is none."""
    incomplete: bool
    """Whether the page ended at the limit on permission checks, so that more may follow although it is not full."""


class ReasonCounts(NamedTuple):
    reasons: dict[MissingTextReason, int]
    complete: bool
    """Whether all documents were counted. False if the index has more than `MAX_COUNTED`."""


@dataclass(frozen=True, slots=True)
class IndexReporter:
    reads: DatabaseReader
    index: TextIndex
    may_read: ReadCheck
    max_checked: int

    async def page(self, reason: str = "", after: str = "") -> FilePage:
        """Return a page of the files whose text is missing for `reason`, a `MissingTextReason` value.

        By default, all reasons that count as failures are included. Raises `InvalidArgument`.
        """
        if reason not in ("", *MissingTextReason):
            raise InvalidArgument("reason", reason[:64], f"it must be one of {', '.join(MissingTextReason)}")
        if "\0" in after:
            raise InvalidArgument("after", ascii(after[:64]), "it must be a key, such as `next_after` of the last page")
        files, incomplete = await self._files(MissingTextReason(reason) if reason else None, after, PAGE_SIZE + 1)
        page = files[:PAGE_SIZE]
        next_after = page[-1].key if page and (incomplete or len(files) > PAGE_SIZE) else None
        return FilePage({note.key: note.detail for note in page}, next_after, incomplete)

    async def counts(self) -> ReasonCounts:
        notes, complete = await read_first_notes(self.reads, self.index, documents=MAX_COUNTED)
        counts: Counter[MissingTextReason] = Counter()
        for start in range(0, len(notes), BATCH_SIZE):
            counts.update(note.reason for note in await self._readable(notes[start : start + BATCH_SIZE]))
        return ReasonCounts(dict(counts), complete)

    async def affects(self, search: HitPager) -> bool:
        """Return whether text is missing for a readable file that matches the search's prefix, suffix and filter."""
        ranges = intersection(search.reader.listed, search.reader.scope.possible)
        after, checked, limit = "", 0, _FIRST_BATCH_SIZE
        while checked < self.max_checked:
            failed = await read_failed_keys(self.reads, self.index, ranges, after=after, limit=limit)
            versions = [*(await search.rows.among(failed)).values()] if failed else []
            if versions and any(await self.may_read(versions, search.with_tags)):
                return True
            if len(failed) < limit:
                break
            after, checked, limit = [*failed][-1], checked + limit, BATCH_SIZE
        return False

    async def _files(self, reason: MissingTextReason | None, after: str, limit: int) -> tuple[list[FileNote], bool]:
        """Return up to `limit` files, and whether the limit on permission checks ended the list early."""
        found: list[FileNote] = []
        for _ in range(0, self.max_checked, BATCH_SIZE):
            notes = await read_notes(self.reads, self.index, reason, after=after, limit=BATCH_SIZE)
            found += await self._readable(notes)
            if len(notes) < BATCH_SIZE or len(found) >= limit:
                return found[:limit], False
            after = notes[-1].key
        return found, True

    async def _readable(self, notes: Sequence[FileNote]) -> list[FileNote]:
        rows = RowSearch(self.reads, self.index.bucket_id, MATCH_ALL)
        versions = [*(await rows.among({note.key: note.written for note in notes})).values()] if notes else []
        allowed = await self.may_read(versions, False) if versions else ()
        readable = {version.key for version, allows in zip(versions, allowed, strict=True) if allows}
        return [note for note in notes if note.key in readable]
