"""The worker process, which serves S3, gRPC, health checks and the console on inherited sockets.

`serve` assembles its components in dependency order. No durable state exists only in a worker.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import logging
import os
import signal
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import AsyncExitStack, aclosing, asynccontextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from starlette.types import ASGIApp

from anvil_durability.databases.configured_urls import urls_by_alias
from anvil_durability.databases.database_urls import django_database, to_writable
from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS
from anvil_durability.databases.migration_state import expected_migrations
from anvil_durability.databases.postgres import GLOBAL_DATABASE, REGIONAL_DATABASE
from anvil_durability.node_state.primary_store import inherited_primary
from anvil_durability.server_keys.usage_limit import KeyUseReporter
from anvil_http.grpc.region_channels import RegionChannels
from anvil_http.grpc.server import GrpcServer, start_grpc
from anvil_http.limits import ListenerLimits, limits_for, transfers_for
from anvil_http.multiplexer import mux_protocol
from anvil_http.tls.handshakes import TlsSettings
from anvil_site.asgi import ConsoleApplication, api_application
from anvil_site.configuration.minio_variables import ANY_REGION_VARIABLE, SERVER_MODE_VARIABLE
from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.option_sources import load_options
from anvil_site.configuration.options import Options
from anvil_site.configuration.provisioning_options import IMPORTING_VARIABLE
from anvil_site.configuration.resources import usable_resources
from anvil_site.minio_monitoring.scrape_access import visible_names
from anvil_site.node.cluster.copy_upkeep import pausing_in_cuts
from anvil_site.node.cluster.membership import Membership, initial_wait_reason
from anvil_site.node.cluster.membership_feed import feed_path, follow_feed
from anvil_site.node.cluster.peers import peer_application, peer_protocol
from anvil_site.node.cluster.region_endpoints import RegionEndpoints
from anvil_site.node.command_server import CommandServer
from anvil_site.node.connection_budget import limit_orm_pools, worker_pools
from anvil_site.node.database_access import install_deployment, join_link
from anvil_site.node.delegation import open_access_logs
from anvil_site.node.engine import Engine, member_standby_url, open_engine
from anvil_site.node.features.access.accounts import build_accounts
from anvil_site.node.features.access.console_store import store_access
from anvil_site.node.features.access.forwarding import Forwarding, open_forwarding
from anvil_site.node.features.access.native_forwarding import NativeForwarding
from anvil_site.node.features.buckets.notifications import WebhookRegistry
from anvil_site.node.features.buckets.replication import replica_sender, with_replica_receiver
from anvil_site.node.features.buckets.standbys import StandbyEndpoint
from anvil_site.node.features.buckets.watches import open_watches
from anvil_site.node.features.monitoring.statistics import TrafficWriter
from anvil_site.node.features.queries.embeddings import create_embedder
from anvil_site.node.features.queries.search_backend import open_search_backend
from anvil_site.node.features.queries.tables import open_table_catalog
from anvil_site.node.global_reader import open_global_reader
from anvil_site.node.processes.http_servers import HttpServers
from anvil_site.node.processes.idle_memory import HeapTrimmer
from anvil_site.node.processes.load_table import LoadTable
from anvil_site.node.processes.process_setup import notify_ready, open_files_limit, tune_gc
from anvil_site.node.processes.resource_monitor import ResourceMonitor
from anvil_site.node.processes.running_node import RunningNode
from anvil_site.observability import logs
from anvil_site.region_calls.client import PATH as CALLS_PATH
from anvil_site.region_calls.endpoint import RegionCallEndpoint
from anvil_site.roles.pod_succession import SuccessionCheck
from anvil_site.roles.worker_monitoring import open_monitoring
from anvil_site.tls.reloading import CertificateReloader, SharedCertificate
from anvil_site.web.acknowledgements import guard_acknowledgements
from anvil_site.web.authzen import AuthZenApplication
from anvil_site.web.console_address import ConsoleAddress
from anvil_site.web.health import (
    HealthCheck,
    Readiness,
    database_check,
    import_check,
    members_check,
    storage_check,
    with_copy,
    with_standby,
)
from anvil_site.web.tls_required import TlsOnlyCalls, console_refusal, require_tls
from control.deployment import get_deployment, install
from control.directory.invalidation import PING_SECONDS, InvalidationListener
from control.directory.lookups import DjangoDirectory
from control.iam.dispatcher import DjangoAccounts
from control.relations.adapter import DjangoPermissions, DjangoRelations
from control.services.auth_event_writer import AuthEventWriter
from control.store_access import StoreAccess
from dataplane.contracts.minio_admin import MinioMonitoring
from dataplane.crypto.keys import KeyRing
from dataplane.jobs.redundancy.client_load import ClientLoadReporter
from dataplane.metadata.redundancy.client_load_rows import ClientLoadRows
from dataplane.metadata.statistics.statistics_rows import StatisticsRows
from dataplane.metadata.tasks.user_lease_rows import UserLeases
from dataplane.native.authentication import CallAuthenticator
from dataplane.native.interceptors import native_interceptors
from dataplane.native.interceptors.request_id import request_id as native_request_id
from dataplane.native.services import import_optional_services, native_services
from dataplane.objects.long_reads import CHECKS_PER_GRACE_PERIOD
from dataplane.objects.store import writable
from dataplane.personaldb.groups import PersonalDbStore
from dataplane.personaldb.groups import installed as personaldb_is_installed
from dataplane.runtime.clock import SYSTEM_CLOCK
from dataplane.runtime.parsed_documents import PARSED_DOCUMENTS
from dataplane.search.semantic import SemanticSearchService
from dataplane.search.service import SearchService
from dataplane.search.vectors.store import VectorStore
from dataplane.standby.channel import PATH as STANDBY_PATH
from dataplane.tasks.periodic import run_periodically
from dataplane.tasks.registry import PeriodicJob
from dataplane.telemetry.metric_values import flush_periodically
from dataplane.watch.watches import WatchManager
from s3gateway.app import S3Gateway
from s3gateway.operations.handlers import load_handlers
from s3gateway.routing.table import OPERATIONS
from s3gateway.select.queries import QueryRunner
from s3gateway.select.queries import installed as select_is_installed
from s3gateway.services import GatewayServices
from s3gateway.settings import GatewaySettings

logger = logging.getLogger("anvil_site.roles.worker")

ReloadCallbacks = list[Callable[[Options], None]]
BackgroundWork = Callable[[asyncio.Event, ReloadCallbacks], Coroutine[Any, Any, None]]
"""Work that starts once the worker serves, and runs until the event is set. It may add callbacks for new options."""


def preload() -> None:
    """Import the modules that `serve` would otherwise import after the fork, so that the workers share them."""
    load_handlers(OPERATIONS)
    import_optional_services()


async def serve(
    options: Options, node: RunningNode, arguments: argparse.Namespace, beside: BackgroundWork | None = None
) -> None:
    await _open_databases(options, node)
    async with AsyncExitStack() as stack:
        await stack.enter_async_context(_background_task(flush_periodically(), "write-metrics"))
        stack.enter_context(AuthEventWriter().running())
        directory, listener = await stack.enter_async_context(_open_directory(options, node))
        engine = await stack.enter_async_context(
            open_engine(options, node, pool_size=worker_pools(options).objects, share_of=directory.tenant_share)
        )
        await stack.enter_async_context(_background_task(engine.stores.run(listener.changes), "watch-stores"))
        await stack.enter_async_context(_background_task(_run_worker_jobs(engine, options), "worker-jobs"))
        watches = open_watches(options, engine.metadata.pool)
        regions = await stack.enter_async_context(_open_regions(options, listener))
        membership = Membership(waiting=initial_wait_reason(options))
        certificate = await stack.enter_async_context(_open_certificate(options, arguments))
        readiness = _readiness(options, node, membership, listener)
        settings = _gateway_settings(options, node, regions)
        forwarding = await stack.enter_async_context(open_forwarding(options, settings, engine, directory, certificate))
        names = partial(visible_names, options, directory, settings)
        opening = open_monitoring(options, node, engine, membership, readiness, names=names, certificate=certificate)
        health, metrics, minio, node_calls = await stack.enter_async_context(opening)
        s3 = _open_gateway(options, node, engine, directory, watches=watches, forwarding=forwarding, monitoring=minio)
        gateway = await stack.enter_async_context(s3)
        _install_services(store_access(gateway, node, options), metrics.render, forwarding)
        membership.subscribe(engine.set_peers)
        if options.cluster_secret is not None:
            following = follow_feed(feed_path(node.socket_dir), membership.show, listener.receive_message)
            await stack.enter_async_context(_background_task(following, "follow-members"))
        relations = stack.enter_context(contextlib.closing(DjangoRelations(writable(engine.objects).require_space)))
        assert options.jwt_secret is not None  # The secret is either configured or generated.
        callers = CallAuthenticator(directory, options.jwt_secret, SYSTEM_CLOCK, gateway.authorizer.condition_values)
        api = _api(options, node, health, gateway, AuthZenApplication(relations, callers), own=(engine, settings))
        limits = _limits(options)
        grpc = await stack.enter_async_context(
            _open_grpc(
                options,
                directory,
                limits,
                Path(node.socket_dir) / f"{arguments.name}.grpc",
                relations=relations,
                gateway=gateway,
                forwarding=forwarding,
                engine=engine,
                watches=watches,
            )
        )
        grpc.bridge.may_acknowledge = _acknowledgement_check(node)
        calls = TlsOnlyCalls(grpc.bridge) if _requires_tls(options, node) else grpc.bridge
        tls = None if certificate is None else TlsSettings(certificate.context, limits)
        refusal = _api(options, node, health, gateway.refuse, gateway.refuse, own=None)
        servers = _client_servers(options, arguments, api, mux_protocol(limits, calls, refusal), tls, node=node)
        if (cluster_fd := arguments.cluster_fd) is not None:
            peers = peer_application(engine.secrets, node, engine.own_stores, options.transfer_memory_bytes)
            peers.is_removed = lambda node_id: node_id in membership.removed
            peers.serve_calls(node_calls.serve)
            servers.add(peers, cluster_fd, protocol=peer_protocol(limits, cluster_fd, peers))
        await stack.enter_async_context(_command_server(options, node, arguments.slot))
        await _run(servers, readiness, grpc, watches, arguments.ready_fd, certificate=certificate, beside=beside)


async def _open_databases(options: Options, node: RunningNode) -> None:
    install_deployment(options)
    limit_orm_pools(options)
    await join_link(options, node)


def _command_server(options: Options, node: RunningNode, slot: int) -> contextlib.AbstractAsyncContextManager[None]:
    """Only the first worker executes commands, so that their code is in memory once."""
    return CommandServer(options, node).listening() if slot == 0 else contextlib.nullcontext()


def _install_services(store: StoreAccess, metrics: Callable[[], bytes], forwarding: Forwarding) -> None:
    """Give the console and the REST API what only a worker has."""
    install(replace(get_deployment(), store=store, metrics=metrics, other_regions=forwarding.calls))


def _requires_tls(options: Options, node: RunningNode) -> bool:
    """Return whether to refuse plain HTTP. TLS_DIRECTORY is no evidence: ENV_FILE may have changed since the start."""
    return node.scheme == "https" and options.tls_required


def _acknowledgement_check(node: RunningNode) -> Callable[[], bool] | None:
    """Return a check that the embedded database is still at its path, or None if the node has no such database."""
    primary = inherited_primary()
    return primary.is_in_place if primary is not None and node.embedded_database else None


def _client_servers(
    options: Options,
    arguments: argparse.Namespace,
    api: ASGIApp,
    protocol: type[asyncio.Protocol],
    tls: TlsSettings | None,
    *,
    node: RunningNode,
) -> HttpServers:
    """Return the servers of the API port and the console port."""
    servers = HttpServers(drain_seconds=options.drain_seconds, notice_seconds=options.drain_notice_seconds)
    load = LoadTable(arguments.load_fd, slot=arguments.slot, slots=options.workers)
    console: ASGIApp = ConsoleApplication()
    if (check := _acknowledgement_check(node)) is not None:
        api, console = guard_acknowledgements(api, check), guard_acknowledgements(console, check)
    servers.add(api, arguments.api_fd, protocol=protocol, load=load, tls=tls)
    if tls is not None and options.tls_required:
        console = require_tls(console, console_refusal)
    servers.add(console, arguments.admin_fd, protocol=None, proxies=options.trusted_proxies, tls=tls)
    return servers


@asynccontextmanager
async def _open_certificate(
    options: Options, arguments: argparse.Namespace
) -> AsyncIterator[CertificateReloader | None]:
    """Yield the node's certificate and keep it up to date, or yield None if the node serves only HTTP."""
    if arguments.tls_fd is None:
        yield None
        return
    reloader = CertificateReloader(SharedCertificate(arguments.tls_fd), reports=arguments.slot == 0)
    async with _background_task(reloader.run(), "reload-certificate"):
        yield reloader


