"""Lists the shard files of a node in pages, for the preview of a recovery."""

from __future__ import annotations

import contextlib
import itertools
from collections.abc import Iterator, Sequence
from pathlib import Path

from anvil_durability.drive_calls import START_TIMEOUT_SECONDS, call_on_drive

QUERY = "shards-1"
_PAGE_SIZE = 1000
"""A page must fit into the 64 KiB that asyncio allows for a line."""

ShardPage = tuple[str, list[tuple[str, int]]]
"""A store's ID, with the blob IDs and indexes of some of its shards. An empty page ends a complete listing."""


def list_shards(paths: Sequence[Path]) -> Iterator[ShardPage]:
    for path in paths:
        with contextlib.suppress(OSError):  # The listing of a failed drive stays incomplete.
            yield from _list_store(path)


def _list_store(path: Path) -> Iterator[ShardPage]:
    from anvil_durability.snapshots.local_files import find_stores, shards_in  # noqa: PLC0415 - agents rarely need it

    stores, _ = call_on_drive(path, lambda _: find_stores([path]), START_TIMEOUT_SECONDS)
    if not stores:
        return
    shards = ((shard.blob_id.hex, shard.index) for shard in shards_in(stores[0]))
    while page := call_on_drive(path, lambda _: list(itertools.islice(shards, _PAGE_SIZE)), START_TIMEOUT_SECONDS):
        yield stores[0].store_id, page
    yield stores[0].store_id, []
