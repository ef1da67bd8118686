"""Defines all Prometheus metrics of a node.

Names have the form `anvil_<area>_<what>_<unit>`. Label values come from small fixed sets, never from keys or bucket
names. `labels(...)` has a cost on every call, so hot paths store the child. If PROMETHEUS_MULTIPROC_DIR is set before
the first import, a scrape sums the values of all processes. Gauges are combined according to their `multiprocess_mode`.
"""

from __future__ import annotations

import math
from typing import Literal, NamedTuple

from prometheus_client import Counter, Gauge, Histogram

from dataplane.telemetry.metric_values import defer_increments

defer_increments()

GaugeMode = Literal["livesum", "livemax", "livemin", "livemostrecent"]
ENDED = math.nan
"""The value that removes a gauge's series from `/metrics`. The library cannot delete one in multiprocess mode."""

LATENCY_BUCKETS_SECONDS = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 120.0)


class MetricDefinition(NamedTuple):
    """A metric's entry in docs/reference/metrics.md. Dashboards and alerts are tested against these names."""

    name: str
    kind: str
    labels: tuple[str, ...]
    meaning: str


DEFINITIONS: list[MetricDefinition] = []


def _counter(name: str, meaning: str, labels: tuple[str, ...] = ()) -> Counter:
    DEFINITIONS.append(MetricDefinition(name, "counter", labels, meaning))
    return Counter(name, meaning, labels)


def counter_total(counter: Counter) -> int:
    """Return the counter's total in this process, across all labels."""
    totals = (sample for metric in counter.collect() for sample in metric.samples if sample.name.endswith("_total"))
    return round(sum(sample.value for sample in totals))


def _gauge(name: str, meaning: str, labels: tuple[str, ...] = (), *, mode: GaugeMode = "livesum") -> Gauge:
    DEFINITIONS.append(MetricDefinition(name, "gauge", labels, meaning))
    return Gauge(name, meaning, labels, multiprocess_mode=mode)


def _histogram(
    name: str, meaning: str, labels: tuple[str, ...] = (), *, buckets: tuple[float, ...] = LATENCY_BUCKETS_SECONDS
) -> Histogram:
    DEFINITIONS.append(MetricDefinition(name, "histogram", labels, meaning))
    return Histogram(name, meaning, labels, buckets=buckets)


# S3 gateway. `operation` is a row of s3gateway/routing/table.py or "none". `code` is the HTTP status, "499" if the
# client disconnected, or "cut" if the response was aborted.
S3_REQUESTS = _counter("anvil_s3_requests_total", "S3 requests answered.", ("operation", "code"))
S3_REQUEST_SECONDS = _histogram(
    "anvil_s3_request_seconds", "Duration from the request headers to the last byte of the response.", ("operation",)
)
S3_TTFB_SECONDS = _histogram(
    "anvil_s3_ttfb_seconds",
    "Time to first byte (TTFB): from the headers of a GetObject request to the first byte of the response body.",
)
S3_INFLIGHT = _gauge("anvil_s3_requests_inflight", "In-flight S3 requests, sampled each second.")
S3_REFUSALS = _counter(
    "anvil_s3_overload_refusals_total",
    "Requests rejected with 503 SlowDown because of overload: requests (too many in flight), memory (none left for "
    "their bodies), or open_files, processes or temporary_space (a limit of the operating system).",
    ("reason",),
)
S3_REFUSALS_REQUESTS = S3_REFUSALS.labels("requests")
S3_REFUSALS_MEMORY = S3_REFUSALS.labels("memory")
S3_TENANT_REFUSALS = _counter(
    "anvil_s3_tenant_refusals_total",
    "Requests rejected with 503 SlowDown because of their tenant's limits: rate, parallel (its own limits), share "
    "(of a full worker).",
    ("tenant", "reason"),
)
S3_ENDED = _counter(
    "anvil_s3_ended_requests_total",
    "Aborted requests: client_stalled, client_slow, client_gone (disconnected), overdue (processing timed out).",
    ("reason",),
)
S3_ADMISSION_SECONDS = _histogram(
    "anvil_s3_admission_seconds", "How long transfers waited for transfer memory; only those that had to wait."
)
S3_TRANSFER_BYTES = _gauge("anvil_s3_transfer_memory_bytes", "Transfer memory in use, sampled each second.")
S3_TRANSFERS_WAITING = _gauge("anvil_s3_transfers_waiting", "Transfers waiting for memory, sampled each second.")
S3_RECEIVED_BYTES = _counter(
    "anvil_s3_received_bytes_total", "Bytes of S3 request bodies, including aws-chunked framing."
)
S3_SENT_BYTES = _counter("anvil_s3_sent_bytes_total", "Bytes of S3 response bodies.")
S3_RESERVED_REFUSALS = _counter(
    "anvil_s3_reserved_namespace_refusals_total",
    "Requests rejected because their key begins with the reserved prefix _anvil/.",
)

