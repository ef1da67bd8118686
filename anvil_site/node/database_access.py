"""Connects commands to the configured database URLs, or to the embedded database in STORAGE_PATH.

A running node's embedded database is reused. Otherwise, the command starts it and stops it on exit. `cli.py` opens the
databases this way before running a command; a node's own processes do not.
"""

from __future__ import annotations

import functools
import os
import sys
import time
from collections.abc import Callable
from datetime import timedelta
from pathlib import Path
from typing import TYPE_CHECKING, Any
from uuid import UUID

from anvil_durability.cluster.membership import ClusterFiles, load_membership
from anvil_durability.databases.binaries import select_binaries
from anvil_durability.databases.configured_urls import urls_by_alias
from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS, URL_VARIABLES
from anvil_durability.databases.mirrors.status import read_database_status
from anvil_durability.databases.postgres import (
    GLOBAL_DATABASE,
    REGIONAL_DATABASE,
    running_socket_dir,
    socket_url,
)
from anvil_durability.node_state.primary_store import find_layout, survey_for_command
from anvil_durability.node_state.startup_checks import refuse_lost_membership
from anvil_durability.storage_layout import NESTED_STORE, StorageLayout
from anvil_site.configuration.option_sources import SECRETS_OPTIONAL_VARIABLE, load_options
from anvil_site.configuration.options import Options
from anvil_site.configuration.region_names import former_region_names
from anvil_site.configuration.sign_in_setup import sign_in_config
from anvil_site.node.cluster.member_stores import export_member_options, guest_cluster, is_replicated
from anvil_site.node.processes.environment import remove_libpq_variables
from anvil_site.node.state.secret_files import secret_file_variables

if TYPE_CHECKING:
    from anvil_site.node.processes.running_node import RunningNode
    from control.deployment import Deployment
    from control.explanations import AccessQuery, Explanation
    from control.other_regions import OtherRegions
    from dataplane.crypto.keys import KeyRing
    from gossip.view import MembershipView

MEMBERSHIP_TIMEOUT_SECONDS = 1.0
"""The timeout for fetching the cluster membership from the steward, which has it in memory."""


class StorageNotInitialized(Exception):
    """No node has ever run on the storage path. The message is intended for the operator."""


def open_databases(options: Options, *, may_create: bool = False) -> Options:
    """Export the database URLs and secrets to the environment for Django's settings, and return the updated options.

    If there is no embedded database, create one if `may_create` is set, and otherwise raise `StorageNotInitialized`.
    May also raise `InvalidOptions`, `StorageError` or `EmbeddedPostgresError`. Call this from the main thread, before
    `django.setup()`.
    """
    if not options.embedded_database:
        os.environ.update(_urls_by_variable(options))
        return options
    os.environ[SECRETS_OPTIONAL_VARIABLE] = "1"  # The secrets of a node that has them configured are in no file.
    remove_libpq_variables(os.environ)
    select_binaries(options.embedded_database_binaries)
    survey = survey_for_command(options.storage_paths)
    layout = StorageLayout(survey.primary or options.storage_paths[0])
    if is_replicated(survey):
        if not ClusterFiles(layout).record.exists():
            refuse_lost_membership(survey)
        return _use_cluster_database(layout)
    socket_dir = running_socket_dir(layout.postgres)
    if socket_dir is None:
        layout, socket_dir = _run_database(options, may_create=may_create)
    global_url = _home_url(layout) or socket_url(socket_dir, GLOBAL_DATABASE)
    return use_embedded(layout, global_url, socket_url(socket_dir, REGIONAL_DATABASE))


def _use_cluster_database(layout: StorageLayout) -> Options:
    from anvil_durability.cluster.database.command_access import find_router  # noqa: PLC0415 - only for cluster members
    from anvil_durability.cluster.database.state import primary_url  # noqa: PLC0415

    router = find_router(layout)
    global_url = _home_url(layout) or primary_url(router, GLOBAL_DATABASE)
    return use_embedded(layout, global_url, primary_url(router, REGIONAL_DATABASE))


