"""Keeps this version off a database on which a node older than the last release still runs.

Every release has the columns that are read here. After the migration, the trigger `refuse_old_node` keeps such nodes
from starting. Each release raises the version in both places.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Mapping
from datetime import datetime
from typing import Final

import psycopg

from anvil_durability.databases.db_router import GLOBAL_ALIAS
from anvil_durability.databases.migrate import migrate
from control.services.topology.region_database import REPORTED_WITHIN
from dataplane.errors import Conflict
from dataplane.metadata.database.failover_connection import FailoverConnection

logger = logging.getLogger(__name__)

OLDEST_PEER: Final = "0.4.0"

# Nobody can report while the database is down, so silence counts only from its start.
_SUSPECTS: Final = r"""
    WITH reports AS (
        SELECT n.node_id, hostname, version, state,
            greatest(started_at, (SELECT max(last_seen_at) FROM control_store s WHERE s.node_id = n.id)) AS at
        FROM control_node n
    )
    SELECT format('%%s (%%s, version %%s)', node_id, hostname, version), at FROM reports
    WHERE state <> 'removed' AND node_id <> %(own)s
        AND string_to_array(substring(version FROM '^\d+\.\d+\.\d+'), '.')::int[]
            < string_to_array(%(oldest)s, '.')::int[]
        AND at > least(now(), (SELECT max(at) FROM reports)) - %(within)s
        AND greatest(at, pg_postmaster_start_time()) > now() - %(within)s
    """


def migrate_shared(urls: Mapping[str, str], own_node_id: str) -> list[str]:
    """Migrate databases that other nodes may use, and return the changed aliases. Raises as `refuse_old_nodes` does."""
    refuse_old_nodes(urls[GLOBAL_ALIAS], own_node_id)
    return migrate(urls)


def refuse_old_nodes(global_url: str, own_node_id: str = "") -> None:
    """Raise `Conflict` if an old node of any region runs. If one has only just stopped, wait until that is certain."""
    first = latest = _last_reports(global_url, own_node_id)
    if first:
        logger.warning(
            "Waiting to see whether nodes of an old version still run",
            extra={"nodes": sorted(first), "seconds": REPORTED_WITHIN.total_seconds()},
        )
    deadline = time.monotonic() + REPORTED_WITHIN.total_seconds()  # A clock may have left a report in the future.
    while latest and time.monotonic() < deadline:
        time.sleep(1.0)
        latest = _last_reports(global_url, own_node_id)
        if running := sorted(node for node, at in latest.items() if at != first.get(node)):
            raise Conflict(
                f"The databases are not migrated, because a node older than Anvil {OLDEST_PEER} is running: "
                f"{', '.join(running)}. Upgrade all nodes to {OLDEST_PEER} first, or stop them all before you upgrade."
            )


def _last_reports(url: str, own_node_id: str) -> dict[str, datetime]:
    """Return the old nodes that may be running, and when each last started or reported its stores."""
    parameters = {"own": own_node_id, "oldest": OLDEST_PEER, "within": REPORTED_WITHIN}
    with FailoverConnection.connect(url, autocommit=True, prepare_threshold=None) as connection:
        try:
            return dict(connection.execute(_SUSPECTS, parameters).fetchall())
        except psycopg.errors.UndefinedTable:
            return {}
