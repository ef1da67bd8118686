"""The pure rules of metadata snapshots: ids, the schedule, retention, and the adoption of shards."""

from __future__ import annotations

import json
import math
from uuid import UUID

import pytest

from anvil_durability.backup.targets.base import BackupFailed
from anvil_durability.snapshots.catalog import SnapshotCatalog, SnapshotSchedule
from anvil_durability.snapshots.descriptor import SnapshotDescriptor
from anvil_durability.snapshots.layout import SnapshotLayout
from anvil_durability.snapshots.recovery.placement import (
    RecoveredPlacement,
    ReportedShard,
    ShardEncoding,
    recover_placement,
)
from dataplane.contracts.storage import StoreRecord
from dataplane.jobs.scans.orphan_rules import OrphanRules
from dataplane.shards import snapshot_ids
from dataplane.shards.blob_ids import new_blob_id

SCHEDULE = SnapshotSchedule(interval_seconds=900, time_percent=2, scrub_interval_seconds=86400)
OLD, NEW = ShardEncoding(UUID(int=1), 2, 1), ShardEncoding(UUID(int=2), 2, 2)
REGION = {number: StoreRecord(number, f"store-{number}", f"node-{number}") for number in (1, 2, 3, 4)}


def layout(seconds: int) -> SnapshotLayout:
    return SnapshotLayout(snapshot_ids.new_snapshot_prefix(seconds), 2, 1, (1, 2, 3), (1, 2, 3), size=1)


def test_ids_carry_time_and_piece_and_are_never_orphans() -> None:
    prefix = snapshot_ids.new_snapshot_prefix(1_800_000_000.5)
    blob_id = snapshot_ids.piece_id(prefix, 70_000)
    assert snapshot_ids.split_piece_id(blob_id) == (prefix, 70_000)
    assert snapshot_ids.snapshot_seconds(prefix) == 1_800_000_000
    assert snapshot_ids.is_snapshot_id(blob_id)
    assert not snapshot_ids.is_snapshot_id(new_blob_id())
    assert OrphanRules(grace_seconds=0, known_since=0).is_foreign(blob_id, 1), "earlier releases rely on this rule"


@pytest.mark.parametrize(
    ("catalog", "due_at"),
    [
        (SnapshotCatalog(pending_since=100), 1000),
        (SnapshotCatalog(pending_since=800, started_at=100), 1000),
        (SnapshotCatalog(pending_since=800, started_at=100, not_before=160 + SCHEDULE.pause_after(60)), 3100),
        (SnapshotCatalog(pending_since=200, started_at=100, not_before=300, damaged=True), 300),
    ],
)
def test_a_snapshot_becomes_due_at_the_expected_time(catalog: SnapshotCatalog, due_at: float) -> None:
    assert not catalog.is_snapshot_due(due_at - 1, SCHEDULE)
    assert catalog.is_snapshot_due(due_at, SCHEDULE)


def test_snapshots_from_a_clock_that_was_ahead_protect_everything_until_they_are_replaced() -> None:
    ahead, correct = [layout(90_000), layout(91_000)], layout(2000)
    catalog = SnapshotCatalog(kept=ahead, started_at=91_000, not_before=91_060, checked_at=91_100, scrubbed_at=91_001)
    catalog.correct_clock(91_200)
    assert catalog.period(is_writing=False) == (90_000, 91_001)
    catalog.correct_clock(2000)
    assert catalog.is_snapshot_due(2000, SCHEDULE)
    assert catalog.period(is_writing=False) == (-math.inf, math.inf)
    catalog.add(correct)
    assert (catalog.kept, catalog.discarded) == ([correct], ahead)
    start, end = catalog.period(is_writing=False)
    assert start == 2000 and end > 91_100, "the new snapshot has blobs whose creation is dated ahead"


def test_a_recovered_catalog_protects_the_locations_of_its_snapshots() -> None:
    assert SnapshotCatalog(kept=[layout(100)], damaged=True).period(is_writing=False) == (100, math.inf)


def test_the_oldest_snapshot_is_discarded_only_by_a_complete_one() -> None:
    first, second, third = layout(1), layout(2), layout(3)
    catalog = SnapshotCatalog(kept=[first, second], discarded=[third], pending_since=2)
    catalog = SnapshotCatalog.from_cursor(json.loads(json.dumps(catalog.as_cursor())))
    catalog.add(third)
    assert (catalog.kept, catalog.discarded) == ([second, third], [first])
    assert not catalog.is_snapshot_due(1e9, SCHEDULE)


def test_a_newer_format_names_the_version_to_install() -> None:
    with pytest.raises(BackupFailed, match=r"has the format 2.*Install Anvil 9\.0"):
        SnapshotDescriptor.decode(layout(1).prefix, b'{"format": 2, "version": "9.0"}')


@pytest.mark.parametrize(
    ("seen", "expected"),
    [
        pytest.param([(OLD, 0, 4), (OLD, 1, 2), (OLD, 2, 3)], RecoveredPlacement(OLD, (4, 2, 3), 3, 0), id="moved"),
        pytest.param([(OLD, 1, 1), (OLD, 1, 2), (OLD, 0, 1)], RecoveredPlacement(OLD, (1, 2, 3), 2, 1), id="copied"),
        pytest.param([(OLD, 0, 1)], RecoveredPlacement(OLD, (1, 2, 3), 1, 1), id="may return"),
        pytest.param([], RecoveredPlacement(OLD, (1, 2, 3), 0, 1), id="deleted"),
        pytest.param(
            [(OLD, 0, 1), (NEW, 0, 4), (NEW, 1, 2), (NEW, 3, 1)],
            RecoveredPlacement(NEW, (4, 2, 3, 1), 3, 1),
            id="re-encoded",
        ),
        pytest.param(
            [(OLD, 0, 1), (OLD, 1, 2), (NEW, 0, 4)], RecoveredPlacement(OLD, (1, 2, 3), 2, 1), id="partly re-encoded"
        ),
    ],
)
def test_placement_is_recovered_from_the_reported_shards(
    seen: list[tuple[ShardEncoding, int, int]], expected: RecoveredPlacement
) -> None:
    assert (
        recover_placement(OLD, (1, 2, 3), [ReportedShard(*each) for each in seen], region=REGION, unchecked={3})
        == expected
    )


def test_a_missing_shard_is_reassigned_if_another_moved_onto_its_store() -> None:
    adoption = recover_placement(
        OLD, (1, 2, 3), [ReportedShard(OLD, 1, 1), ReportedShard(OLD, 2, 3)], region=REGION, unchecked=()
    )
    assert adoption.stores in ((2, 1, 3), (4, 1, 3))
