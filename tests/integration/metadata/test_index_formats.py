"""A migration starts to rebuild an index of format 1, which answers meanwhile.

The statements of an old node are copied from the last release that had format 1.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from importlib import import_module

import psycopg
import pytest

from dataplane.contracts.objects import ObjectVersion
from dataplane.metadata.store import MetadataStore
from dataplane.search.model import analysis_v1
from tests.support.indexed_bucket import IndexedBucket, InlineObjects
from tests.support.metadata import rows, take_lease

FORMAT_1_LEASE = "text-indexes"
TEXTS = {"a.txt": "Résumé of invoices", "z.txt": "the walrus"}

OLD_CREATE = """
    INSERT INTO text_index AS t (bucket_id, definition, building) VALUES (%s, %s, 1)
    ON CONFLICT (bucket_id) DO UPDATE SET
        definition = excluded.definition, building = greatest(t.generation, t.building) + 1, reached = ''
    RETURNING id
    """
OLD_PUT = """
    INSERT INTO index_document (index_id, generation, key, written, words, body)
    SELECT t.id, building, key, o.created, (format('''§%%s.%%s'' ', t.id, building) || %s)::tsvector, %s
    FROM text_index t JOIN object_version o USING (bucket_id) WHERE bucket_id = %s AND key = %s AND is_current
    ON CONFLICT (index_id, generation, key) DO UPDATE SET
        written = excluded.written, words = excluded.words, body = excluded.body
    RETURNING key
    """
OLD_COMPLETE = """
    UPDATE text_index SET generation = building, building = NULL, reached = '' WHERE bucket_id = %s RETURNING id
    """


class Stopped(BaseException):
    pass


class StoppingObjects(InlineObjects):
    """Ends the indexer when its walk reaches the last object."""

    def inline_bytes(self, version: ObjectVersion) -> bytes:
        if version.key == "z.txt":
            raise Stopped
        return super().inline_bytes(version)


@pytest.fixture
async def bucket(store: MetadataStore, regional_url: str) -> AsyncIterator[IndexedBucket]:
    bucket = IndexedBucket(store, regional_url)
    await bucket.build()
    await bucket.put(TEXTS)
    await bucket.build()
    yield bucket
    await bucket.searches.indexes.remove(bucket.record.id)


def build_as_old_node(bucket: IndexedBucket) -> None:
    take_lease(bucket.url, FORMAT_1_LEASE)
    for key, text in TEXTS.items():
        rows(bucket.url, OLD_PUT, [analysis_v1.vector(text), text, bucket.record.id, key])
    rows(bucket.url, OLD_COMPLETE, [bucket.record.id])


def migrate(bucket: IndexedBucket) -> None:
    with psycopg.connect(bucket.url) as connection:
        import_module("dataplane.metadata.migrations.0065_convert_text_indexes").convert(None, connection)


async def test_the_old_generation_answers_until_it_is_rebuilt(bucket: IndexedBucket) -> None:
    rows(bucket.url, OLD_CREATE, [bucket.record.id, "{}"])
    build_as_old_node(bucket)
    migrate(bucket)
    await bucket.put({"new.txt": "Another résumé"})
    with pytest.raises(Stopped):
        await bucket.build(StoppingObjects())
    page = await bucket.page("RÉSUMÉ")
    assert page.snippets == {"a.txt": "Résumé of invoices", "new.txt": "Another résumé"}
    assert page.incomplete and [notice.code for notice in page.notices] == ["outdated-index"]
    assert await bucket.found("resume") == await bucket.found("invoice") == []

    await bucket.build()
    page = await bucket.page("resume invoice")
    assert ([hit.key for hit in page.hits], page.incomplete, [*page.notices]) == (["a.txt"], False, [])
    migrate(bucket)
    assert await bucket.found("resume invoice") == ["a.txt"], "a second run keeps the new generation"


async def test_a_rollback_and_a_second_upgrade(bucket: IndexedBucket) -> None:
    await bucket.fill({})
    build_as_old_node(bucket)
    migrate(bucket)
    assert (await bucket.found("résumé"), await bucket.found("invoice")) == (["a.txt"], [])
    await bucket.build()
    assert await bucket.found("resume invoice") == ["a.txt"]


async def test_a_definition_from_an_old_node_is_built(bucket: IndexedBucket) -> None:
    await bucket.fill({}, prefix="z")
    rows(bucket.url, OLD_CREATE, [bucket.record.id, '{"prefix": ""}'])
    await bucket.build()
    assert await bucket.found("invoice") == ["a.txt"]