@asynccontextmanager
async def _open_regions(options: Options, listener: InvalidationListener) -> AsyncIterator[RegionEndpoints]:
    regions = RegionEndpoints(options.region)
    await regions.look()
    async with _background_task(regions.run(listener.changes), "see-regions"):
        yield regions


@asynccontextmanager
async def _open_gateway(
    options: Options,
    node: RunningNode,
    engine: Engine,
    directory: DjangoDirectory,
    *,
    watches: WatchManager,
    forwarding: Forwarding,
    monitoring: MinioMonitoring,
) -> AsyncIterator[S3Gateway]:
    assert options.jwt_secret is not None  # The secret is either configured or generated.
    async with AsyncExitStack() as stack:
        pool, keys = engine.metadata.pool, engine.content_keys
        settings = forwarding.settings
        access_logs = open_access_logs(options, engine, directory, settings)
        stack.push_async_callback(access_logs.close)
        queries = QueryRunner() if select_is_installed() else None
        if queries is not None:
            stack.push_async_callback(queries.close)
        personal_dbs = None
        if personaldb_is_installed():
            personal_dbs = PersonalDbStore(pool, KeyRing(*options.secret_keys), keys)
            stack.push_async_callback(personal_dbs.close)
        words = stack.enter_context(open_search_backend(options, pool))
        semantic = None
        if (embeddings := create_embedder(options)) is not None:
            stack.callback(embeddings.close)
            semantic = SemanticSearchService(pool, embeddings)
        permissions = DjangoPermissions()
        stack.callback(permissions.close)
        traffic = TrafficWriter(StatisticsRows(pool), node.node_id)
        await stack.enter_async_context(_background_task(traffic.run(), "write-statistics"))
        searches = SearchService(pool, options.jwt_secret, reads=engine.metadata.reads, words=words, keys=keys)
        services = GatewayServices(
            directory,
            writable(engine.objects),
            settings,
            accounts=await stack.enter_async_context(_open_accounts(options, directory)),
            access_logs=access_logs,
            webhooks=WebhookRegistry(pool),
            watches=watches,
            queries=queries,
            searches=searches,
            semantic=semantic,
            permissions=permissions,
            vectors=VectorStore(pool, keys),
            tables=stack.enter_context(open_table_catalog(pool, options.jwt_secret)),
            personal_dbs=personal_dbs,
            relay=forwarding.relay,
            receiver=forwarding.receiver,
            replica_sender=await stack.enter_async_context(aclosing(replica_sender(options))),
            monitoring=monitoring,
            traffic=traffic.traffic,
            meter=traffic.usage.meter,
        )
        yield S3Gateway(
            with_replica_receiver(services, options, engine, directory), bind_request_id=logs.request_id.set
        )


