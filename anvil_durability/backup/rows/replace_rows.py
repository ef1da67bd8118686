"""Replaces the rows of a database with those of a backup, within the caller's transaction.

The cluster's own nodes, drives and leases are preserved. Foreign keys are checked at commit.
"""

# ruff: noqa: S608 - names of tables are ours

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Final

from psycopg import sql

from anvil_durability.backup.rows.snapshot import Connection
from anvil_durability.backup.rows.tables import SCHEDULE, TOPOLOGY_TABLES, load
from control.services.accounts import purge_stops
from dataplane.metadata.database.tables import JOURNAL, PACK_STATE, STANDBY_PAIR, TASK, TEXT_INDEX, TIER, VECTOR_INDEX
from dataplane.metadata.journal.restored_journal import REQUEST_RECOUNT
from dataplane.metadata.standby.pair_rows import BYPASS_TRIGGERS
from dataplane.metadata.standby.pair_states import INSTALL_TRIGGER
from dataplane.metadata.tasks.kinds import RESTORE_HOLD_DAYS

TableDumps = Iterable[tuple[str, Sequence[str], Iterator[bytes]]]
"""The tables to load, each given as its name, its columns and its rows in COPY format."""

_REGION: Final = "control_region"
_OWN_COLUMNS: Final = ", ".join(
    [
        "cluster",
        "database_id",
        "database_since",
        "next_store_number",
        "tolerated_nodes",
        "tolerated_drives",
        "has_encrypted_content",
    ]
)
"""The columns of a region that describe this cluster's machines and formats, and are therefore not restored.

The restore has already enabled the backup's formats, and running nodes keep writing any others that they have enabled.
"""
_RESET_DERIVED_STATE: Final = (
    # Indexes are not backed up, so they must be rebuilt before they can serve searches.
    f"UPDATE {TEXT_INDEX} SET building = greatest(generation, building) + 1, generation = 0, active = 0, reached = ''",
    f"UPDATE {VECTOR_INDEX} SET has_graph = false",
    f"UPDATE {TASK} SET holder = NULL",
    # The journal refers to buckets that previously had these ids. Usage is recounted.
    f"DELETE FROM {JOURNAL}",
    REQUEST_RECOUNT,
    "SELECT vector_recount_usage()",
)
_RECENT_TABLES: Final = (
    SCHEDULE,
    "control_deploymentstate",
    "control_defaultbucketname",
    "control_unidentifiedrevocation",
    "control_deletedname",
    "control_pendingrewrite",
    "control_formerregion",
    "control_promotion",
    "control_promotedrow",
    "control_bucketstandby",
    "control_tenantpurge",
)
"""The tables that backups of older versions lack."""
_PAUSE: Final = (
    f"DELETE FROM {SCHEDULE} WHERE (region_id, place) IN (SELECT region_id, place FROM own_schedule)",
    f"UPDATE own_schedule SET id = control_new_id('{SCHEDULE}_id_seq')",
    f"INSERT INTO {SCHEDULE} SELECT * FROM own_schedule",
    f"UPDATE {SCHEDULE} SET paused = true, last_error = ''",
    "UPDATE control_remote SET paused = true",
    "UPDATE control_webhook SET paused = true",
)


def load_regional(connection: Connection, _region: str, dumps: TableDumps) -> None:
    # Packing starts again and finds the unpacked versions gradually. Staging them all at once would slow clients.
    connection.execute(f"DELETE FROM {PACK_STATE}")
    # A running purge has not seen the loaded rows, and its closure would refuse the locked ones. It starts again.
    connection.execute("DELETE FROM closed_tenant WHERE ended IS NULL")
    connection.execute(BYPASS_TRIGGERS)
    replace_rows(connection, dumps)
    for change in _RESET_DERIVED_STATE:
        connection.execute(change)
    if connection.execute(f"SELECT FROM {STANDBY_PAIR} LIMIT 1").rowcount:
        connection.execute("SET CONSTRAINTS ALL IMMEDIATE")  # A table with pending triggers cannot get a new one.
        while connection.execute(INSTALL_TRIGGER).fetchone() == (True,):
            pass


def load_regional_with_tasks_held(connection: Connection, region: str, dumps: TableDumps) -> None:
    """Load the regional rows, pause the tiers, and postpone all tasks until `release_tasks` is called.

    Running nodes would otherwise drop tasks whose bucket or webhook has not been restored yet.
    """
    load_regional(connection, region, dumps)
    connection.execute(f"UPDATE {TIER} SET paused = true, revision = revision + 1")
    connection.execute(f"UPDATE {TASK} SET due = due + interval '{RESTORE_HOLD_DAYS} days'")


def release_tasks(connection: Connection) -> None:
    held = f"due > now() + interval '{RESTORE_HOLD_DAYS // 2} days'"
    connection.execute(f"UPDATE {TASK} SET due = due - interval '{RESTORE_HOLD_DAYS} days' WHERE {held}")


def load_global(connection: Connection, region: str, dumps: TableDumps) -> None:
    """Load the global rows, and pause the webhooks, remotes and backup schedules inherited from the original cluster.

    This cluster's own schedules are paused too. They, the nodes and the drives are moved to the region's new id.
    """
    of_region = f"SELECT id, {_OWN_COLUMNS} FROM {_REGION} WHERE name = %s"
    before: Any = connection.execute(of_region, [region]).fetchone()
    connection.execute(f"CREATE TEMPORARY TABLE own_schedule (LIKE {SCHEDULE}) ON COMMIT DROP")
    connection.execute(f"INSERT INTO own_schedule SELECT * FROM {SCHEDULE} WHERE region_id = %s", [before[0]])
    for table in _RECENT_TABLES:
        connection.execute(f"DELETE FROM {table}")
    connection.execute("SET LOCAL anvil.restoring = on")  # Replacing the rows releases no names.
    replace_rows(connection, dumps)
    after: Any = connection.execute(of_region, [region]).fetchone()
    values = ", ".join("%s" for _ in before[1:])
    connection.execute(f"UPDATE {_REGION} SET ({_OWN_COLUMNS}) = ({values}) WHERE id = %s", [*before[1:], after[0]])
    for table in (*TOPOLOGY_TABLES, "own_schedule"):
        connection.execute(f"UPDATE {table} SET region_id = %s WHERE region_id = %s", [after[0], before[0]])
    for change in _PAUSE:
        connection.execute(change)
    purge_stops.stop_restored(connection)


def replace_rows(connection: Connection, dumps: TableDumps) -> None:
    """Replace all rows of the given tables."""
    for table, columns, text in dumps:
        connection.execute(sql.SQL("DELETE FROM {}").format(sql.Identifier(table)))
        load(connection, table, columns, text)
