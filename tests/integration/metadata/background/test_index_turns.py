"""One bucket's backlog delays neither the text index of another bucket nor its fresh searches."""

from __future__ import annotations

import pytest

from dataplane.errors import IndexNotReady
from dataplane.metadata.store import MetadataStore
from dataplane.search import fence
from dataplane.search.indexer import index_documents
from dataplane.search.model.definition import IndexDefinition
from dataplane.search.postgres.changed_keys import ChangedKeys
from dataplane.search.postgres.index_rows import IndexRows
from tests.integration.metadata.test_index_builder import Killed, Objects, build, found, indexed, page
from tests.support.metadata import make_inline, rows

KEYS = [f"{number}.txt" for number in range(8)]


@pytest.mark.parametrize("limits", [{"BATCH_SIZE": 2}, {"PORTION_BYTES": 1, "TURN_SECONDS": 0}], ids=["many", "large"])
async def test_a_small_bucket_overtakes_a_backlog(
    store: MetadataStore, regional_url: str, monkeypatch: pytest.MonkeyPatch, limits: dict[str, int]
) -> None:
    large, small = [await indexed(store, regional_url, {}, Objects()) for _ in range(2)]
    for name, value in limits.items():
        monkeypatch.setattr(index_documents, name, value)
    changes = []
    for key in KEYS:
        await store.put(large, make_inline(large, key))
        changes.append(await ChangedKeys(store.pool).next_change())
    await store.put(small, make_inline(small, "last.txt"))
    with pytest.raises(Killed):
        await build(store, regional_url, Objects(stops_at=KEYS[4]))
    assert [hit.key for hit in (await page(store, small, text="txt", fresh=True)).hits] == ["last.txt"]
    assert len((await page(store, large, text="txt", after=str(changes[3]))).hits) == 4
    with monkeypatch.context() as patch, pytest.raises(IndexNotReady, match="behind"):
        patch.setattr(fence, "WAIT_SECONDS", 0.3)
        await page(store, large, text="txt", after=str(changes[4]))
    await build(store, regional_url, Objects())
    assert sorted(hit.key for hit in (await page(store, large, text="txt", fresh=True)).hits) == KEYS


async def test_a_rebuild_leaves_the_backlog_of_the_active_generation(
    store: MetadataStore, regional_url: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    bucket = await indexed(store, regional_url, {}, Objects())
    for key in (*KEYS[1:], KEYS[0]):
        await store.put(bucket, make_inline(bucket, key))
    await IndexRows(store.pool).put(bucket, IndexDefinition())
    monkeypatch.setattr(index_documents, "TIME_SLICE_SECONDS", 0)
    monkeypatch.setattr(index_documents, "BATCH_SIZE", 1)
    with pytest.raises(Killed):
        await build(store, regional_url, Objects(stops_at=KEYS[4]))
    backlog = [key for (key,) in rows(regional_url, "SELECT key FROM index_retry")]
    assert sorted(backlog + await found(store, bucket, "txt")) == KEYS
    await build(store, regional_url, Objects())