def _gateway_settings(options: Options, node: RunningNode, regions: RegionEndpoints) -> GatewaySettings:
    return GatewaySettings(
        region=options.region,
        former_regions=get_deployment().regional.former_names,
        accepts_any_region=ANY_REGION_VARIABLE in os.environ,
        accepts_minio_policies=SERVER_MODE_VARIABLE in os.environ,
        region_endpoints=regions.urls,
        outdated_regions=regions.outdated,
        paused_regions=regions.paused,
        requires_tls=_requires_tls(options, node),
        accountless_tenant=options.accountless_tenant,
        domains=options.s3_domains,
        website_domains=options.s3_website_domains,
        cors_origins=options.cors_allow_origins,
        lists_usable_buckets=options.list_usable_buckets,
        trusted_proxies=options.trusted_proxies,
        proxy_tls_version=options.proxy_tls_version,
        host_id=node.node_id,
        compresses_by_default=bool(options.compress_objects),
        encrypts_at_rest=options.encrypt_at_rest,
        archives_need_restore=options.archives_need_restore,
        lifecycle_day_seconds=options.lifecycle_day_seconds,
        workers=options.workers,
        max_parallel_requests=options.max_requests,
        max_open_transfers=transfers_for(open_files_limit(), options.max_connections, len(node.stores)),
        transfer_memory_bytes=options.transfer_memory_bytes,
        segment_bytes=options.segment_bytes,
        idle_timeout_seconds=options.stall_timeout_seconds,
        floor_bytes_per_second=options.min_transfer_rate,
    )


