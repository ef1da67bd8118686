"""Checks at each start that the two databases belong together, and makes up for their being of different ages."""

from __future__ import annotations

import logging
import time
from collections.abc import Collection
from uuid import UUID

from anvil_durability.backup.deployment import regional_database_id
from anvil_site.configuration.options import Options
from anvil_site.node.start.copy_check import pause_if_copied
from control.global_copy.link import LINK
from control.services.buckets import regional_states, unclaimed_buckets
from control.services.origin import AuditOrigin
from control.services.topology import former_regions, region_database, regions
from dataplane.errors import Conflict

logger = logging.getLogger("anvil_site.node.start.region_check")


def refuse_deleted_region(options: Options, node_id: str) -> None:
    """Raise `Conflict` for a node or a database of a deleted region. Call this before the node changes anything."""
    former_regions.require_present(options.region, regional_database_id(options), node_id)


def join_region(options: Options, node_id: str, store_ids: Collection[str], *, accept_loss: bool) -> None:
    """Tie the regional database to the node's region. Raises `Conflict` if the node must not use it."""
    region_database.require_region(options.region)
    region_database.require_deployment(store_ids)
    database_id = regional_database_id(options)
    region_database.require_right_to_move(options.region, database_id, node_id, accept_loss=accept_loss)
    _refuse_second_database(options.region, database_id, node_id)
    region, _ = regions.ensure(options.region, origin=AuditOrigin(f"node:{node_id}"))
    region_database.adopt(region, database_id)
    pause_if_copied(options)
    if LINK.is_cut_off:
        return  # The copy may lack a bucket's creation or deletion, which would look like the result of a restore.
    regional_states.reconcile(options.region)
    if problem := unclaimed_buckets.problem(options.region):
        logger.error(problem)


def _refuse_second_database(region: str, database_id: UUID, node_id: str) -> None:
    """Let a region change its database, as a restore requires, only if no node runs on the previous one."""
    first = latest = region_database.last_report_on_other_database(region, database_id, node_id)
    if first is not None:
        logger.warning(
            "The region has used another regional database until now. Waiting to see whether its nodes still run",
            extra={"seconds": region_database.REPORTED_WITHIN.total_seconds()},
        )
    while latest is not None:
        if latest != first:
            raise Conflict(
                f"The running nodes of the region {region!r} use another regional database. Give this node their "
                "REGIONAL_DATABASE_URL, or another REGION. To replace the region's database, stop its nodes first."
            )
        time.sleep(1.0)
        latest = region_database.last_report_on_other_database(region, database_id, node_id)
