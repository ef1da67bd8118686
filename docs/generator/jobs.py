"""The page of tasks and leases: what each is for that `anvil admin tasks list` and `leases list` show."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from anvil_site.backup.tables import DEPLOYMENT_LEASE, RESTORE_LEASE
from anvil_site.snapshots.catalog import LEASE_NAME as METADATA_SNAPSHOT
from control.services.repair.repair_rate import NAME as REPAIR_RATE
from control.services.repair.repair_totals import NAME as HEALING_TALLY
from control.services.topology.shard_counts import NAME as HELD_SHARDS
from dataplane.jobs.cleanup.lifecycle import NAME as LIFECYCLE
from dataplane.jobs.key_usage import NAME as SERVER_KEY
from dataplane.jobs.redundancy.move_shards import MOVES
from dataplane.jobs.scans.pass_names import LOSSES, REBALANCE
from dataplane.metadata.journal.usage_rows import NAME as USAGE
from dataplane.metadata.redundancy.backup_rows import LEASE_NAME as BACKUP
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.notifications.rows import NAME as NOTIFICATIONS
from dataplane.replication.job import NAME as REPLICATION
from dataplane.search.indexer.index_documents import LEASE as INDEXER
from dataplane.search.postgres.changed_keys import NAME as TEXT_INDEXES
from dataplane.search.vectors.upkeep_job import NAME as VECTORS
from docs.generator.markdown import code, page, table

TASKS: Final[Mapping[TaskKind, tuple[str, str]]] = {
    TaskKind.DELETE_OBJECT: (
        "a delete, overwrite or replaced part",
        "removes the shards after `DELETE_GRACE_SECONDS`, and not while a download or backup reads them",
    ),
    TaskKind.DELETE_BUCKET: ("a bucket was deleted", "aborts its multipart uploads"),
    TaskKind.NOTIFY_WEBHOOK: (
        "[event notifications](../use/notifications.md)",
        "posts up to 100 events to a webhook",
    ),
    TaskKind.REPAIR_BLOB: (
        "an incomplete write, a failed read, a scrub, a missing shard, a store that is being removed",
        "rebuilds missing and corrupt shards",
    ),
    TaskKind.REPLICATE_OBJECT: (
        "[replication](../use/replication.md)",
        "copies the new and changed versions of a key",
    ),
    TaskKind.REPLICATE_BUCKET: (
        "`anvil admin replication start`, PutBucketReplication",
        "enqueues the tasks for existing objects that are pending or have failed",
    ),
    TaskKind.EMBED_DOCUMENTS: (
        "a [text index](../extensions/search.md#words), with `EMBEDDINGS_URL` or `EMBEDDINGS_FOLDER`",
        "gets vectors of up to 256 documents",
    ),
}

LEASES: Final = (
    ((BACKUP, RESTORE_LEASE), "[backups](../operate/back-up.md)"),
    ((DEPLOYMENT_LEASE,), "stores the [deployment's id](../operate/back-up.md#one-deployment-per-place)"),
    ((METADATA_SNAPSHOT,), "writes and checks [metadata snapshots](../operate/recover.md#metadata-snapshots)"),
    (("journal",), "drops old changes (`JOURNAL_RETENTION_SECONDS`)"),
    ((USAGE,), "adds up the usage of buckets"),
    (("forget-uploads",), "forgets completed uploads (`COMPLETED_UPLOAD_SECONDS`)"),
    (("abandoned-uploads",), "aborts uploads (`ABANDONED_UPLOAD_SECONDS`)"),
    ((LIFECYCLE,), "[lifecycle rules](../use/versioning.md#expire-objects-and-old-versions), each hour"),
    (
        (NOTIFICATIONS, "access-logs", REPLICATION),
        "[event notifications](../use/notifications.md), [access logs](../use/access-logs.md), "
        "[replication](../use/replication.md)",
    ),
    (("scrub/N", "orphans/N", LOSSES), "[scan the stores](../operate/repair.md) for bit rot, orphans, missing shards"),
    ((MOVES, REBALANCE), "move shards off stores that are being removed, and onto new ones"),
    (
        (TEXT_INDEXES, VECTORS),
        "[text indexes](../extensions/search.md#words); graphs of large [vector indexes](../extensions/vectors.md)",
    ),
    ((INDEXER,), "builds text indexes; its holder also keeps `text-indexes`, so that older versions do not index"),
    (("personaldb-projections",), "[projections](../extensions/personaldb.md) of shared files"),
    ((SERVER_KEY,), "warns long before the server key was used too often"),
    (
        (HELD_SHARDS, REPAIR_RATE, HEALING_TALLY),
        "figures for the [status](../operate/nodes.md#status), which nobody holds",
    ),
)


def jobs_page() -> str:
    return page(
        "Tasks and leases",
        "[How they work](../design/background-work.md).",
        table(("task", "created by", "does"), [(code(kind), *TASKS[kind]) for kind in TaskKind]),
        table(("lease", "for"), [(", ".join(map(code, names)), meaning) for names, meaning in LEASES]),
    )
