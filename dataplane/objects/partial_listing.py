"""Lists a bucket for a caller who may see only certain prefixes and keys, as if no others existed."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import AsyncIterator, Collection
from dataclasses import dataclass
from typing import Final

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.pages import ListedObject, ObjectPage
from dataplane.metadata.listings.key_ranges import NO_KEYS, KeyRange, KeyRanges, difference, union
from dataplane.ports import ObjectLister

type Paths = tuple[Collection[str], Collection[str]]
"""Prefixes and keys."""
_MIN_PAGE: Final = 100
"""The smallest page that is read where hidden keys have to be skipped."""


@dataclass(frozen=True, slots=True)
class VisibleKeys:
    """The prefixes and keys that a caller may see, in key order and without any that another one covers."""

    places: tuple[tuple[str, bool], ...]
    """The entries, each either (prefix, True) or (key, False)."""
    hidden: KeyRanges = NO_KEYS
    """The keys within those prefixes that the caller may not see."""

    @classmethod
    def of(cls, prefixes: Collection[str], keys: Collection[str], hidden: KeyRanges = NO_KEYS) -> VisibleKeys:
        places: list[tuple[str, bool]] = []
        for text, is_prefix in sorted(
            [*((prefix, True) for prefix in prefixes), *((key, False) for key in keys)], key=_order
        ):
            if not places or not places[-1][1] or not text.startswith(places[-1][0]):
                places.append((text, is_prefix))
        return cls(tuple(places), hidden)

    @property
    def ranges(self) -> KeyRanges:
        places = (KeyRange.below(text) if is_prefix else KeyRange.of_key(text) for text, is_prefix in self.places)
        return difference(union(places), self.hidden)


def hidden_ranges(excluded: Paths, allowed: Paths) -> KeyRanges:
    """Return the excluded keys, except those that are allowed again at the same or a deeper level."""
    exceptions = _sorted_ranges(allowed)
    hidden: list[KeyRange] = []
    for gap in _sorted_ranges(excluded):
        inside = exceptions[bisect_left(exceptions, (gap.start,)) : bisect_left(exceptions, (gap.stop,))]
        hidden += difference((gap,), union(each for each in inside if each.stop <= gap.stop))
    return union(hidden)


def _sorted_ranges(paths: Paths) -> list[KeyRange]:
    return sorted([*map(KeyRange.below, paths[0]), *map(KeyRange.of_key, paths[1])])


@dataclass(frozen=True, slots=True)
class _HidingLister:
    """An `ObjectLister` for which the keys in `hidden` do not exist."""

    objects: ObjectLister
    hidden: KeyRanges

    async def list_objects(
        self, bucket: BucketRecord, *, prefix: str = "", delimiter: str = "", after: str = "", limit: int = 1000
    ) -> ObjectPage:
        found: list[ListedObject | str] = []
        while True:
            page = await self.objects.list_objects(
                bucket, prefix=prefix, delimiter=delimiter, after=after, limit=max(limit + 1, _MIN_PAGE)
            )
            for entry in _sorted_entries(page):
                if len(found) <= limit and await self._shows(bucket, entry):
                    found.append(entry)
            if len(found) > limit or page.next_after is None:
                return _first_page(found, limit)
            after = page.next_after
            gap = self._gap_at(after)
            if gap is not None and not delimiter and gap.stop[-1] in "/0":  # It ends at the edge of a folder.
                after = max(after, f"{gap.stop[:-1]}{chr(ord(gap.stop[-1]) - 1)}\U0010ffff")

    async def _shows(self, bucket: BucketRecord, entry: ListedObject | str) -> bool:
        if isinstance(entry, ListedObject):
            return self._gap_at(entry.key) is None
        below = KeyRange.below(entry)
        following = bisect_right(self.hidden, entry, key=lambda gap: gap.stop)
        if following == len(self.hidden) or self.hidden[following].start >= below.stop:
            return True
        if not difference((below,), (self.hidden[following],)):
            return False
        return bool((await self.list_objects(bucket, prefix=entry, limit=1)).objects)

    def _gap_at(self, key: str) -> KeyRange | None:
        index = bisect_right(self.hidden, key, key=lambda gap: gap.stop)
        return self.hidden[index] if index < len(self.hidden) and self.hidden[index].start <= key else None


async def list_visible(
    objects: ObjectLister,
    bucket: BucketRecord,
    visible: VisibleKeys,
    *,
    prefix: str = "",
    delimiter: str = "",
    after: str = "",
    limit: int = 1000,
) -> ObjectPage:
    """Return a page like `list_objects`, restricted to `visible`. `delimiter` has at most one character."""
    if visible.hidden:
        objects = _HidingLister(objects, visible.hidden)
    found: list[ListedObject | str] = []
    async for entry in _entries(
        objects, bucket, visible, prefix=prefix, delimiter=delimiter, after=after, limit=limit + 1
    ):
        found.append(entry)
        if len(found) > limit:
            break
    return _first_page(found, limit)


def _first_page(found: list[ListedObject | str], limit: int) -> ObjectPage:
    last = found[limit - 1] if len(found) > limit > 0 else None
    return ObjectPage(
        tuple(entry for entry in found[:limit] if isinstance(entry, ListedObject)),
        tuple(entry for entry in found[:limit] if isinstance(entry, str)),
        last.key if isinstance(last, ListedObject) else last,
    )


async def _entries(
    objects: ObjectLister,
    bucket: BucketRecord,
    visible: VisibleKeys,
    *,
    prefix: str,
    delimiter: str,
    after: str,
    limit: int,
) -> AsyncIterator[ListedObject | str]:
    """Yield the visible objects and common prefixes in order, at least `limit` of them if that many exist."""
    rolled = ""
    for text, is_prefix in visible.places:
        if not text.startswith(prefix) or (not is_prefix and text <= after):
            continue
        end = text.find(delimiter, len(prefix)) if delimiter else -1
        if end >= 0:
            common = text[: end + 1]
            if common == rolled or common <= after or after.startswith(common):
                continue
            if (await _page(objects, bucket, text, is_prefix=is_prefix, delimiter="", after="", limit=1)).objects:
                rolled = common
                yield common
            continue
        page = await _page(objects, bucket, text, is_prefix=is_prefix, delimiter=delimiter, after=after, limit=limit)
        for entry in _sorted_entries(page):
            yield entry


def _sorted_entries(page: ObjectPage) -> list[ListedObject | str]:
    entries: list[ListedObject | str] = [*page.objects, *page.prefixes]
    return sorted(entries, key=_name)


async def _page(
    objects: ObjectLister, bucket: BucketRecord, text: str, *, is_prefix: bool, delimiter: str, after: str, limit: int
) -> ObjectPage:
    """List the objects with the prefix `text` if `is_prefix` is set, and otherwise only the object with that key."""
    if is_prefix:
        return await objects.list_objects(bucket, prefix=text, delimiter=delimiter, after=after, limit=limit)
    page = await objects.list_objects(bucket, prefix=text, limit=1)
    return ObjectPage(tuple(each for each in page.objects if each.key == text), (), None)


def _name(entry: ListedObject | str) -> str:
    return entry if isinstance(entry, str) else entry.key


def _order(place: tuple[str, bool]) -> tuple[str, bool]:
    """Return a sort key that places a prefix before an object with the same name."""
    return place[0], not place[1]