def _limits(options: Options) -> ListenerLimits:
    open_files = open_files_limit()
    limits = limits_for(
        options.workers,
        connections=options.max_connections,
        header_seconds=options.header_timeout_seconds,
        stall_seconds=options.stall_timeout_seconds,
        idle_seconds=options.idle_timeout_seconds,
        watches=options.max_watches,
        descriptors=open_files,
    )
    if limits.max_connections < options.max_connections:
        logger.warning(
            "The process may open too few files for MAX_CONNECTIONS: raise `ulimit -n`, or LimitNOFILE of the service",
            extra={"open_files": open_files, "connections": limits.max_connections},
        )
    return limits


async def _run(
    servers: HttpServers,
    readiness: Readiness,
    grpc: GrpcServer,
    watches: WatchManager,
    ready_fd: int,
    *,
    certificate: CertificateReloader | None,
    beside: BackgroundWork | None,
) -> None:
    """Serve until SIGTERM, then drain. HTTP and gRPC health checks report the drain while requests in flight finish."""
    stop = asyncio.Event()
    loop = asyncio.get_running_loop()
    loop.add_signal_handler(signal.SIGTERM, stop.set)
    callbacks: ReloadCallbacks = []
    loop.add_signal_handler(signal.SIGHUP, _reload, servers, certificate, callbacks)
    async with asyncio.TaskGroup() as group:
        group.create_task(servers.serve())
        await servers.started()
        tune_gc()
        group.create_task(run_periodically(HeapTrimmer().periodic_job(), stop))
        notify_ready(ready_fd)
        if beside is not None:
            group.create_task(beside(stop, callbacks))
        await stop.wait()
        readiness.drain()
        watches.close()
        await grpc.drain()
        await servers.drain()
        grpc.end_watches()