def _home_url(layout: StorageLayout) -> str | None:
    """Return the URL of the global database if another region's cluster runs that."""
    if (record := load_membership(layout)) is None or not record.is_guest:
        return None
    from anvil_durability.cluster.database.command_access import find_home_router  # noqa: PLC0415 - only for guests
    from anvil_durability.cluster.database.state import home_url  # noqa: PLC0415

    return home_url(find_home_router(layout))


def _run_database(options: Options, *, may_create: bool) -> tuple[StorageLayout, Path]:
    from anvil_site.node.state.command_database import is_unused, run_database  # noqa: PLC0415 - only without a node

    if is_unused(options.storage_paths):
        # If the path is a mistake, a new empty database would give misleading results.
        root = options.storage_paths[0]
        if (root / NESTED_STORE).is_dir():
            raise StorageNotInitialized(f"{root} was a volume of MinIO. Set STORAGE_PATH to {root / NESTED_STORE}.")
        if not may_create:
            named = "" if os.environ.get("STORAGE_PATH") else ", which is the default here"
            raise StorageNotInitialized(
                f"No node has served the storage path {root}{named}. Set STORAGE_PATH to that of your node, or start "
                "a new node there with `anvil serve`."
            )
        sys.stderr.write(f"anvil: No node has served the storage path {root} yet: making its database.\n")
    return run_database(options.storage_paths)


def use_embedded(layout: StorageLayout, global_url: str, regional_url: str) -> Options:
    """Export the embedded databases' URLs and the generated secrets to the environment, and reload the options."""
    seeds = export_member_options(layout)
    os.environ.update(secret_file_variables(layout, load_options(os.environ)))
    os.environ["GLOBAL_DATABASE_URL"] = global_url
    os.environ["REGIONAL_DATABASE_URL"] = regional_url
    os.environ.update(seeds)
    return load_options(os.environ)


def install_deployment(options: Options, key_ring: Callable[[], KeyRing] | None = None) -> None:
    """Provide the control app with the server keys and regional services. Call this after `django.setup()`.

    `key_ring` replaces the keys of `options`.
    """
    from control import deployment  # noqa: PLC0415
    from dataplane.metadata.database import slow_queries  # noqa: PLC0415

    slow_queries.set_slow_query_threshold(options.slow_query_seconds)

    deployment.install_factory(lambda: _deployment(options, key_ring))


def open_link(options: Options, *, is_embedded: bool, may_use_copy: bool = True, is_lasting: bool = False) -> None:
    """Let this process notice when it is cut off from the global database, unless one server has both databases."""
    if is_embedded and options.cluster_secret is None:
        return
    from control.global_copy.link import LINK, LinkSettings  # noqa: PLC0415

    if is_embedded and not guest_cluster():
        LINK.close()
        LINK.region = options.region
        return
    urls, lifetime = urls_by_alias(options), timedelta(seconds=options.global_copy_seconds)
    LINK.open(
        LinkSettings(options.region, urls[GLOBAL_ALIAS], urls[REGIONAL_ALIAS], lifetime, may_use_copy, is_lasting)
    )


async def join_link(options: Options, node: RunningNode) -> None:
    """Open the link in a node's process, before that reads anything from the global database."""
    from anvil_durability.databases.in_thread import in_thread  # noqa: PLC0415
    from control.global_copy.link import LINK  # noqa: PLC0415

    open_link(options, is_embedded=node.embedded_database, is_lasting=True)
    if LINK.settings is not None:
        await in_thread(LINK.settle)


