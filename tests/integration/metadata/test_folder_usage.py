"""Sums by folder agree with the version listing, wherever the pages end."""

from __future__ import annotations

from collections import Counter

import pytest

from anvil.s3.folder_usage import enclosing_folders
from dataplane.contracts.buckets import Versioning
from dataplane.contracts.objects import DeleteItem
from dataplane.metadata.listings import folder_usage
from dataplane.metadata.store import MetadataStore
from tests.support.metadata import make_bucket, make_inline


@pytest.mark.parametrize("limit", [1, 2, 100])
async def test_each_version_counts_once(
    store: MetadataStore, regional_url: str, monkeypatch: pytest.MonkeyPatch, limit: int
) -> None:
    monkeypatch.setattr(folder_usage, "VERSIONS_PER_PAGE", limit)
    bucket = make_bucket(regional_url, Versioning.ENABLED)
    for key in ("/a", "é", "é/", "é//x", *["é/b/1"] * 4, "é/b/c/", "é/b0", 'é/NULL/{"}/x', "é0", "é0"):
        await store.put(bucket, make_inline(bucket, key, key.encode()))
    await store.delete(bucket, [DeleteItem("é/b0")])
    for prefix, depth in (("", 0), ("", 2), ("é/", 1), ("é/", 9)):
        expected: Counter[tuple[str, bool]] = Counter()
        found = expected.copy()
        for version in (await store.list_versions(bucket, prefix=prefix)).versions:
            expected[enclosing_folders(version.key, prefix, depth)[-1], version.is_current] += version.size
        after: str | None = ""
        while after is not None:
            page = await store.folder_usage(bucket, prefix=prefix, depth=depth, after=after, uploads=False)
            for folder, (_, size, _, old_size, _) in page.folders.items():
                found.update({(folder, True): size, (folder, False): old_size})
            after = page.next_key
        assert found == expected
