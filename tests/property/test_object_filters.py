"""Filters in the database against the same filters in Python, over objects of all kinds; pages join to the whole."""

from __future__ import annotations

import asyncio
import operator
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

import hypothesis.strategies as st
import pytest
from hypothesis import HealthCheck, given, settings

from dataplane.contracts.objects import ObjectAttributes, ObjectHeaders, ObjectVersion
from dataplane.metadata.listings.key_ranges import KeyRange
from dataplane.metadata.store import MetadataStore
from dataplane.search.model.filters import AnyOf, FieldCondition, FilterOperator, SearchFilter, parse_filter
from dataplane.search.paging import SearchCaller
from dataplane.search.postgres.document_search import SearchBounds
from dataplane.search.query import SearchQuery, parse_query
from dataplane.search.service import SearchService
from tests.support.metadata import make_bucket, make_inline
from tests.support.postgres import Databases

VALUES: Final = ("", "blue", "Blue", "true", "7", "07", "7.0", "-3", "é", "a%b", "$1")
NAMES: Final = ("team", "n", "é")
OBJECTS: Final = 60
COMPARISONS: Final[Mapping[FilterOperator, Callable[[Any, Any], bool]]] = {
    FilterOperator.GT: operator.gt,
    FilterOperator.GTE: operator.ge,
    FilterOperator.LT: operator.lt,
    FilterOperator.LTE: operator.le,
}

texts = st.sampled_from(VALUES)
scalars = texts | st.sampled_from([7, -3, 6.5, True])
ordered = texts | st.sampled_from([7, -3, 6.5])
names = st.sampled_from([*NAMES, "tag:team", "tag:n", "x-amz-meta-team", "X-Amz-Meta-n", "key", "content_type"])
conditions = st.one_of(
    st.tuples(names, st.dictionaries(st.sampled_from(["$eq", "$ne"]), scalars, min_size=1)),
    st.tuples(names, st.dictionaries(st.sampled_from(["$gt", "$gte", "$lt", "$lte"]), ordered, min_size=1)),
    st.tuples(
        names, st.dictionaries(st.sampled_from(["$in", "$nin"]), st.lists(scalars, min_size=1, max_size=4), min_size=1)
    ),
    st.tuples(names, st.fixed_dictionaries({"$exists": st.booleans()})),
    st.tuples(names, st.fixed_dictionaries({"$startsWith": texts})),
    st.tuples(st.just("size"), st.dictionaries(st.sampled_from(["$gt", "$lte", "$ne"]), st.integers(0, 9), min_size=1)),
).map(lambda pair: {pair[0]: pair[1]})
filters = st.recursive(
    conditions,
    lambda each: st.dictionaries(st.sampled_from(["$and", "$or"]), st.lists(each, min_size=1, max_size=3)),
    max_leaves=5,
).filter(bool)


def number(text: str | None) -> float | None:
    try:
        return None if text is None else float(text)
    except ValueError:
        return None


def value_of(found: ObjectVersion, name: str) -> str | None:
    lower = name.lower()
    if name == "key":
        return found.key
    if name == "content_type":
        return found.headers.content_type or "binary/octet-stream"
    if name.startswith("tag:"):
        return found.tags.get(name[4:])
    metadata = found.user_metadata.get(lower.removeprefix("x-amz-meta-"))
    return metadata if lower.startswith("x-amz-meta-") else found.tags.get(name, metadata)


def equals(value: str | None, wanted: Any) -> bool:
    if isinstance(wanted, bool):
        return value == str(wanted).lower()
    return value == wanted if isinstance(wanted, str) else number(value) == wanted


def fits(found: ObjectVersion, wanted: SearchFilter) -> bool:
    if not isinstance(wanted, FieldCondition):
        return (any if isinstance(wanted, AnyOf) else all)(fits(found, each) for each in wanted.filters)
    value: Any = value_of(found, wanted.field) if wanted.field != "size" else str(found.size)
    [first, *_] = wanted.values
    match wanted.operator:
        case FilterOperator.EQ | FilterOperator.IN:
            return any(equals(value, each) for each in wanted.values)
        case FilterOperator.NE | FilterOperator.NIN:
            return not any(equals(value, each) for each in wanted.values)
        case FilterOperator.EXISTS:
            return (value is not None) == first
        case FilterOperator.STARTS_WITH:
            return value is not None and value.startswith(str(first))
    compared = value if isinstance(first, str) else number(value)
    return compared is not None and COMPARISONS[wanted.operator](compared, first)


