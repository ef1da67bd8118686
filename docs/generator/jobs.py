"""The page of tasks and leases: what each is for that `anvil admin tasks list` and `leases list` show."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from anvil_durability.backup.rows.tables import RESTORE_LEASE
from anvil_durability.server_keys.rewrap_state import LEASE_NAME as KEY_REWRAP
from anvil_durability.snapshots.catalog import LEASE_NAME as METADATA_SNAPSHOT
from anvil_site.node.start.copy_check import NAME as LOCATION
from control.services.copy_pause import NAME as PAUSED_COPY
from control.services.repair.repair_rate import NAME as REPAIR_RATE
from control.services.repair.repair_totals import NAME as HEALING_TALLY
from control.services.skipped_settings import NAME as SKIPPED_SETTINGS
from control.services.topology.clock_skew import NAME as CLOCK_OFFSETS
from control.services.topology.regions import PAUSE_LEASE as PAUSED_REGIONS
from control.services.topology.shard_counts import NAME as HELD_SHARDS
from dataplane.jobs.cleanup.inherited_status import NAME as INHERITED_STATUS
from dataplane.jobs.cleanup.lifecycle.schedule import NAME as LIFECYCLE
from dataplane.jobs.key_usage import NAME as SERVER_KEY
from dataplane.jobs.scans.pass_names import LOSSES, MOVES, REBALANCE
from dataplane.jobs.verify.recheck import RECHECK
from dataplane.metadata.buckets.lifecycle_queue import COUNTS_LEASE as LIFECYCLE_COUNTS
from dataplane.metadata.journal.usage_rows import NAME as USAGE
from dataplane.metadata.models.region import DEPLOYMENT_LEASE
from dataplane.metadata.redundancy.backup_rows import LEASE_NAME as BACKUP
from dataplane.metadata.redundancy.client_load_rows import CLIENT_LOAD
from dataplane.metadata.redundancy.lost_versions import LOST_VERSIONS
from dataplane.metadata.redundancy.removal_rows import LEASE_NAME as REMOVALS
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.notifications.rows import MINIO_NAME
from dataplane.notifications.rows import NAME as NOTIFICATIONS
from dataplane.replication.job import NAME as REPLICATION
from dataplane.search.indexer.index_documents import LEASE as INDEXER
from dataplane.search.postgres.changed_keys import NAME as TEXT_INDEXES
from dataplane.search.vectors.upkeep_job import NAME as VECTORS
from docs.generator.markdown import code, page, table

TASKS: Final[Mapping[TaskKind, tuple[str, str]]] = {
    TaskKind.DELETE_OBJECT: (
        "a delete, overwrite or replaced part",
        "removes the shards after `DELETE_GRACE_SECONDS` and the [recovery window](../operate/recover.md), "
        "and not while a download, a backup or a [metadata snapshot](../operate/recover.md) "
        "needs them",
    ),
    TaskKind.DELETE_BUCKET: ("deleting a bucket", "aborts its multipart uploads"),
    TaskKind.APPLY_LIFECYCLE: (
        "[lifecycle rules](../use/objects.md) that may be due",
        "applies them to a bucket, or to a range of its keys",
    ),
    TaskKind.PLACE_BLOB: (
        "a write, transition or restore of an object outside the `STANDARD` class",
        "moves its data to the drives or the [tier](../use/storage-classes.md) of its class",
    ),
    TaskKind.REPORT_MOVE: (
        "an object that moves to a tier, or a restore from one",
        "waits for the move, and then causes its [event](../use/events.md)",
    ),
    TaskKind.DELETE_TIER_COPY: ("data leaving a tier, or an interrupted upload", "deletes the data from the tier"),
    TaskKind.NOTIFY_WEBHOOK: (
        "[event notifications](../use/events.md)",
        "posts up to 100 events to a webhook",
    ),
    TaskKind.PUBLISH_EVENTS: (
        "[events in MinIO's format](../use/events.md)",
        "sends up to 100 events to a webhook or message broker",
    ),
    TaskKind.REPAIR_BLOB: (
        "an incomplete write, a failed read, a scrub, a missing shard, a store that is being removed",
        "rebuilds missing and corrupt shards",
    ),
    TaskKind.REBALANCE_BLOBS: ("rebalancing in a cluster", "moves or re-encodes the shards of up to 128 blobs"),
    TaskKind.BACK_UP_BLOBS: ("a [backup](../operate/back-up.md) of a cluster", "copies up to 128 blobs to its place"),
    TaskKind.REPLICATE_OBJECT: (
        "[replication](../use/replication.md)",
        "copies the new and changed versions of a key",
    ),
    TaskKind.REPLICATE_BUCKET: (
        "`anvil admin replication start`, PutBucketReplication",
        "enqueues the tasks for existing objects that are pending or have failed",
    ),
    TaskKind.PURGE_TABLE: (
        "dropping an [Iceberg table](../use/iceberg.md) with a purge",
        "deletes the objects in the table's folder, with the permissions of the caller who dropped it",
    ),
    TaskKind.EMBED_DOCUMENTS: (
        "a [text index](../extensions/search.md), with `EMBEDDINGS_URL` or `EMBEDDINGS_FOLDER`",
        "obtains embeddings for up to 256 documents",
    ),
}

LEASES: Final = (
    ((BACKUP, RESTORE_LEASE), "[backups](../operate/back-up.md)"),
    ((DEPLOYMENT_LEASE,), "stores the [deployment's id](../operate/back-up.md)"),
    (
        (LOCATION,),
        "stores where the deployment runs, to [recognize a copy](../operate/back-up.md)",
    ),
    ((REMOVALS,), "dates the database, so that a node can [refuse an older copy](../operate/recover.md)"),
    ((METADATA_SNAPSHOT,), "writes and checks [metadata snapshots](../operate/recover.md)"),
    (("journal",), "deletes old entries from the change journal (`JOURNAL_RETENTION_SECONDS`)"),
    ((USAGE,), "adds up the usage of buckets"),
    (("class-usage",), "counts the bytes of each storage class for the usage report, after an upgrade or a recovery"),
    (("forget-uploads",), "deletes the records of completed uploads (`COMPLETED_UPLOAD_SECONDS`)"),
    (("abandoned-uploads",), "aborts abandoned multipart uploads (`ABANDONED_UPLOAD_SECONDS`)"),
    ((INHERITED_STATUS,), "clears the status `REPLICA` of objects that inherited it by overwriting a replica, once"),
    ((LIFECYCLE,), "[lifecycle rules](../use/objects.md), each hour"),
    ((LIFECYCLE_COUNTS,), "stores the counts of the lifecycle pass in progress; no process holds this lease"),
    (
        (NOTIFICATIONS, MINIO_NAME, "access-logs", REPLICATION),
        "[event notifications](../use/events.md), [access logs](../use/events.md), "
        "[replication](../use/replication.md)",
    ),
    (("scrub/N", "orphans/N", LOSSES), "[scan the stores](../operate/drives.md) for bit rot, orphans, missing shards"),
    ((RECHECK,), "verifies the objects again that [`anvil verify`](../operate/drives.md) has found lost"),
    (("tenant-purges",), "counts or deletes the region's part of a [purged tenant](../operate/tenants.md)"),
    (("standbys",), "pulls the changes of [buckets with a standby](../deploy/standbys.md) from the other region"),
    (("storage-classes",), "finds the existing objects of a class that has got drives or a tier"),
    (("tier-scrub",), "checks that the [tiers](../use/storage-classes.md) still have their data"),
    (
        ("packing/N", "compaction", "compaction/N"),
        "[pack small objects](../operate/drives.md), and return the space of deleted ones",
    ),
    ((MOVES, REBALANCE), "move shards off stores that are being removed, and onto new ones"),
    (
        (TEXT_INDEXES, VECTORS),
        "[text indexes](../extensions/search.md); graphs of large [vector indexes](../extensions/search.md)",
    ),
    ((INDEXER,), "builds text indexes; its holder also keeps `text-indexes`, the lease for indexes of format 1"),
    (("content-encryption",), "encrypts PersonalDB entries and vector metadata that were stored in plain text"),
    (("personaldb-projections",), "[projections](../extensions/personaldb.md) of shared files"),
    (
        (CLIENT_LOAD,),
        "is renewed while clients are active, and [slows repairs down](../operate/drives.md)",
    ),
    ((SERVER_KEY,), "keeps the server key below its [usage limit](../security/keys.md)"),
    (
        (KEY_REWRAP,),
        "[rewraps](../security/keys.md) keys and secrets after the server key is replaced",
    ),
    ((PAUSED_REGIONS,), "keeps a [copy](../operate/back-up.md) from calling other regions; no process holds it"),
    (("restore/N",), "is held while a single bucket is restored"),
    (
        (HELD_SHARDS, REPAIR_RATE, HEALING_TALLY, CLOCK_OFFSETS, LOST_VERSIONS, PAUSED_COPY, SKIPPED_SETTINGS),
        "store figures for the [cluster status](../operate/nodes.md); no process holds these leases",
    ),
)


def jobs_page() -> str:
    return page(
        "Tasks and leases",
        "A task is a queued unit of [background work](../design/architecture.md). A lease is a lock with an "
        "expiry time, which lets one process at a time run a job. These tables explain the names that `anvil admin "
        "tasks list` and `anvil admin leases list` show.",
        table(("task", "created by", "purpose"), [(code(kind), *TASKS[kind]) for kind in TaskKind]),
        table(("lease", "purpose"), [(", ".join(map(code, names)), meaning) for names, meaning in LEASES]),
    )
