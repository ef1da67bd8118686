"""Which files a sweep may take for orphans."""

from __future__ import annotations

import uuid
from dataclasses import dataclass
from uuid import UUID

import pytest

from dataplane.contracts.storage import BlobRecord, ErasureProfile
from dataplane.jobs.scans.orphan_rules import CLOCK_SKEW_SECONDS, OrphanRules
from dataplane.shards.store.walk import FileTimes, FoundShard

NOW = 1_000_000_000.0
RULES = OrphanRules(grace_seconds=100.0, known_since=NOW - 10_000)


@dataclass(frozen=True)
class Row:
    blob: BlobRecord
    refs: int

    def names(self, store: int, index: int) -> bool:
        return self.blob.stores[index] == store


def blob_id(made_at: float) -> UUID:
    return UUID(int=(int(made_at * 1000) << 80) | (0x7 << 76) | (0x8 << 60) | 5)


def shard(made_at: float = NOW - 5000, index: int = 0) -> FoundShard:
    made = blob_id(made_at)
    return FoundShard(f"{made}.{index}", made, index)


def row(found: FoundShard, refs: int) -> Row:
    return Row(BlobRecord(found.blob_id, 1, ErasureProfile(1, 1), 1, (3, 4), None), refs)


def left_alone(found: FoundShard, row: Row | None, changed: float | None) -> dict[str, int]:
    suspects = RULES.classify([(found, row)], {found.name: None if changed is None else FileTimes(0, changed)}, NOW)
    assert not (suspects.unknown or suspects.released or suspects.misplaced)
    return dict(suspects.skipped)


def test_old_files_are_classified_by_their_blob_rows() -> None:
    unknown, released, misplaced = shard(NOW - 5000), shard(NOW - 5001), shard(NOW - 5002, index=1)
    rows = [(unknown, None), (released, row(released, 0)), (misplaced, row(misplaced, 2))]
    suspects = RULES.classify(rows, {each.name: FileTimes(0, NOW - 101) for each, _ in rows}, NOW)
    assert suspects.unknown == [unknown]
    assert suspects.released == [released]
    assert suspects.misplaced == [(misplaced, row(misplaced, 2))]
    assert not suspects.skipped


@pytest.mark.parametrize("refs", [None, 0, 1])
def test_recent_files_are_skipped_regardless_of_their_rows(refs: int | None) -> None:
    found = shard()
    known = None if refs is None else row(found, refs)
    assert left_alone(found, known, NOW - 99) == {"young": 1}
    assert left_alone(found, known, NOW + 5000) == {"young": 1}, "the clock was set back"


def test_files_from_before_the_store_are_foreign() -> None:
    edge = RULES.known_since - CLOCK_SKEW_SECONDS
    assert left_alone(shard(edge - 1), None, NOW - 500) == {"foreign": 1}
    assert not RULES.is_foreign(blob_id(edge + 1), 0)
    assert RULES.is_foreign(uuid.uuid4(), NOW), "never an id of ours"
    old = shard(edge - 1)
    suspects = RULES.classify([(old, row(old, 0))], {old.name: FileTimes(0, NOW - 500)}, NOW)
    assert suspects.released == [old], "a row says that it is ours"


def test_vanished_and_unrecognized_files_are_not_orphan_candidates() -> None:
    found = shard()
    assert left_alone(found, None, None) == {"strange": 1}
    assert not RULES.classify([(found, None)], {}, NOW).skipped
    beyond = shard(index=2)
    assert left_alone(beyond, row(beyond, 1), NOW - 500) == {"strange": 1}, "the blob has no third shard"


@pytest.mark.parametrize(
    ("orphans", "files", "held"),
    [(1000, 1000, False), (1001, 1001, True), (1001, 10_010, False), (1001, 10_009, True), (50_000, 600_000, False)],
)
def test_too_many_orphans_exceed_the_safety_limit(orphans: int, files: int, held: bool) -> None:
    assert RULES.too_many(orphans, files) == held