def _deployment(options: Options, key_ring: Callable[[], KeyRing] | None) -> Deployment:
    from anvil_site.node.cluster.database_report import read_cluster_database  # noqa: PLC0415
    from control.deployment import Deployment, RegionalServices  # noqa: PLC0415
    from dataplane.crypto.keys import KeyRing  # noqa: PLC0415
    from dataplane.metadata.buckets.bucket_states import RegionalBucketStates  # noqa: PLC0415

    layout, notify_nodes = find_layout(options.storage_paths), None
    if options.cluster_secret is not None:
        from anvil_site.node.cluster.invalidation_broadcast import invalidation_sender  # noqa: PLC0415 - where there are others

        notify_nodes = invalidation_sender(layout)
    report = _reports(options.regional_database_replica_url) or list
    states = RegionalBucketStates(REGIONAL_ALIAS)
    regional = RegionalServices(options.region, states, report, _database_check(options), former_region_names())
    accountless = options.accountless_tenant

    def explain(question: AccessQuery) -> Explanation:
        from anvil_site.explain import explanation  # noqa: PLC0415 - knows the whole S3 gateway

        return explanation.explain(question, accountless=accountless, region=options.region)

    return Deployment(
        functools.cache(key_ring or (lambda: KeyRing(*options.secret_keys))),
        regional,
        notify_nodes,
        lambda: _members(layout),
        vault=options.vault,
        min_profile=options.min_profile,
        class_drives=options.storage_class_drives,
        explain=explain,
        accountless_tenant=accountless,
        operator_tenant=options.operator_tenant,
        database=lambda: read_database_status(layout),
        cluster_database=lambda: read_cluster_database(layout),
        global_report=_reports(options.global_database_replica_url),
        sign_in=sign_in_config(options),
        cluster=guest_cluster(),
        call_regions=lambda: _region_client(options.region),
    )


def _region_client(region: str) -> OtherRegions:
    from anvil_site.node.command_keys import require_server_keys  # noqa: PLC0415 - few commands call another region
    from anvil_site.region_calls.client import RegionCallClient  # noqa: PLC0415
    from control.services.topology import regions  # noqa: PLC0415
    from s3gateway.regions import links  # noqa: PLC0415
    from s3gateway.settings import GatewaySettings  # noqa: PLC0415

    links.logger.disabled = True  # The command prints the reason itself.
    endpoints, outdated, paused = regions.endpoints(exclude=region), regions.outdated(), regions.paused()
    settings = GatewaySettings(region, region_endpoints=endpoints, outdated_regions=outdated, paused_regions=paused)
    return RegionCallClient(settings, require_server_keys())


def _database_check(options: Options) -> Callable[[], None]:
    """Return a check that the regional database is the region's. A success counts for at most a second."""
    from control.services.topology import region_database  # noqa: PLC0415
    from dataplane.metadata.models.region import read_database_id  # noqa: PLC0415

    @functools.cache
    def identify() -> UUID | None:
        region_database.require_region(options.region)
        return read_database_id()

    @functools.lru_cache(maxsize=1)
    def check(_second: int) -> None:
        if (database_id := identify()) is not None:
            region_database.require_current(options.region, database_id)

    return lambda: check(int(time.monotonic()))


def _reports(replica_url: str | None) -> Callable[[Any], list[Any]] | None:
    if replica_url is None:
        return None
    from dataplane.metadata.database.replica import ReplicaReports  # noqa: PLC0415 - has models

    return ReplicaReports(replica_url).rows


def _members(layout: StorageLayout) -> MembershipView | None:
    from anvil_site.node.cluster.membership_feed import feed_path, fetch_view  # noqa: PLC0415 - asked by few
    from anvil_site.node.processes.running_node import read_running_node  # noqa: PLC0415

    try:
        node = read_running_node(layout)
        return fetch_view(feed_path(node.socket_dir), MEMBERSHIP_TIMEOUT_SECONDS) if node.cluster_addresses else None
    except OSError, ValueError:
        return None


def _urls_by_variable(options: Options) -> dict[str, str]:
    urls = urls_by_alias(options)
    return {URL_VARIABLES[alias]: url for alias, url in urls.items()}