class Stored:
    """A bucket of different objects, and a loop for searches in it."""

    def __init__(self, url: str) -> None:
        self.runner = asyncio.Runner()
        self.store = MetadataStore(url, pool_size=2)
        self.bucket = make_bucket(url)
        self.runner.run(self.store.open())
        self.objects = [self.runner.run(self._put(place)) for place in range(OBJECTS)]
        self.objects.sort(key=lambda found: found.key.encode())

    async def _put(self, place: int) -> ObjectVersion:
        def some(shift: int) -> dict[str, str]:
            return {
                name: VALUES[(place * 7 + shift + at * 3) % len(VALUES)]
                for at, name in enumerate(NAMES)
                if (place >> (at + shift)) % 3
            }

        kind = "" if place % 4 else "text/plain"
        attributes = ObjectAttributes(ObjectHeaders(kind), user_metadata=some(1), tags=some(2))
        key = f"{VALUES[place % len(VALUES)]}/{place % 10}/{place}"
        await self.store.put(self.bucket, make_inline(self.bucket, key, b"x" * (place % 10), attributes))
        found = await self.store.lookup(self.bucket, key)
        assert found is not None
        return found

    def search(self, query: SearchQuery, *, hidden: Callable[[str], bool], max_compared: int) -> list[list[str]]:
        async def may_read(versions: Sequence[ObjectVersion], _with_tags: bool) -> list[bool]:
            return [not hidden(version.key) for version in versions]

        async def pages() -> list[list[str]]:
            searches = SearchService(self.store.pool, "secret", bounds=SearchBounds(compared=max_compared))
            reader = SearchCaller("ann", (KeyRange.below(query.prefix),), may_read)
            found, token = [], ""
            while token is not None:
                asked = replace(query, token=token)
                page = await searches.page(self.bucket, asked, reader)
                assert page.incomplete == (page.next_token is not None and len(page.hits) < query.limit)
                found.append([version.key for version in page.hits])
                token = page.next_token  # type: ignore[assignment]
            return found

        return self.runner.run(pages())

    def close(self) -> None:
        self.runner.run(self.store.close())
        self.runner.close()


@pytest.fixture(scope="module")
def stored(module_databases: Databases) -> Iterator[Stored]:
    stored = Stored(module_databases.regional_url)
    yield stored
    stored.close()


@settings(max_examples=60, deadline=None, suppress_health_check=[HealthCheck.function_scoped_fixture])
@given(
    document=filters,
    prefix=st.sampled_from(["", "", "blue/", "7", "é"]),
    suffix=st.sampled_from(["", "", "1", "/7"]),
    limit=st.sampled_from([1, 3, 1000]),
    hides=st.sampled_from([1, 2, 100]),
    max_compared=st.sampled_from([1, 10, 1000]),
)
def test_a_search_finds_what_fits_and_may_be_read(
    stored: Stored, *, document: Any, prefix: str, suffix: str, limit: int, hides: int, max_compared: int
) -> None:
    wanted = parse_filter(document)
    query = parse_query({"filter": document, "suffix": suffix, "limit": limit}, prefix=prefix)

    def hidden(key: str) -> bool:
        return hides > 1 and len(key) % hides == 0

    pages = stored.search(query, hidden=hidden, max_compared=max_compared)
    assert all(len(page) <= limit for page in pages)
    assert [key for page in pages for key in page] == [
        found.key
        for found in stored.objects
        if found.key.startswith(prefix) and found.key.endswith(suffix) and fits(found, wanted) and not hidden(found.key)
    ]


@pytest.mark.parametrize("max_compared", [1, 7, 1000])
@pytest.mark.parametrize("limit", [1, 4, 1000])
def test_pages_of_a_search_in_names_join_to_the_whole(stored: Stored, limit: int, max_compared: int) -> None:
    query = parse_query({"text": "blue OR e -1", "filter": {"size": {"$lt": 8}}, "limit": limit})
    pages = stored.search(query, hidden=lambda key: key.endswith("3"), max_compared=max_compared)
    assert [key for page in pages for key in page] == [
        found.key
        for found in stored.objects
        if found.key.startswith(("blue/", "Blue/", "é/")) and found.size not in (1, 3, 8, 9)
    ]
