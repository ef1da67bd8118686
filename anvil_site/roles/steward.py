"""The steward, the process that runs a node's background jobs alongside the workers.

On a small node, the only worker runs them instead. `open_steward` assembles the components. The jobs are listed in
`dataplane/jobs/steward_jobs.py`. The control plane's outbox job is added here because the engine does not depend on the
control plane.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import logging
import os
import signal
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from datetime import timedelta
from functools import partial

from django.db import Error, close_old_connections

from anvil_durability.backup.scheduler import ScheduledBackups
from anvil_durability.databases.change_token import DatabaseChangeToken
from anvil_durability.databases.db_router import REGIONAL_ALIAS
from anvil_durability.databases.in_thread import in_thread
from anvil_durability.databases.topology_changes import TopologyWatcher
from anvil_durability.databases.wal_activity import WalActivity
from anvil_durability.node_state.primary_store import find_layout
from anvil_durability.snapshots.job import snapshot_jobs
from anvil_site import __version__
from anvil_site.configuration.ignored_options import ignored_option_warnings
from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.option_sources import load_options
from anvil_site.configuration.options import Options
from anvil_site.node.cluster.copy_upkeep import CopyUpkeep, pausing_in_cuts
from anvil_site.node.cluster.membership import Membership
from anvil_site.node.cluster.region_watch import RegionWatch
from anvil_site.node.database_access import install_deployment, join_link
from anvil_site.node.delegation import open_delegation
from anvil_site.node.drives.journal_limit import journal_limit_bytes
from anvil_site.node.drives.repair_pause import RepairProgressReporter
from anvil_site.node.drives.store_states import StoreHeartbeat
from anvil_site.node.engine import Engine, open_engine
from anvil_site.node.features.access.accounts import provider_check_jobs
from anvil_site.node.features.access.relations import relation_writers_job
from anvil_site.node.features.access.rest_tokens import rest_tokens_job
from anvil_site.node.features.access.server_keys import server_key_jobs
from anvil_site.node.features.access.tenant_purges import tenant_jobs
from anvil_site.node.features.buckets.access_logs import access_log_job
from anvil_site.node.features.buckets.lifecycle import lifecycle_job, lifecycle_task
from anvil_site.node.features.buckets.notifications import open_notification_jobs
from anvil_site.node.features.buckets.public_objects import public_objects_job
from anvil_site.node.features.buckets.replication import replication_jobs
from anvil_site.node.features.buckets.standbys import StandbyJob
from anvil_site.node.features.monitoring.log_delivery import NodeLogShipper
from anvil_site.node.features.monitoring.statistics import StatisticsJob
from anvil_site.node.features.monitoring.usage import UsageJob
from anvil_site.node.features.monitoring.usage_report import UsageReport
from anvil_site.node.features.queries.content_encryption import content_encryption_job
from anvil_site.node.features.queries.embeddings import open_embedding_jobs
from anvil_site.node.features.queries.personaldb import projections_job
from anvil_site.node.features.queries.search_backend import open_search_backend
from anvil_site.node.features.queries.text_indexing import document_indexer
from anvil_site.node.features.storage.backups import backup_source, backup_task
from anvil_site.node.features.storage.corrections import correction_jobs
from anvil_site.node.features.storage.deletions import deletions
from anvil_site.node.features.storage.packing import packing_jobs
from anvil_site.node.features.storage.repairs import open_repairs
from anvil_site.node.features.storage.store_passes import open_store_passes
from anvil_site.node.features.storage.tiering import tiering_jobs, tiering_tasks
from anvil_site.node.processes.idle_memory import HeapTrimmer
from anvil_site.node.processes.process_setup import lower_priority, notify_ready, tune_gc
from anvil_site.node.processes.running_node import RunningNode
from anvil_site.observability import logs
from anvil_site.roles.pod_succession import succession_job
from control.deployment import get_deployment
from control.directory.subscriptions import tenant_ids_of
from control.models import OutboxEntry
from control.services.buckets import outbox
from control.services.repair.repair import retry_now
from control.services.topology import database_health
from dataplane.jobs.scans.passes import PassRunner
from dataplane.jobs.steward_jobs import node_periodic_jobs, region_periodic_jobs, steward_tasks
from dataplane.jobs.verify.recheck import LostVersionRecheck
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.journal.journal import Journal
from dataplane.metadata.journal.usage_rows import NAME as USAGE
from dataplane.metadata.journal.usage_rows import UsageRows
from dataplane.metadata.statistics.log_rows import LogRows
from dataplane.metadata.statistics.statistics_rows import StatisticsRows
from dataplane.metadata.tasks.lease_rows import LeaseLockMode, LeaseRows
from dataplane.metadata.tasks.task_rows import TaskRows
from dataplane.metadata.uploads.upload_cleanup import UploadCleanup
from dataplane.notifications.rows import MINIO_NAME
from dataplane.notifications.rows import NAME as NOTIFICATIONS
from dataplane.objects.delegation import DelegateFactory
from dataplane.replication.job import NAME as REPLICATION
from dataplane.search.postgres import changed_keys
from dataplane.tables.purge import TablePurger
from dataplane.tasks.changes import CommitWatcher
from dataplane.tasks.leased import LeaseManager
from dataplane.tasks.periodic import run_periodically
from dataplane.tasks.registry import IDLE_INTERVAL_SECONDS, PeriodicJob, TaskDefinition, TaskRegistry
from dataplane.tasks.worker import run_tasks

logger = logging.getLogger("anvil_site.roles.steward")

POOL_SIZE = 4
"""The number of connections to the regional database. It is small so that background work cannot starve requests."""
OUTBOX_INTERVAL_SECONDS = 5.0
TOPOLOGY_INTERVAL_SECONDS = 2.0


async def serve(options: Options, node: RunningNode, arguments: argparse.Namespace) -> None:
    install_deployment(options)
    await join_link(options, node)
    reload_callbacks: list[Callable[[Options], None]] = []
    stop = _install_signal_handlers(reload_callbacks)
    async with open_steward(options, node, stop, reload_callbacks, gossip_fd=arguments.cluster_fd) as run_jobs:
        tune_gc()
        notify_ready(arguments.ready_fd)
        await asyncio.gather(run_jobs(), run_periodically(HeapTrimmer().periodic_job(), stop))


@asynccontextmanager
async def open_steward(
    options: Options,
    node: RunningNode,
    stop: asyncio.Event,
    reload_callbacks: list[Callable[[Options], None]],
    *,
    gossip_fd: int | None = None,
) -> AsyncIterator[Callable[[], Awaitable[None]]]:
    """Yield the function that runs all jobs until `stop` is set. Pass reloaded options to the added callbacks."""
    for warning in ignored_option_warnings(os.environ, options, embedded=node.embedded_database):
        logger.warning(warning)
    membership = Membership()
    async with AsyncExitStack() as stack:
        engine = await stack.enter_async_context(open_engine(options, node, pool_size=POOL_SIZE))
        membership.subscribe(engine.set_peers)
        membership_jobs = await stack.enter_async_context(
            _membership(options, node, engine, membership, gossip_fd=gossip_fd, stop=stop)
        )
        rows = await stack.enter_async_context(_leases(options))
        pool, holder = engine.metadata.pool, f"{node.node_id}/{os.getpid()}"
        keeper = LeaseManager(rows, holder)
        passes = await stack.enter_async_context(open_store_passes(options, node, engine, rows, keeper))
        reload_callbacks.append(lambda fresh: passes.set_scrub_rate(fresh.scrub_bytes_per_second))
        repairs = await stack.enter_async_context(open_repairs(options, node, engine, leases=rows, keeper=keeper))
        reload_callbacks.append(repairs.apply_store_states)
        delegation = await stack.enter_async_context(open_delegation(options, engine, node.node_id))
        event_jobs, other_tasks = _event_jobs(options, engine, delegation.delegates, keeper, stack)
        uploads, journal = UploadCleanup(pool), _journal(options, engine)
        deleter, deletion_jobs = deletions(options, engine)
        other_tasks += [*tiering_tasks(options, engine, repairs.throttle), lifecycle_task(options, pool)]
        other_tasks += [repairs.moves, backup_task(options, engine)]
        tasks = steward_tasks(deleter, uploads, repairs.blobs, *other_tasks)
        periodic = [
            *membership_jobs,
            *([succession_job(node.node_id, membership)] if options.stateful_set else []),
            *node_periodic_jobs(engine.own_stores),
            *region_periodic_jobs(
                pool,
                uploads,
                keeper,
                journal=journal,
                abandoned_upload_seconds=options.abandoned_upload_seconds,
                completed_upload_seconds=options.completed_upload_seconds,
            ),
            *deletion_jobs,
            *correction_jobs(options, node.node_id, pool, PassRunner(rows, keeper)),
            *passes.periodic(),
            *repairs.periodic,
            LostVersionRecheck(pool, engine.shard_reader, partial(in_thread, retry_now)).periodic_job(keeper),
            *packing_jobs(options, engine, keeper),
            *tiering_jobs(options, engine, PassRunner(rows, keeper)),
            lifecycle_job(options, pool, rows, keeper).periodic_job(),
            access_log_job(options, delegation.log_delivery, keeper),
            *event_jobs,
            *pausing_in_cuts(server_key_jobs(options, journal, rows, keeper)),
            *pausing_in_cuts(snapshot_jobs(options, engine.transport, rows, keeper, version=__version__)),
            *_admin_jobs(options, node, engine, keeper, stack),
        ]
        queue = TaskRows(pool, holder, partial(in_thread, tenant_ids_of))
        yield partial(_run_jobs, queue, tasks, periodic, _change_token(options, node, pool).look, stop)


def _change_token(options: Options, node: RunningNode, pool: MetadataPool) -> DatabaseChangeToken:
    is_local = node.embedded_database and not node.is_member
    log = WalActivity(find_layout(options.storage_paths).postgres) if is_local else None
    return DatabaseChangeToken(pool, log)


def _event_jobs(
    options: Options, engine: Engine, delegates: DelegateFactory, keeper: LeaseManager, stack: AsyncExitStack
) -> tuple[list[PeriodicJob], list[TaskDefinition]]:
    """Return the jobs and task kinds that react to object changes, such as notifications, replication and indexing."""
    pool = engine.metadata.pool
    notifications, deliveries = open_notification_jobs(options, pool, keeper, stack)
    replicating, replicate = replication_jobs(options, engine, delegates, keeper, stack)
    embedding_jobs, embedding_tasks = stack.enter_context(open_embedding_jobs(options, engine))
    projecting = projections_job(engine, delegates, keeper, stack)
    words = stack.enter_context(open_search_backend(options, pool))
    indexing = document_indexer(engine, words, embeds=bool(embedding_tasks))
    jobs = [*notifications, replicating, projecting, indexing.periodic_job(keeper), *embedding_jobs]
    jobs += [content_encryption_job(options, engine, keeper), StandbyJob(options, engine).periodic_job(keeper)]
    return jobs, [*deliveries, *replicate, *embedding_tasks, TablePurger(pool, engine.objects, delegates).task_kind()]


def _admin_jobs(
    options: Options, node: RunningNode, engine: Engine, keeper: LeaseManager, stack: AsyncExitStack
) -> list[PeriodicJob]:
    """Return the administrative jobs: the outbox, backups, reports, statistics, logs, tokens and provider checks."""
    layout, pool = find_layout(options.storage_paths), engine.metadata.pool
    global_jobs = [
        PeriodicJob("outbox", process_outbox, OUTBOX_INTERVAL_SECONDS, IDLE_INTERVAL_SECONDS),
        ScheduledBackups(backup_source(options), node.node_id).periodic_job(),
        *tenant_jobs(options, keeper),
        rest_tokens_job(is_embedded=engine.database_store is not None),
        public_objects_job(options.region),
        stack.enter_context(relation_writers_job()),
        *stack.enter_context(provider_check_jobs(options)),
    ]
    return [
        *pausing_in_cuts(global_jobs),
        *CopyUpkeep(options.region).periodic_jobs(),
        PeriodicJob(
            "database-health", partial(in_thread, database_health.update_metrics), database_health.INTERVAL_SECONDS
        ),
        RepairProgressReporter(options.region).periodic_job(),
        *RegionWatch(node).periodic_jobs(),
        UsageReport(UsageRows(pool), options.region, layout.metrics).periodic_job(),
        StatisticsJob(StatisticsRows(pool), options.region).periodic_job(keeper),
        *UsageJob(pool).periodic_jobs(keeper),
        NodeLogShipper(LogRows(pool), node.node_id, layout.logs).periodic_job(),
    ]


async def _run_jobs(
    queue: TaskRows,
    tasks: TaskRegistry,
    periodic: Sequence[PeriodicJob],
    read_token: Callable[[], Awaitable[str]],
    stop: asyncio.Event,
) -> None:
    """Run queued tasks and periodic jobs until `stop` is set.

    `read_token` returns the current database snapshot. Jobs that only read the databases idle while it is unchanged.
    """
    changes, topology = CommitWatcher(), TopologyWatcher()
    narrow = [job for job in periodic if job.reads_only_topology]
    others = [job for job in periodic if not job.reads_only_topology]
    others.append(topology.periodic_job(TOPOLOGY_INTERVAL_SECONDS))
    async with asyncio.TaskGroup() as group:
        group.create_task(changes.watch(read_token, stop))
        group.create_task(run_tasks(queue, tasks, others, stop, changes))
        for job in narrow:
            group.create_task(run_periodically(job, stop, topology))


@asynccontextmanager
async def _membership(
    options: Options,
    node: RunningNode,
    engine: Engine,
    membership: Membership,
    *,
    gossip_fd: int | None,
    stop: asyncio.Event,
) -> AsyncIterator[Sequence[PeriodicJob]]:
    """Keep `membership` up to date and yield the related jobs. Without a gossip socket the node runs standalone."""
    if gossip_fd is None:
        yield ()
        return
    from anvil_site.node.cluster.gossip_agent import open_cluster  # noqa: PLC0415 - as its docstring says

    membership.subscribe(lambda _: lower_priority())  # Until the first view, the workers wait for this process.
    # Report free space first, because peers check it as soon as this node joins.
    with contextlib.suppress(Error):
        await StoreHeartbeat(options.region, engine.own_stores, grace_seconds=options.repair_grace_seconds).run()
    async with open_cluster(
        options, node, engine.own_stores, membership, secrets=engine.secrets, gossip_fd=gossip_fd, stop=stop
    ) as jobs:
        yield jobs


def _journal(options: Options, engine: Engine) -> Journal:
    retention = timedelta(seconds=options.journal_retention_seconds)
    return Journal(
        engine.metadata.pool,
        retention=retention,
        max_bytes=journal_limit_bytes(options, os.environ, engine.database_store),
        readers=[USAGE, NOTIFICATIONS, MINIO_NAME, REPLICATION],
        rebuilding_readers=[changed_keys.NAME],
    )


@asynccontextmanager
async def _leases(options: Options) -> AsyncIterator[LeaseRows]:
    rows = LeaseRows(REGIONAL_ALIAS, LeaseLockMode(options.lease_lock_mode))
    try:
        yield rows
    finally:
        await rows.close()


async def process_outbox() -> None:
    """Complete the changes of requests that crashed after updating only one of the two databases."""
    drained = await asyncio.to_thread(_drain_outbox)
    if drained.done or drained.failed:
        logger.info("Outbox processed", extra={"done": drained.done, "failed": drained.failed})


def _drain_outbox() -> outbox.OutboxDrainResult:
    close_old_connections()
    try:
        if not OutboxEntry.objects.exists():  # A claim needs a transaction and a long statement.
            return outbox.OutboxDrainResult(0, 0)
        return outbox.drain(regional=get_deployment().regional)
    finally:
        close_old_connections()


def _install_signal_handlers(reload_callbacks: list[Callable[[Options], None]]) -> asyncio.Event:
    """Install the signal handlers and return an event that SIGTERM sets.

    SIGHUP reloads the options and passes them to each callback in `reload_callbacks`.
    """
    stop = asyncio.Event()

    def reload() -> None:
        try:
            fresh = load_options(os.environ)
        except InvalidOptions:
            return  # The supervisor logs the error.
        logs.set_level(fresh.log_level, access_log=fresh.access_log)
        for callback in reload_callbacks:
            callback(fresh)

    loop = asyncio.get_running_loop()
    loop.add_signal_handler(signal.SIGTERM, stop.set)
    loop.add_signal_handler(signal.SIGHUP, reload)
    return stop