# Native API. `method` is `/package.Service/Name` of a method that exists, `code` the name of a gRPC status.
NATIVE_REQUESTS = _counter("anvil_native_requests_total", "Native gRPC calls answered.", ("method", "code"))
NATIVE_REQUEST_SECONDS = _histogram("anvil_native_request_seconds", "Duration of native gRPC calls.", ("method",))

# Listener. `protocol`: http1, http2. `reason`: connections, streams, malformed, too-large, flood, timeout.
LISTENER_CONNECTIONS = _gauge("anvil_listener_connections", "Open connections of the API port.", ("protocol",))
LISTENER_STREAMS = _gauge("anvil_listener_streams", "Open HTTP/2 streams, sampled every few seconds.")
LISTENER_REFUSALS = _counter(
    "anvil_listener_refusals_total", "Connections, requests and streams closed by the listener.", ("reason",)
)

# Shards and blobs.
BLOB_SEGMENTS_WRITING = _gauge("anvil_blob_segments_writing", "Segments being written to stores.")
BLOB_SEGMENTS_READING = _gauge("anvil_blob_segments_reading", "Segments being read, read-ahead included.")
BLOB_WRITES_DURABLE = _counter("anvil_blob_writes_durable_total", "Blobs that reached write quorum.")
BLOB_WRITES_REFUSED = _counter("anvil_blob_writes_refused_total", "Aborted writes of blobs.")
BLOB_WRITES_ORPHANED = _counter(
    "anvil_blob_writes_orphaned_total",
    "Blobs whose commit has an unknown outcome; if it failed, the orphan sweep removes them.",
)
BLOB_SEGMENTS_DEGRADED = _counter(
    "anvil_blob_segments_degraded_total",
    "Degraded reads: segments decoded from parity because a data shard was missing or corrupt.",
)
BLOB_READS_DAMAGED = _counter(
    "anvil_blob_reads_damaged_total", "Reads that failed because too few intact shards were available."
)
SHARD_WRITES_DURABLE = _counter(
    "anvil_shard_writes_durable_total", "Shards that were durable when their blob reached write quorum."
)
SHARD_WRITES_FAILED = _counter("anvil_shard_writes_failed_total", "Shards that a store failed to write.")
SHARD_OWED = _counter(
    "anvil_shard_owed_total", "Shards missing when their blob reached write quorum; they are repaired."
)
SHARD_FRAMES = _counter(
    "anvil_shard_frames_total",
    "Shard frames requested by reads: good, missing (no such file), corrupt (checksum mismatch), failed (the store "
    "is down), late (the read was hedged with other shards).",
    ("outcome",),
)
SHARD_FRAMES_GOOD = SHARD_FRAMES.labels("good")
SHARD_FRAMES_MISSING = SHARD_FRAMES.labels("missing")
SHARD_FRAMES_CORRUPT = SHARD_FRAMES.labels("corrupt")
SHARD_FRAMES_FAILED = SHARD_FRAMES.labels("failed")
SHARD_FRAMES_LATE = SHARD_FRAMES.labels("late")
SHARD_DELETES = _counter(
    "anvil_shard_deletes_total",
    "Deletions of shards of unreferenced blobs: done, failed.",
    ("outcome",),
)
SHARD_DELETES_DONE = SHARD_DELETES.labels("done")
SHARD_DELETES_FAILED = SHARD_DELETES.labels("failed")

