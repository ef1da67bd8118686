"""Which operation is killed at which fail point, and whether it has taken effect by then. Every name is here.

`tests/tidy` holds that. A new fail point gets a case: an operation of
`tests/support/crashes/crash_scenarios.py`, or one more.
"""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True)
class KillCase:
    """`hit` is the hit of the fail point, counted from the beginning of the operation, at which the process dies."""

    point: str
    scenario: str
    applied: bool
    hit: int = 1

    def __str__(self) -> str:
        return f"{self.point}-{self.scenario}"


ENGINE_CASES = (
    KillCase("shards.opened", "put sharded", applied=False, hit=3),
    KillCase("shards.appended", "put sharded", applied=False, hit=8),
    KillCase("shards.synced", "put sharded", applied=False, hit=4),
    KillCase("shards.directory_made", "put first", applied=False, hit=3),
    KillCase("shards.renamed", "put sharded", applied=False, hit=5),
    KillCase("shards.published", "put sharded", applied=False, hit=6),
    KillCase("shards.published", "upload part", applied=False, hit=5),
    KillCase("shards.read", "read", applied=False),
    KillCase("shards.native", "read", applied=False),
    KillCase("objects.before_commit", "put sharded", applied=False),
    KillCase("objects.before_commit", "put inline", applied=False),
    KillCase("objects.before_commit", "upload part", applied=False),
    KillCase("objects.after_commit", "put sharded", applied=True),
    KillCase("objects.after_commit", "put inline", applied=True),
    KillCase("objects.after_commit", "put a version", applied=True),
    KillCase("objects.after_commit", "upload part", applied=True),
    KillCase("metadata.before_statement", "put inline", applied=False),
    KillCase("metadata.before_statement", "create upload", applied=False),
    KillCase("metadata.before_statement", "delete", applied=False),
    KillCase("metadata.after_statement", "put sharded", applied=True),
    KillCase("metadata.after_statement", "create upload", applied=True),
    KillCase("metadata.after_statement", "delete", applied=True),
    KillCase("metadata.before_statement", "put with a condition", applied=False),
    KillCase("metadata.before_statement", "put a version with a condition", applied=False),
    KillCase("metadata.before_statement", "upload part", applied=False, hit=2),
    KillCase("metadata.before_statement", "copy part", applied=False, hit=3),
    KillCase("metadata.before_statement", "complete upload", applied=False, hit=3),
    KillCase("metadata.before_statement", "abort upload", applied=False, hit=2),
    KillCase("metadata.before_statement", "copy", applied=False, hit=2),
    KillCase("metadata.before_statement", "tag", applied=False),
    KillCase("metadata.before_commit", "enable versioning", applied=False),
    KillCase("metadata.after_statement", "put with a condition", applied=True),
    KillCase("metadata.after_statement", "copy part", applied=True, hit=3),
    KillCase("metadata.version_committed", "complete upload", applied=True),
    KillCase("metadata.after_statement", "abort upload", applied=True, hit=2),
    KillCase("metadata.version_committed", "copy", applied=True),
    KillCase("metadata.after_statement", "tag", applied=True),
    KillCase("metadata.after_commit", "enable versioning", applied=True),
    KillCase("shards.delete", "remove blob", applied=False, hit=3),
    KillCase("shards.unlinked", "remove blob", applied=False, hit=4),
    KillCase("jobs.shards_removed", "remove blob", applied=False),
    KillCase("jobs.blob_forgotten", "remove blob", applied=True),
    KillCase("shards.synced", "repair", applied=False),
    KillCase("shards.renamed", "repair", applied=True),
    KillCase("jobs.repair_published", "repair", applied=True),
    KillCase("shards.synced", "move", applied=False),
    KillCase("jobs.repair_published", "move", applied=False),
    KillCase("jobs.repair_row_changed", "move", applied=True),
    KillCase("shards.delete", "move", applied=True),
    KillCase("shards.unlinked", "move", applied=True),
    KillCase("shards.synced", "rebalance", applied=False),
    KillCase("jobs.repair_published", "rebalance", applied=False),
    KillCase("jobs.repair_row_changed", "rebalance", applied=True),
    KillCase("shards.unlinked", "rebalance", applied=True),
    KillCase("shards.published", "recode", applied=False, hit=4),
    KillCase("jobs.recode_published", "recode", applied=False),
    KillCase("metadata.before_commit", "recode", applied=False),
    KillCase("metadata.after_commit", "recode", applied=True),
    KillCase("jobs.recode_row_changed", "recode", applied=True),
    KillCase("stores.directories_made", "prepare store", applied=False),
    KillCase("stores.identity_written", "prepare store", applied=True),
    KillCase("control.bucket_claimed", "create bucket", applied=False),
    KillCase("control.bucket_state_made", "create bucket", applied=False),
    KillCase("control.bucket_deletion_begun", "delete bucket", applied=False),
    KillCase("control.bucket_retired", "delete bucket", applied=True),
)

START_POINTS = (
    "node.cluster_initialised",
    "node.file_written",
    "node.file_renamed",
    "node.databases_made",
    "node.credentials_written",
)
"""Hit by the supervisor at a node's first start."""

MIRROR_POINTS = ("mirror.base_backup_writing", "mirror.base_backup_written", "mirror.caught_up", "mirror.unrecorded")
"""Hit by the supervisor while it builds a mirror; the last one when it drops a mirror."""

RECOVERY_POINTS = ("recovery.unpacked", "recovery.replayed", "node.record_written", "recovery.recorded")
"""Hit by the supervisor while it rebuilds the database from a mirror."""
REPLICATION_POINTS = ("cluster.replication_prepared", "cluster.replication_recorded")
"""Hit by the supervisor of a cluster's first node while it hands its database to Patroni."""
UPGRADE_POINTS = ("upgrade.converted", "upgrade.fenced", "upgrade.committed", "upgrade.installed")
"""Hit by `anvil database upgrade`."""
REGION_POINTS = ("promotion.loaded", "promotion.merged", "standby.yielded")
"""Hit between the transactions of two databases. The tests of promotions and standbys kill there."""
PACK_POINTS = ("packs.published", "packs.recorded", "packs.rows_moved", "packs.released")
"""Hit by the steward while it compacts packs, and all but the last while it packs."""
TIER_POINTS = (
    "tiers.recorded",
    "tiers.uploaded",
    "tiers.verified",
    "tiers.switched",
    "tiers.recalled",
    "tiers.deleted",
)
"""Hit by the steward, in this order, while an object moves to a tier, is restored and is deleted."""


def covered() -> set[str]:
    return {case.point for case in ENGINE_CASES} | {
        *START_POINTS,
        *MIRROR_POINTS,
        *RECOVERY_POINTS,
        *REPLICATION_POINTS,
        *UPGRADE_POINTS,
        *REGION_POINTS,
        *PACK_POINTS,
        *TIER_POINTS,
    }
