"""A listing of what somebody may see is the listing that a bucket without the other keys would give."""

from __future__ import annotations

import asyncio
from datetime import UTC, datetime

import hypothesis.strategies as st
from hypothesis import given, settings

from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.pages import ListedObject, ObjectPage
from dataplane.objects.partial_listing import VisibleKeys, list_visible

BUCKET = BucketRecord(1, "photos", 1, "acme", "us-east-1", datetime(2026, 1, 1, tzinfo=UTC))
KEYS = st.text("/ab-", min_size=1, max_size=6)
"""Characters on both sides of the slash, so that folders have neighbours."""


class Keys:
    """A bucket that has just these."""

    def __init__(self, keys: set[str]) -> None:
        self.keys = sorted(keys)

    async def list_objects(
        self, bucket: BucketRecord, *, prefix: str = "", delimiter: str = "", after: str = "", limit: int = 1000
    ) -> ObjectPage:
        entries: dict[str, bool] = {}
        for key in self.keys:
            if key.startswith(prefix):
                end = key.find(delimiter, len(prefix)) if delimiter else -1
                entry = key if end < 0 else key[: end + 1]
                if entry > after and not (end >= 0 and after.startswith(entry)):
                    entries[entry] = end >= 0
        page = list(entries)[:limit]
        made = BUCKET.created_at
        return ObjectPage(
            tuple(ListedObject(entry, 1, "", made) for entry in page if not entries[entry]),
            tuple(entry for entry in page if entries[entry]),
            page[-1] if len(entries) > limit else None,
        )


@settings(max_examples=400, deadline=None)
@given(
    keys=st.sets(KEYS, max_size=20),
    folders=st.sets(KEYS, max_size=3),
    shared=st.sets(KEYS, max_size=3),
    prefix=st.one_of(st.just(""), st.text("/ab-", max_size=2)),
    delimiter=st.sampled_from(["", "/", "a"]),
    limit=st.sampled_from([1, 2, 1000]),
)
def test_pages_join_to_what_the_visible_keys_give(
    *, keys: set[str], folders: set[str], shared: set[str], prefix: str, delimiter: str, limit: int
) -> None:
    prefixes = {f"{folder}/" for folder in folders}
    prefixes = {each for each in prefixes if each.startswith(prefix)}
    shared = {key for key in shared if key.startswith(prefix)}
    seen = {key for key in keys if key in shared or any(key.startswith(each) for each in prefixes)}

    async def joined(objects: Keys, visible: VisibleKeys | None) -> list[tuple[str, bool]]:
        found: list[tuple[str, bool]] = []
        after: str | None = ""
        while after is not None:
            if visible is None:
                page = await objects.list_objects(BUCKET, prefix=prefix, delimiter=delimiter, after=after, limit=limit)
            else:
                page = await list_visible(
                    objects, BUCKET, visible, prefix=prefix, delimiter=delimiter, after=after, limit=limit
                )
            entries = [(each.key, False) for each in page.objects] + [(each, True) for each in page.prefixes]
            assert len(entries) <= limit
            found += sorted(entries)
            after = page.next_after
        return found

    expected = asyncio.run(joined(Keys(seen), None))
    assert asyncio.run(joined(Keys(keys), VisibleKeys.of(prefixes, shared))) == expected