# Requests to other nodes for shards on their stores. `request`: write, read, lengths or delete.
PEER_SECONDS = _histogram(
    "anvil_peer_request_seconds", "Duration of requests to other nodes; for writes, of each segment.", ("request",)
)
PEER_FAILURES = _counter("anvil_peer_failures_total", "Failed requests to other nodes.", ("request",))

# The event loop of a process.
LOOP_LAG_SECONDS = _gauge(
    "anvil_process_loop_lag_seconds",
    "Event loop lag of the busiest worker, sampled each second while it has requests.",
    mode="livemax",
)

# Metadata database. `statement` is the purpose of the statement, batch or transaction.
DATABASE_SECONDS = _histogram(
    "anvil_database_query_seconds",
    "Duration of statements, batches and transactions in the metadata database: lookup, put, delete, list, other. "
    "Excludes waiting for a connection.",
    ("statement",),
    buckets=(0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1.0, 5.0, 30.0),
)
DATABASE_LOOKUP = DATABASE_SECONDS.labels("lookup")
DATABASE_PUT = DATABASE_SECONDS.labels("put")
DATABASE_DELETE = DATABASE_SECONDS.labels("delete")
DATABASE_LIST = DATABASE_SECONDS.labels("list")
DATABASE_OTHER = DATABASE_SECONDS.labels("other")
DATABASE_CONNECTIONS = _gauge(
    "anvil_database_connections",
    "Connections to the metadata database by state, sampled each second: in_use, idle.",
    ("state",),
)
DATABASE_CONNECTIONS_IN_USE = DATABASE_CONNECTIONS.labels("in_use")
DATABASE_CONNECTIONS_IDLE = DATABASE_CONNECTIONS.labels("idle")
DATABASE_WAITING = _gauge(
    "anvil_database_waiting", "Statements waiting for a connection to the metadata database, sampled each second."
)
REPLICA_READS = _counter(
    "anvil_database_replica_reads_total",
    "Statements of listings, searches and statistics, with a replica of their database, by who answered: replica, "
    "primary (the replica is away or behind).",
    ("by",),
)
REPLICA_READS_BY_REPLICA = REPLICA_READS.labels("replica")
REPLICA_READS_BY_PRIMARY = REPLICA_READS.labels("primary")
SERVER_KEY_USES = _gauge(
    "anvil_server_key_uses",
    "Writes encrypted under the current server key in this region.",
    mode="livemax",
)
VAULT_UNWRAPS = _counter(
    "anvil_vault_unwraps_total", "Attempts to unwrap a named key in Vault by outcome: done, failed.", ("outcome",)
)
VAULT_UNWRAPS_DONE = VAULT_UNWRAPS.labels("done")
VAULT_UNWRAPS_FAILED = VAULT_UNWRAPS.labels("failed")
DATABASE_CONNECTIONS_LIMIT = _gauge(
    "anvil_database_connections_limit", "Maximum number of connections to the metadata database."
)

# Cluster membership, as counted by the gossip agent of the background process.
GOSSIP_CHANGES = _counter(
    "anvil_gossip_changes_total",
    "Membership changes of other nodes: joined, suspected (no answer), recovered, died, left.",
    ("change",),
)
GOSSIP_REFUSED = _counter(
    "anvil_gossip_refused_total",
    "Traffic rejected on the cluster port: connection (another CLUSTER_SECRET, or not a node), message (malformed).",
    ("what",),
)
GOSSIP_BYTES = _counter("anvil_gossip_bytes_total", "Bytes of gossip: sent, received.", ("direction",))
CLOCK_OFFSET_SECONDS = _gauge(
    "anvil_clock_offset_seconds",
    "How far a cluster node's clock is ahead of the database server's, measured each minute. Negative if it is behind.",
)
RESOURCE_LOW = _gauge(
    "anvil_resource_low",
    "1 if a worker is about to run out of open_files, processes or temporary_space, else 0.",
    ("resource",),
    mode="livemax",
)