def _reload(servers: HttpServers, certificate: CertificateReloader | None, callbacks: ReloadCallbacks) -> None:
    """Reload the configuration and apply the options that can change at run time."""
    if certificate is not None:
        certificate.request_check()
    try:
        fresh = load_options(os.environ)
    except InvalidOptions:
        return  # The supervisor logs the error.
    logs.set_level(fresh.log_level, access_log=fresh.access_log)
    servers.set_drain_seconds(fresh.drain_seconds, notice_seconds=fresh.drain_notice_seconds)
    for callback in callbacks:
        callback(fresh)


@asynccontextmanager
async def _background_task(work: Coroutine[Any, Any, None], name: str) -> AsyncIterator[None]:
    """Run `work` as a background task and cancel it when the context exits."""
    task = asyncio.create_task(work, name=name)
    try:
        yield
    finally:
        task.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await task


async def _run_worker_jobs(engine: Engine, options: Options) -> None:
    """Run the periodic jobs of a worker until the task is cancelled.

    They report the client load and the use of the server key, and keep blobs that are being read from being deleted.
    """
    every_seconds = max(0.1, options.delete_grace_seconds / CHECKS_PER_GRACE_PERIOD)
    jobs = (
        ClientLoadReporter(ClientLoadRows(engine.metadata.pool), engine.is_transferring).periodic_job(),
        *pausing_in_cuts([KeyUseReporter().periodic_job()]),
        ResourceMonitor().periodic_job(),
        PeriodicJob("keep-what-is-read", engine.objects.protect_active_reads, every_seconds),
    )
    async with asyncio.TaskGroup() as group:
        for job in jobs:
            group.create_task(run_periodically(job, asyncio.Event()))


@asynccontextmanager
async def _open_directory(
    options: Options, node: RunningNode
) -> AsyncIterator[tuple[DjangoDirectory, InvalidationListener]]:
    """Yield the directory and the listener that invalidates its cache."""
    deployment = get_deployment()
    standby = member_standby_url(options, node, GLOBAL_DATABASE)
    cache_bytes = usable_resources(os.environ).cache_memory(options.workers)
    PARSED_DOCUMENTS.capacity_bytes = cache_bytes // 2
    open_directory = partial(
        DjangoDirectory,
        capacity_bytes=cache_bytes // 2,
        prepare=options.prepared_statements,
        standby=django_database(standby) if standby else None,
        key_ring=deployment.key_ring,
        vault=deployment.vault,
        regional=deployment.regional,
        ttl_seconds=min(options.metadata_cache_ttl_seconds, options.cache_ttl_seconds),
        accountless_tenant=options.accountless_tenant,
    )
    url, direct_url = urls_by_alias(options)[GLOBAL_ALIAS], options.global_database_direct_url or ""
    async with open_global_reader(options, standby) as reader:
        with contextlib.closing(open_directory(reader=reader)) as directory:
            listener = InvalidationListener(
                url,
                directory,
                listen_url=to_writable(direct_url) if direct_url else "",
                ping_seconds=PING_SECONDS if node.is_member else None,  # A member's socket leads to another machine.
            )
            async with _background_task(listener.run(), "invalidation-listener"):
                yield directory, listener


