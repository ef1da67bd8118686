"""Walking a store: every file once, in order, in bounded bunches, whatever else lies there."""

from __future__ import annotations

import os
import random
import time
from pathlib import Path
from uuid import UUID

import pytest

from dataplane.shards.blob_ids import new_blob_id
from dataplane.shards.store.layout import make_directories, shard_path
from dataplane.shards.store.walk import FoundShard, StoreWalk, parse_shard

BLOB = "01890a5d-ac96-774b-bcce-b302099a8057"


@pytest.fixture
def store(tmp_path: Path) -> Path:
    make_directories(tmp_path)
    return tmp_path


def put(store: Path, blob_id: UUID, index: int) -> Path:
    file = Path(shard_path(str(store), blob_id, index))
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(b"shard")
    return file


def some_id(chance: random.Random, leaf: int) -> UUID:
    return UUID(int=(0x0189 << 112) | (leaf << 96) | chance.getrandbits(96))


def walked(walk: StoreWalk, limit: int) -> list[str]:
    found = []
    for leaf in walk.leaves():
        after = ""
        while names := walk.names(leaf, after, limit):
            found += [f"{leaf}/{name}" for name in names]
            after = names[-1]
    return found


@pytest.mark.parametrize("limit", [1, 7, 1000])
def test_every_file_is_listed_once_and_in_order(store: Path, limit: int) -> None:
    chance = random.Random(limit)
    files = {put(store, some_id(chance, chance.choice([0, 1, 0xFF00, 0xFFFF])), chance.randrange(6)) for _ in range(90)}
    root = store / "shards"
    assert walked(StoreWalk(store), limit) == sorted(str(file.relative_to(root)) for file in files)


def test_empty_and_missing_stores_have_no_leaf_directories(store: Path, tmp_path: Path) -> None:
    assert StoreWalk(store).leaves() == []
    assert StoreWalk(tmp_path / "away").leaves() == []
    assert StoreWalk(store).names("0a/5d", "", 10) == []


def test_entries_outside_the_shard_layout_are_skipped(store: Path) -> None:
    for strange in ("lost+found", "0A", "0a/5dx", "0a/zz", "ab"):
        (store / "shards" / strange).mkdir(parents=True)
    (store / "shards" / "cd").write_text("a file")
    (store / "shards" / "0a" / "11").write_text("a file")
    os.symlink(store, store / "shards" / "ef")
    assert StoreWalk(store).leaves() == []


def test_only_canonical_shard_names_are_parsed() -> None:
    assert parse_shard("0a/5d", f"{BLOB}.3") == FoundShard(f"{BLOB}.3", UUID(BLOB), 3)
    strange = ["", BLOB, f"{BLOB}.", f"{BLOB}.03", f"{BLOB}.32", f"{BLOB}.-1", f"{BLOB}.3.tmp", f"{BLOB.upper()}.3"]
    assert [parse_shard("0a/5d", name) for name in strange] == [None] * len(strange)
    assert parse_shard("0a/5d", f"{BLOB}.3\n") is None
    assert parse_shard("0a/5e", f"{BLOB}.3") is None, "no reader looks for it there"
    assert parse_shard("0a/5d", f"{BLOB.replace('-', '')}.3") is None


def test_file_age_uses_the_change_time_not_the_modification_time(store: Path) -> None:
    file = put(store, UUID(BLOB), 0)
    os.utime(file, (0, 0))
    (store / "shards/0a/5d" / f"{BLOB}.1").mkdir()
    found = StoreWalk(store).times("0a/5d", [f"{BLOB}.0", f"{BLOB}.1", f"{BLOB}.2"])
    assert found.keys() == {f"{BLOB}.0", f"{BLOB}.1"}, "a missing file is left out"
    assert found[f"{BLOB}.1"] is None, "a directory has no age"
    assert abs(found[f"{BLOB}.0"].changed_at - time.time()) < 60, "an old file that has just come is young"


def test_remove_returns_the_size_or_none_for_a_missing_file(store: Path) -> None:
    blob_id = new_blob_id()
    file = put(store, blob_id, 2)
    walk = StoreWalk(store)
    [leaf] = walk.leaves()
    assert walk.remove(leaf, file.name) == 5
    assert not file.exists()
    assert walk.remove(leaf, file.name) is None