# Stores, by their number.
STORE_CAPACITY_BYTES = _gauge(
    "anvil_store_capacity_bytes", "Size of the store's file system.", ("store",), mode="livemostrecent"
)
STORE_FREE_BYTES = _gauge(
    "anvil_store_free_bytes", "Free space for shards, without the store's reserve.", ("store",), mode="livemostrecent"
)
STORE_FREE_INODES = _gauge(
    "anvil_store_free_inodes",
    "Free inodes for new objects, without the reserves. Absent if the file system has no limit.",
    ("store",),
    mode="livemostrecent",
)
STORE_UP = _gauge("anvil_store_up", "1 if the store is healthy, else 0.", ("store",), mode="livemostrecent")
STORE_LATENCY_SECONDS = _gauge(
    "anvil_store_read_latency_seconds",
    "Typical duration of a read from the store's drive in the last 20 seconds. It is also measured without requests.",
    ("store",),
    mode="livemostrecent",
)
STORE_UTILIZATION = _gauge(
    "anvil_store_utilization_ratio",
    "Share of the last 20 seconds in which the store's block device was busy. Absent without one, as on ZFS or NFS.",
    ("store",),
    mode="livemostrecent",
)
STORE_SLOW = _gauge(
    "anvil_store_slow",
    "1 while reads avoid the store because its drive is much slower than the others, else 0.",
    ("store", "path"),
    mode="livemostrecent",
)
STORE_OPERATION_SECONDS = _histogram(
    "anvil_store_operation_seconds",
    "Duration of the jobs in a drive's threads: read, write. Stores that share a drive count as the first of them.",
    ("store", "operation"),
    buckets=(0.001, 0.005, 0.025, 0.1, 0.5, 2.5, 10.0),
)
STORE_ERRORS = _counter(
    "anvil_store_errors_total",
    "Failed operations on the store: io (an error other than a full drive or a missing file), timeout.",
    ("store", "kind"),
)
STORE_LOST = _gauge(
    "anvil_store_lost",
    "1 while the store's drive is lost, 0 once it is back. `reason`: missing, empty, foreign, damaged, read_only, "
    "io_error, hanging, detached. Every node reports the lost stores of its whole region.",
    ("store", "node", "path", "reason"),
    mode="livemostrecent",
)

