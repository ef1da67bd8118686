"""Checks and migrates the databases of a starting node. A node that is cut off starts on its region's copy."""

from __future__ import annotations

import logging
from dataclasses import replace

from anvil_durability.databases.configured_urls import urls_by_alias
from anvil_durability.databases.database_urls import configure_django_databases
from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS
from anvil_durability.databases.external_checks import UnsuitableDatabase, check_external_databases
from anvil_durability.databases.migrate import lacks_migrations
from anvil_durability.databases.migration_state import expected_migrations
from anvil_durability.databases.old_nodes import migrate_shared
from anvil_durability.promotion import generations
from anvil_durability.snapshots.start_check import refuse_lost_databases
from anvil_site.configuration.options import Options
from anvil_site.node.database_access import install_deployment, open_link
from anvil_site.node.start.server_keys import refuse_wrong_keys
from anvil_site.node.state.node_storage import NodeStorage
from control.global_copy import transfer
from control.global_copy.link import LINK
from control.global_copy.source import Source, using
from control.services.origin import AuditOrigin

logger = logging.getLogger("anvil_site.node.start.databases")


def prepare_databases(options: Options, storage: NodeStorage, *, accept_loss: bool) -> None:
    """Connect Django to the databases, check them and the server keys, and apply migrations."""
    urls, node_id = urls_by_alias(options), storage.identity.node_id
    open_link(options, is_embedded=storage.has_embedded_database)
    accepts_loss = accept_loss or storage.has_accepted_loss
    is_cut_off = not accepts_loss and LINK.examine()  # The copy in an older database would revive access.
    if not storage.has_embedded_database:
        check_external_databases({REGIONAL_ALIAS: urls[REGIONAL_ALIAS]} if is_cut_off else urls)
    reachable = replace(options, global_database_url=options.regional_database_url) if is_cut_off else options
    paths = [store.path for store in storage.stores if not store.fault]
    refuse_lost_databases(reachable, paths, accept_loss=accepts_loss)
    configure_django_databases(urls)
    with using(Source.ANY if is_cut_off else Source.ORIGINAL):
        if is_cut_off:
            _refuse_upgrade(urls[REGIONAL_ALIAS])
        refuse_wrong_keys(storage.layout, node_id, options, accept_loss=accept_loss)
        install_deployment(options)
        if is_cut_off:
            logger.warning("The global database is unreachable. Starting on the region's copy of it")
        elif changed := migrate_shared(urls, node_id):
            logger.info("Database migrations applied", extra={"databases": changed})
        if not storage.has_embedded_database:
            generations.require_current(accept_loss=accept_loss)
        if is_cut_off:
            return
        if LINK.settings is not None:
            LINK.copy.send_local_changes()
        if storage.promotion:
            from anvil_site.node.cluster.home_watch import finish_promotion  # noqa: PLC0415 - only with several regions

            finish_promotion(storage.layout, options.region, AuditOrigin(f"node:{node_id}"))


def _refuse_upgrade(regional_url: str) -> None:
    needed = {name for app, name in expected_migrations(GLOBAL_ALIAS) if app == "control"}
    if lacks_migrations(regional_url, REGIONAL_ALIAS) or needed.difference(transfer.read_state().migrations.split()):
        raise UnsuitableDatabase(
            "GLOBAL_DATABASE_URL: the database is unreachable, and this version must migrate before it can use the "
            "region's copy. Start the previous version until the link returns."
        )