@asynccontextmanager
async def _open_accounts(options: Options, directory: DjangoDirectory) -> AsyncIterator[DjangoAccounts]:
    """Yield the service that implements the IAM and STS APIs."""
    accounts = build_accounts(options, directory.forget)
    try:
        yield accounts
    finally:
        accounts.close()


@asynccontextmanager
async def _open_grpc(
    options: Options,
    directory: DjangoDirectory,
    limits: ListenerLimits,
    socket_path: Path,
    *,
    relations: DjangoRelations,
    gateway: S3Gateway,
    forwarding: Forwarding,
    engine: Engine,
    watches: WatchManager,
) -> AsyncIterator[GrpcServer]:
    """Run the gRPC server of the native API.

    On exit it reports NOT_SERVING and ends its calls before the engine closes.
    """
    assert options.jwt_secret is not None  # The secret is either configured or generated.
    logs.register_request_id_var(native_request_id)
    services = native_services(
        directory,
        options.jwt_secret,
        SYSTEM_CLOCK,
        relations,
        authorizer=gateway.authorizer,
        objects=writable(engine.objects),
        watches=watches,
        leases=UserLeases(engine.metadata.pool),
    )
    server = await start_grpc(socket_path, services, native_interceptors(gateway.call_metering), limits)
    channels = RegionChannels(limits)
    server.bridge.regions = NativeForwarding(forwarding.receiver, forwarding.relay, channels, directory, watches)
    try:
        yield server
    finally:
        await server.stop(grace_seconds=1.0)
        await channels.aclose()


def _readiness(
    options: Options, node: RunningNode, membership: Membership, listener: InvalidationListener
) -> Readiness:
    urls = urls_by_alias(options)

    def database(alias: str, name: str, remark: Callable[[], str] = str) -> HealthCheck:
        check = database_check(urls[alias], expected_migrations(alias), remark=remark)
        standby = member_standby_url(options, node, name)
        return check if standby is None else with_standby(check, database_check(standby, expected_migrations(alias)))

    return Readiness(
        {
            "global_database": with_copy(database(GLOBAL_ALIAS, GLOBAL_DATABASE, lambda: listener.problem)),
            "regional_database": database(REGIONAL_ALIAS, REGIONAL_DATABASE),
            "storage": storage_check(node.stores),
            "members": members_check(membership.alive, lambda: membership.waiting, lambda: membership.apart),
            **({"predecessor": SuccessionCheck(node.node_id)} if options.stateful_set else {}),
            **({"import": import_check} if IMPORTING_VARIABLE in os.environ else {}),
        }
    )


def _api(
    options: Options,
    node: RunningNode,
    health: ASGIApp,
    gateway: ASGIApp,
    evaluations: ASGIApp,
    *,
    own: tuple[Engine, GatewaySettings] | None,
) -> ASGIApp:
    """Return the application of the API port. Only one that has its `own` services answers other regions."""
    for_regions: dict[str, ASGIApp] = {}
    if own is not None:
        engine, settings = own
        for_regions[STANDBY_PATH] = StandbyEndpoint(options, engine)
        for_regions[CALLS_PATH] = RegionCallEndpoint(settings, options.secret_keys)
    domains = (*options.s3_domains, *options.s3_website_domains)
    console = ConsoleAddress(
        node.api_address, node.admin_address, options.admin_allowed_hosts, options.admin_trusted_origins, node.scheme
    )
    return api_application(
        health,
        gateway,
        evaluations,
        for_regions=for_regions,
        bucket_domains=domains,
        console_url=console.url_for,
        tls_required=_requires_tls(options, node),
    )