# Repair. `reason`: missing, corrupt, owed, moved, unreachable (dataplane/contracts/storage.py, RepairReason).
REPAIR_REPORTS = _counter(
    "anvil_repair_reports_total", "Damaged shards reported for repair by reads, scrubs and sweeps.", ("reason",)
)
REPAIR_REPORTS_DROPPED = _counter(
    "anvil_repair_reports_dropped_total",
    "Reports dropped because the queue was full; a sweep finds those shards again.",
)
REPAIR_WAITING_SHARDS = _gauge(
    "anvil_repair_waiting_shards",
    "Shards waiting for repair: missing, corrupt, owed (not written in time), moved, unreachable.",
    ("reason",),
    mode="livemostrecent",
)
DEGRADED_OBJECTS = _gauge(
    "anvil_degraded_objects",
    "Degraded (under-replicated) objects and parts of the region, by remaining redundancy: some, none (unreadable "
    "after one more lost shard), unreadable (too few shards are reachable now).",
    ("redundancy",),
    mode="livemostrecent",
)
TOLERATED_FAILURES = _gauge(
    "anvil_tolerated_failures",
    "Machines or physical drives (kind) that may fail now without the loss of shards or of a database that Anvil runs.",
    ("kind",),
    mode="livemostrecent",
)
HEALING_PAUSED = _gauge(
    "anvil_healing_paused",
    "1 while repairs and rebalancing are paused in the node's region, else 0.",
    mode="livemostrecent",
)
REPAIR_LEAVING_SHARDS = _gauge(
    "anvil_repair_leaving_shards",
    "Shards that the last scan found on stores being removed or long unreachable: all, and stuck (no healthy store "
    "without a shard of their blob).",
    ("store", "state"),
    mode="livemostrecent",
)
REPAIR_SHARDS = _counter(
    "anvil_repair_shards_total",
    "Shards rebuilt and verified: repaired (in place), moved (on another store).",
    ("outcome",),
)
REPAIR_SHARDS_REPAIRED = REPAIR_SHARDS.labels("repaired")
REPAIR_SHARDS_MOVED = REPAIR_SHARDS.labels("moved")
REBALANCE_MOVED_SHARDS = _counter("anvil_rebalance_shards_total", "Shards moved to stores that were added.")
REBALANCE_WRITTEN_BYTES = _counter("anvil_rebalance_written_bytes_total", "Bytes of shards written by rebalancing.")
RECODED_BLOBS = _counter("anvil_recoded_blobs_total", "Objects and parts re-encoded with a better profile.")
RECODE_WRITTEN_BYTES = _counter("anvil_recode_written_bytes_total", "Bytes of shards written by re-encoding.")
REPAIR_READ_BYTES = _counter("anvil_repair_read_bytes_total", "Bytes of intact shards read to rebuild others.")
REPAIR_WRITTEN_BYTES = _counter("anvil_repair_written_bytes_total", "Bytes of shards rebuilt.")
REPAIR_FAILURES = _counter(
    "anvil_repair_failures_total",
    "Shards that an attempt could not repair: too_few_good (more are lost than the profile tolerates), no_place (no "
    "healthy store without a shard of the blob has free space), waiting (its store became unreachable recently), "
    "no_room (disk full), store_failed, unverified (verification of the written shard failed).",
    ("reason",),
)

