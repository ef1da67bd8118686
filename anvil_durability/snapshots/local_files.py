"""Finds snapshots and shards in the stores of this machine, without a database."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from dataplane.shards.snapshot_ids import LEAF, is_snapshot_id, split_piece_id
from dataplane.shards.store.identity import NotAStore, read_identity
from dataplane.shards.store.layout import shard_path
from dataplane.shards.store.walk import FoundShard, StoreWalk, parse_shard


@dataclass(frozen=True, slots=True)
class StorePath:
    path: Path
    store_id: str

    def file(self, shard: FoundShard) -> Path:
        return Path(shard_path(os.fspath(self.path), shard.blob_id, shard.index))


class SnapshotFile(NamedTuple):
    prefix: str
    piece: int
    path: Path


def find_stores(paths: Sequence[Path]) -> tuple[list[StorePath], list[str]]:
    """Return the paths that are stores, and for each of the others the reason why it is not."""
    stores, problems = [], []
    for path in paths:
        try:
            stores.append(StorePath(path, read_identity(path).id))
        except NotAStore as error:
            problems.append(str(error))
    return stores, problems


def shards_in(store: StorePath, leaves: Iterable[str] | None = None) -> Iterator[FoundShard]:
    """Yield the shard files of the store, including those of snapshots. Raise OSError."""
    walk = StoreWalk(store.path)
    for leaf in walk.leaves() if leaves is None else leaves:
        after = ""
        while names := walk.names(leaf, after):
            yield from filter(None, (parse_shard(leaf, name) for name in names))
            after = names[-1]


def snapshot_files(store: StorePath) -> Iterator[SnapshotFile]:
    """Yield the files of all snapshots in the store. Raise OSError."""
    for shard in shards_in(store, [LEAF]):
        if is_snapshot_id(shard.blob_id):
            yield SnapshotFile(*split_piece_id(shard.blob_id), store.file(shard))
