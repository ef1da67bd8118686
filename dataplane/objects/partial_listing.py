"""Lists a bucket for a caller who may see only certain prefixes and keys, as if no others existed."""

from __future__ import annotations

from collections.abc import AsyncIterator, Collection
from dataclasses import dataclass

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.pages import ListedObject, ObjectPage
from dataplane.ports import ObjectLister


@dataclass(frozen=True, slots=True)
class VisibleKeys:
    """The prefixes and keys that a caller may see, in key order and without any that another one covers."""

    places: tuple[tuple[str, bool], ...]
    """The entries, each either (prefix, True) or (key, False)."""

    @classmethod
    def of(cls, prefixes: Collection[str], keys: Collection[str]) -> VisibleKeys:
        places: list[tuple[str, bool]] = []
        for text, is_prefix in sorted(
            [*((prefix, True) for prefix in prefixes), *((key, False) for key in keys)], key=_order
        ):
            if not places or not places[-1][1] or not text.startswith(places[-1][0]):
                places.append((text, is_prefix))
        return cls(tuple(places))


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
    found: list[ListedObject | str] = []
    async for entry in _entries(
        objects, bucket, visible, prefix=prefix, delimiter=delimiter, after=after, limit=limit + 1
    ):
        found.append(entry)
        if len(found) > limit:
            break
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
        entries: list[ListedObject | str] = [*page.objects, *page.prefixes]
        for entry in sorted(entries, key=_name):
            yield entry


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