# Background tasks. `kind` is a name registered with dataplane/tasks.
TASK_RUNS = _counter(
    "anvil_task_runs_total",
    "Task attempts by outcome: done, failed (retried), dead (failed permanently), lost (lease taken over), "
    "postponed (waiting, for example for a backup or a paused remote).",
    ("kind", "outcome"),
)
TASK_SECONDS = _histogram(
    "anvil_task_run_seconds",
    "Duration of task attempts.",
    ("kind",),
    buckets=(0.01, 0.05, 0.25, 1.0, 5.0, 30.0, 120.0),
)
TASK_QUEUE_LENGTH = _gauge(
    "anvil_task_queue_length",
    "Tasks in the queue: pending (due), waiting, running, dead.",
    ("kind", "state"),
    mode="livemostrecent",
)
TASK_OLDEST_SECONDS = _gauge(
    "anvil_task_oldest_seconds", "Age of the oldest due task.", ("kind",), mode="livemostrecent"
)
JOB_RUNS = _counter("anvil_job_runs_total", "Runs of periodic jobs by outcome: done, failed.", ("job", "outcome"))
JOB_LAST_DONE = _gauge(
    "anvil_job_last_done_timestamp_seconds",
    "When the periodic job last succeeded on this node; for a job of the region, on any node.",
    ("job",),
    mode="livemostrecent",
)
BACKUP_RUNS = _counter(
    "anvil_backup_runs_total", "Attempts of scheduled backups by outcome: done, failed.", ("outcome",)
)
BACKUP_RUNS_DONE = BACKUP_RUNS.labels("done")
BACKUP_RUNS_FAILED = BACKUP_RUNS.labels("failed")
BACKUP_SCHEDULES = _gauge(
    "anvil_backup_schedules",
    "Schedules of backups in the region: good, failed (at the last attempt), late (paused, or due for an hour while no "
    "node makes the backup).",
    ("state",),
    mode="livemostrecent",
)
BACKUP_LAST_SUCCESS = _gauge(
    "anvil_backup_last_success_timestamp_seconds",
    "Time of the last successful scheduled backup; of several schedules, of the one that has waited longest.",
    mode="livemostrecent",
)
REGION_LAST_SEEN = _gauge(
    "anvil_region_last_seen_timestamp_seconds",
    "When a node of another region last reported to the global database, which it does at least every two minutes.",
    ("region",),
    mode="livemostrecent",
)
STANDBY_DELAY = _gauge(
    "anvil_standby_delay_seconds",
    "How far the slowest standby of the region's buckets, or in the region, is behind. Only with standbys.",
    ("region",),
    mode="livemostrecent",
)
GLOBAL_COPY_CONFIRMED = _gauge(
    "anvil_global_copy_timestamp_seconds",
    "When the region's copy of the global database was last current, or 0 while it has none to serve from. Only with "
    "several regions.",
    ("region",),
    mode="livemostrecent",
)
METADATA_SNAPSHOT_AGE = _gauge(
    "anvil_metadata_snapshot_age_seconds",
    "Age of the oldest change that no metadata snapshot holds; 0 while the newest snapshot is up to date.",
    mode="livemostrecent",
)
PACKED_OBJECTS = _counter("anvil_packed_objects_total", "Versions that packing or compaction has moved into a pack.")
TIER_UP = _gauge(
    "anvil_tier_up", "Whether a remote tier passed this node's last check.", ("tier",), mode="livemostrecent"
)
TIER_MISSING = _gauge(
    "anvil_tier_missing_blobs",
    "Blobs that the last scrub did not find on their tier.",
    ("tier",),
    mode="livemostrecent",
)
TIER_BYTES = _counter("anvil_tier_bytes_total", "Bytes sent to or received from a tier.", ("tier", "direction"))
PACK_BACKLOG = _gauge(
    "anvil_pack_backlog_ratio",
    "Bodies that wait in the database to be packed, as a share of the limit; from 1 on, clients get SlowDown.",
    mode="livemostrecent",
)
PACK_RETIRED_BYTES = _gauge(
    "anvil_pack_retired_bytes",
    "Size of the packed objects whose previous copy is kept, normally because a metadata snapshot refers to it.",
    mode="livemostrecent",
)
LEASES_LOST = _counter("anvil_leases_lost_total", "Leases lost while work was in progress; the work stopped.")
UPLOADS_ABANDONED = _counter("anvil_uploads_abandoned_total", "Abandoned multipart uploads that were aborted.")
LIFECYCLE = _counter(
    "anvil_lifecycle_total",
    "Actions of lifecycle rules: expired object (current version), version (noncurrent), marker (delete marker) and "
    "upload; moved to another storage class; skipped because locked (object lock), changed (since the scan) or "
    "unreplicated (replication is pending or has failed).",
    ("outcome",),
)

ACCESS_LOG_LINES = _counter(
    "anvil_access_log_lines_total",
    "Log records of requests to buckets with server access logging: written, lost (the database did not answer, or "
    "the queue was full).",
    ("outcome",),
)
ACCESS_LOG_OBJECTS = _counter(
    "anvil_access_log_objects_total",
    "Objects of server access logs: delivered; dropped because the target bucket is gone (gone) or its policy denies "
    "log delivery (refused).",
    ("outcome",),
)

NOTIFICATIONS = _counter(
    "anvil_notifications_total",
    "Events sent to webhooks: delivered, failed (each attempt).",
    ("outcome",),
)

REPLICATED = _counter(
    "anvil_replication_versions_total",
    "Versions and delete markers copied to where replication rules say: replicated, failed (each attempt).",
    ("outcome",),
)

INDEX_DOCUMENTS = _counter(
    "anvil_index_documents_total",
    "Documents read for text indexes: indexed, failed (no text could be read; `anvil index show` says why).",
    ("outcome",),
)

INDEX_LAG_SECONDS = _gauge(
    "anvil_index_lag_seconds",
    "By how much text indexes were behind when the last changes were taken over.",
    mode="livemostrecent",
)

PERSONALDB_LAG_SECONDS = _gauge(
    "anvil_personaldb_lag_seconds",
    "By how much files derived from PersonalDB groups were behind when they were last written.",
    mode="livemostrecent",
)

