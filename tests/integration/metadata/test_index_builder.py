"""Text indexes on a real database: documents that fail for a while, a build that is ended, bounds of searches."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from dataplane.access.policy.scope import KeyScope
from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import DeleteItem, ObjectAttributes, ObjectVersion
from dataplane.errors import IndexNotReady, ObjectDamaged
from dataplane.metadata.listings.key_ranges import ALL_KEYS
from dataplane.metadata.store import MetadataStore
from dataplane.search import fence, index_report
from dataplane.search.indexer import index_documents
from dataplane.search.indexer.document_texts import SMALL_BYTES
from dataplane.search.indexer.index_documents import LEASE, DocumentIndexer
from dataplane.search.model.definition import FieldKind, IndexDefinition
from dataplane.search.model.filters import MATCH_ALL
from dataplane.search.paging import SearchCaller
from dataplane.search.postgres.document_search import BOUNDS, SearchBounds
from dataplane.search.postgres.object_search import RowSearch
from dataplane.search.postgres.retry_rows import MAX_ATTEMPTS
from dataplane.search.query import parse_query
from dataplane.search.service import SearchPage, SearchService
from tests.support.metadata import make_bucket, make_inline, rows, take_lease

JOB = "text-indexes"


class Killed(BaseException):
    pass


class Objects:
    """Their text is their key. `damaged` ones cannot be read; at `stops_at` the process ends."""

    def __init__(self, *damaged: str, stops_at: str = "") -> None:
        self.damaged = set(damaged)
        self.stops_at = stops_at
        self.asked: list[str] = []

    def inline_bytes(self, version: ObjectVersion) -> bytes:
        self.asked.append(version.key)
        if version.key == self.stops_at:
            raise Killed
        if version.key in self.damaged:
            raise ObjectDamaged("blob", 3, 4)
        return version.key.encode()


async def page(store: MetadataStore, bucket: BucketRecord, bounds: SearchBounds = BOUNDS, **query: Any) -> SearchPage:
    async def all_of_them(versions: Any, _with_tags: bool) -> list[bool]:
        return [True] * len(versions)

    reader = SearchCaller("ann", ALL_KEYS, all_of_them, KeyScope(ALL_KEYS))
    return await SearchService(store.pool, "s", bounds=bounds).page(bucket, parse_query(query), reader)


async def found(store: MetadataStore, bucket: BucketRecord, text: str) -> list[str]:
    return [hit.key for hit in (await page(store, bucket, text=text)).hits]


async def build(store: MetadataStore, url: str, objects: Objects) -> None:
    builder: Any = DocumentIndexer(store.pool, objects)  # type: ignore[arg-type]
    await builder.run(take_lease(url, LEASE))


async def test_what_could_not_be_read_is_tried_again(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    for key in ("one.txt", "two.txt"):
        await store.put(bucket, make_inline(bucket, key))
    searches = SearchService(store.pool, "s")
    await searches.indexes.put(bucket, IndexDefinition())
    objects = Objects("two.txt")
    await build(store, regional_url, objects)
    assert (await page(store, bucket, text="txt")).snippets == {"one.txt": "one.txt"}
    objects.damaged.clear()
    await build(store, regional_url, objects)
    assert (await page(store, bucket, text="two")).snippets == {}, "it waits a while"
    rows(regional_url, "UPDATE index_retry SET due = now() RETURNING key")
    await build(store, regional_url, objects)
    assert (await page(store, bucket, text="two")).snippets == {"two.txt": "two.txt"}
    assert sorted(objects.asked) == ["one.txt", "two.txt", "two.txt"]


async def test_what_never_can_be_read_is_given_up(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    await store.put(bucket, make_inline(bucket, "one.txt"))
    await SearchService(store.pool, "s").indexes.put(bucket, IndexDefinition())
    objects = Objects("one.txt")
    for _ in range(MAX_ATTEMPTS + 2):
        await build(store, regional_url, objects)
        rows(regional_url, "UPDATE index_retry SET due = now() WHERE due IS NOT NULL RETURNING key")
    assert len(objects.asked) == MAX_ATTEMPTS


async def test_a_build_goes_on_where_a_killed_one_was(
    store: MetadataStore, regional_url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(index_documents, "BATCH_SIZE", 5)
    monkeypatch.setattr(index_documents, "SCAN_PAGE_SIZE", 10)
    bucket = make_bucket(regional_url)
    keys = [f"{number:03}.txt" for number in range(20)]
    for key in keys:
        await store.put(bucket, make_inline(bucket, key))
    await SearchService(store.pool, "s").indexes.put(bucket, IndexDefinition())
    with pytest.raises(Killed):
        await build(store, regional_url, Objects(stops_at=keys[-1]))
    await store.delete(bucket, [DeleteItem(keys[10])])
    objects = Objects()
    await build(store, regional_url, objects)
    assert sorted(objects.asked) == keys[11:], "each once: the build reads what is older than the index"
    assert await found(store, bucket, "txt") == [*keys[:10], *keys[11:]]
    there = rows(regional_url, "SELECT count(*) FROM index_document WHERE key LIKE '%%.txt' AND key = %s", [keys[10]])
    assert there == [(0,)]


async def test_a_long_build_does_not_hold_up_other_indexes(
    store: MetadataStore, regional_url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(index_documents, "TIME_SLICE_SECONDS", 0)
    monkeypatch.setattr(index_documents, "PORTION_BYTES", 1)
    monkeypatch.setattr(index_documents, "SCAN_PAGE_SIZE", 4)
    large, small = make_bucket(regional_url), make_bucket(regional_url)
    keys = [f"{number}.txt" for number in range(7)]
    for bucket, names in ((large, keys), (small, ["a.txt"])):
        for key in names:
            await store.put(bucket, make_inline(bucket, key, b"text"))
        await SearchService(store.pool, "s").indexes.put(bucket, IndexDefinition(fields={"size": FieldKind.NUMBER}))
    with pytest.raises(Killed):
        await build(store, regional_url, Objects(stops_at=keys[3]))
    assert await found(store, small, "txt") == ["a.txt"]
    await build(store, regional_url, Objects())
    assert await found(store, large, "txt") == keys
    assert [hit.key for hit in (await page(store, large, order_by="size")).hits] == keys


async def test_a_build_reads_what_does_not_fit_in_memory_at_once(
    store: MetadataStore, regional_url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(index_documents, "SCAN_PAGE_BYTES", 2 * SMALL_BYTES)
    bucket = make_bucket(regional_url)
    sizes = {"0.txt": 10, "1.txt": SMALL_BYTES + 1, "2.txt": SMALL_BYTES, "3.txt": 10}
    for key, size in sizes.items():
        await store.put(bucket, make_inline(bucket, key, bytes(size)))
    search = RowSearch(store.pool, bucket.id, MATCH_ALL)
    stretch = await search.stretch(ALL_KEYS[0], limit=10, content_bytes=2 * SMALL_BYTES)
    assert [each.inline is not None for each in stretch.found] == [True, True, False, False]
    await SearchService(store.pool, "s").indexes.put(bucket, IndexDefinition())
    await build(store, regional_url, Objects())
    assert await found(store, bucket, "txt") == [*sizes]


async def indexed(store: MetadataStore, url: str, teams: dict[str, str], objects: Objects) -> BucketRecord:
    """A bucket with these objects, the oldest first."""
    bucket = make_bucket(url)
    for key, team in teams.items():
        await store.put(bucket, make_inline(bucket, key, attributes=ObjectAttributes(tags={"team": team})))
    await SearchService(store.pool, "s").indexes.put(bucket, IndexDefinition())
    await build(store, url, objects)
    return bucket


async def test_filters_come_before_the_bound_of_hits(store: MetadataStore, regional_url: str) -> None:
    teams = {"late/a.txt": "blue", "late/b.md": "red"} | {f"late/{number}.txt": "red" for number in range(6)}
    bucket = await indexed(store, regional_url, teams, Objects())
    for bounds in (SearchBounds(ranked=3), SearchBounds(ranked=3, sampled=4, common=2)):
        blue = await page(store, bucket, bounds, text="late", filter={"team": "blue"})
        assert ([hit.key for hit in blue.hits], blue.incomplete) == (["late/a.txt"], False)
        assert [hit.key for hit in (await page(store, bucket, bounds, text="late", suffix=".md")).hits] == ["late/b.md"]
        every = await page(store, bucket, bounds, text="late")
        assert (sorted(hit.key for hit in every.hits), every.incomplete) == ([f"late/{n}.txt" for n in (3, 4, 5)], True)


async def test_a_phrase_of_frequent_words(store: MetadataStore, regional_url: str) -> None:
    """It is looked for in the newest documents, and the answer says so."""
    keys = ["late/invoice.txt", *(f"invoice/late/{number}.txt" for number in range(6)), "new/late/invoice.txt"]
    bucket = await indexed(store, regional_url, dict.fromkeys(keys, ""), Objects())
    whole = await page(store, bucket, text='"late invoice"')
    assert (sorted(hit.key for hit in whole.hits), whole.incomplete) == (["late/invoice.txt", keys[-1]], False)
    newest = await page(store, bucket, SearchBounds(judged=4, sampled=2, common=2), text='"late invoice"')
    assert ([hit.key for hit in newest.hits], newest.incomplete) == ([keys[-1]], True)


async def test_failures_of_others_hide_none(
    store: MetadataStore, regional_url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(index_report, "BATCH_SIZE", 2)
    keys = [f"{number}.txt" for number in range(7)]
    bucket = await indexed(store, regional_url, dict.fromkeys(keys, ""), Objects(*keys))

    async def last_ones(versions: Any, _with_tags: bool) -> list[bool]:
        return [version.key in keys[-2:] for version in versions]

    searches = SearchService(store.pool, "s")
    assert [*(await searches.report(await searches.index(bucket), last_ones).page()).files] == keys[-2:]


async def test_a_fresh_search_waits_until_lost_changes_are_indexed(
    store: MetadataStore, regional_url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    bucket = await indexed(store, regional_url, {"one.txt": ""}, Objects())
    await store.put(bucket, make_inline(bucket, "two.txt"))
    rows(regional_url, "UPDATE journal_cursor SET position_created = NULL WHERE name = %s RETURNING name", [JOB])
    with pytest.raises(Killed):
        await build(store, regional_url, Objects(stops_at="two.txt"))
    assert await found(store, bucket, "txt") == ["one.txt"], "the former generation"
    with monkeypatch.context() as patched, pytest.raises(IndexNotReady, match="misses changes"):
        patched.setattr(fence, "WAIT_SECONDS", 0.5)
        await page(store, bucket, text="txt", fresh=True)
    late = asyncio.create_task(page(store, bucket, text="txt", fresh=True))
    await build(store, regional_url, Objects())
    assert [hit.key for hit in (await late).hits] == ["one.txt", "two.txt"]


async def test_an_index_of_fields_reads_no_object(store: MetadataStore, regional_url: str) -> None:
    bucket, objects, fields = make_bucket(regional_url), Objects(), {"modified": FieldKind.DATE}
    indexes = SearchService(store.pool, "s").indexes
    await store.put(bucket, make_inline(bucket, "one.txt"))
    await indexes.put(bucket, IndexDefinition(fields=fields, fields_only=True))
    await build(store, regional_url, objects)
    await store.put(bucket, make_inline(bucket, "later.txt"))
    await build(store, regional_url, objects)
    assert [hit.key for hit in (await page(store, bucket, order_by="modified")).hits] == ["one.txt", "later.txt"]
    assert objects.asked == []
    named = await page(store, bucket, text="later")
    assert ([hit.key for hit in named.hits], named.names_only) == (["later.txt"], True)
    assert "without --fields-only" in named.notices[0].message

    await indexes.put(bucket, IndexDefinition(fields=fields))
    with pytest.raises(IndexNotReady):  # the former generation would say that nothing has the word
        await found(store, bucket, "txt")
    first = await page(store, bucket, text="txt", names_while_building=True, limit=1)
    assert ([hit.key for hit in first.hits], first.notices[0].code) == (["later.txt"], "building")
    await build(store, regional_url, objects)
    assert sorted(await found(store, bucket, "txt")) == ["later.txt", "one.txt"]
    second = await page(store, bucket, text="txt", token=first.next_token)
    assert [hit.key for hit in second.hits] == ["one.txt"], "a search that began in names continues there"


@pytest.mark.parametrize("key", ["one.txt", "photo.raw"])
async def test_the_last_index_leaves_nothing(store: MetadataStore, regional_url: str, key: str) -> None:
    bucket = make_bucket(regional_url)
    await store.put(bucket, make_inline(bucket, key))
    indexes = SearchService(store.pool, "s").indexes
    await indexes.put(bucket, IndexDefinition(fields={"size": FieldKind.NUMBER}))
    await build(store, regional_url, Objects())
    await indexes.remove(bucket.id)
    rows(regional_url, "DELETE FROM text_index RETURNING id")  # those of other tests
    builder: Any = DocumentIndexer(store.pool, Objects())  # type: ignore[arg-type]
    assert await builder._is_due()
    await build(store, regional_url, Objects())
    assert rows(regional_url, "SELECT key FROM index_document UNION SELECT key FROM index_entry") == []
    assert not await builder._is_due()
