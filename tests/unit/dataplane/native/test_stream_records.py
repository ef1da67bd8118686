"""The search for a stream's last record terminates when the stream changes during the search."""

from __future__ import annotations

from datetime import UTC, datetime
from unittest.mock import Mock

import pytest

from dataplane.contracts.pages import ListedObject, ObjectPage
from dataplane.errors import InvalidKey
from dataplane.native.stream_records import RecordLister, RecordPosition, record_key

PLACES = [RecordPosition(number, number) for number in range(700)]


async def last_place(old: list[RecordPosition], new: list[RecordPosition], change_after: int) -> RecordPosition | None:
    """Search a stream whose records change from `old` to `new` after `change_after` listings."""
    listings = 0

    async def list_objects(_bucket: object, *, after: str, limit: int, **_: str) -> ObjectPage:
        nonlocal listings
        listings += 1
        assert listings < 100, "The search does not terminate."
        keys = [record_key("log", position) for position in (old if listings <= change_after else new)]
        listed = [ListedObject(key, 1, "", datetime.now(UTC)) for key in keys if key > after]
        return ObjectPage(tuple(listed[:limit]), (), None)

    found = await RecordLister(Mock(list_objects=list_objects)).last(Mock(id=1), "log")
    return found.position if found else None


@pytest.mark.parametrize("count", [0, 5, 700], ids=["deleted", "recreated", "extended"])
@pytest.mark.parametrize("change_after", [1, 28])
async def test_the_stream_changes_during_the_search(count: int, change_after: int) -> None:
    assert await last_place(PLACES[:100], PLACES[:count], change_after) == max(PLACES[:count], default=None)


async def test_a_page_of_records_with_the_same_offset_is_rejected() -> None:
    with pytest.raises(InvalidKey, match="same offset"):
        await last_place([], [RecordPosition(0, number) for number in range(100)], 0)