DATABASE_UNFROZEN_AGE = _gauge(
    "anvil_database_unfrozen_age",
    "Age of PostgreSQL's oldest unfrozen `transaction` or `multixact` ID. Writes stop at about 2.1 billion.",
    ("kind",),
    mode="livemax",
)

DATABASE_CHECKSUM_FAILURES = _gauge(
    "anvil_database_checksum_failures",
    "Reads of damaged pages on the primary, in the databases that had one within the last day.",
    mode="livemax",
)

JOURNAL_HELD_SECONDS = _gauge(
    "anvil_journal_held_seconds",
    "Age of the oldest open write transaction in the regional database, looked at every 15 s: notifications, usage and "
    "watches wait for its end. The log names its session when it is older than 10 s.",
    mode="livemax",
)

JOURNAL_DROPS_DEFERRED = _counter(
    "anvil_journal_drops_deferred_total",
    "Times that the journal was kept beyond its limits, because a job had not read its oldest changes.",
)

RELATION_CHANGES_HELD_SECONDS = _gauge(
    "anvil_relation_changes_held_seconds",
    "Age of the oldest open write transaction in the global database, looked at every 15 s: watches of relationships "
    "wait for its end.",
    mode="livemax",
)

WATCHES = _gauge("anvil_watches_open", "Clients that watch a bucket now.")

# Scrub and sweep findings, by store number. `state` of a shard: good, missing, corrupt, unreachable. `kind` of an
# orphan file: young (within the grace period), held (awaits an operator's approval), foreign (predates the store's
# registration), misplaced (assigned to another store, whose copy is not intact), stuck (removal failed), strange (not a
# valid shard file). `sweep`: losses, or orphans/<store>.
SCRUB_READ_BYTES = _counter("anvil_scrub_read_bytes_total", "Bytes of shards that scrubs read.", ("store",))
SCRUB_SHARDS = _counter("anvil_scrub_shards_total", "Shards checked by scrubs.", ("store", "state"))
SCRUB_DAMAGED_SHARDS = _gauge(
    "anvil_scrub_damaged_shards",
    "Corrupt shards found by the current scrub, or else the last one.",
    ("store",),
    mode="livemostrecent",
)
SCRUB_PROGRESS = _gauge(
    "anvil_scrub_progress_ratio",
    "Progress of the scrub of the store; 1 between scrubs, 0 before the first one.",
    ("store",),
    mode="livemostrecent",
)
SCRUB_LAST_END = _gauge(
    "anvil_scrub_last_end_timestamp_seconds", "When the last scrub ended.", ("store",), mode="livemostrecent"
)
SHARDS = _gauge(
    "anvil_shards",
    "Shards of all objects in the region, as the last sweep found them: good, missing, corrupt (wrong length), "
    "unreachable.",
    ("state",),
    mode="livemostrecent",
)
SWEEP_LOST_SHARDS = _gauge(
    "anvil_sweep_lost_shards",
    "Shards that should exist and that the last sweep did not find intact: missing, corrupt (wrong length), "
    "unreachable.",
    ("store", "state"),
    mode="livemostrecent",
)
SWEEP_LAST_END = _gauge(
    "anvil_sweep_last_end_timestamp_seconds", "When the last sweep ended.", ("sweep",), mode="livemostrecent"
)
SWEEP_UNDELETED_BLOBS = _counter(
    "anvil_sweep_undeleted_blobs_total", "Unreferenced blobs without a delete task, for which one was queued."
)
ORPHAN_FILES = _gauge(
    "anvil_orphan_files",
    "Orphan files that the last sweep left on the store.",
    ("store", "kind"),
    mode="livemostrecent",
)
ORPHAN_REMOVED_FILES = _counter("anvil_orphan_removed_files_total", "Orphan files removed by sweeps.", ("store",))
ORPHAN_REMOVED_BYTES = _counter("anvil_orphan_removed_bytes_total", "Bytes freed by removing orphan files.", ("store",))
