"""Checks that the databases may be recovered into, so that a recovery never overwrites one that is in use."""

from __future__ import annotations

from typing import Final

from anvil_durability.backup.rows.snapshot import Connection, lock_tables
from anvil_durability.backup.targets.base import BackupFailed
from anvil_durability.snapshots.introspection import has_table, tables_with_rows
from anvil_durability.snapshots.recovery.loader import is_unused_since_load
from dataplane.metadata.database.tables import BLOB, BUCKET_STATE, LEASE, OBJECT_VERSION, VECTOR_BUCKET

AUDIT_ACTION: Final = "metadata.recover"

_GLOBAL_TABLES: Final = ("control_node", "control_tenant", "control_bucket", "control_adminuser", "control_region")
_REGIONAL_TABLES: Final = (OBJECT_VERSION, BLOB, BUCKET_STATE, VECTOR_BUCKET, LEASE)
_USE_NEW_DATABASES: Final = (
    "Recovery never overwrites a database, and one that works needs none: start the node. To go back to a snapshot "
    "all the same, create new empty databases and set GLOBAL_DATABASE_URL and REGIONAL_DATABASE_URL to them, or move "
    "the directory postgres/ of an embedded database out of its store."
)


def require_empty_regional(control: Connection, regional: Connection) -> None:
    """Raise `BackupFailed` if the regional database has been used."""
    used = tables_with_rows(regional, _REGIONAL_TABLES)
    if not used:
        return
    if has_table(control, "control_auditentry"):
        query = "SELECT target FROM control_auditentry WHERE action = %s ORDER BY id DESC LIMIT 1"
        if (row := control.execute(query, [AUDIT_ACTION]).fetchone()) is not None:
            raise BackupFailed(
                f"These databases have already been recovered from the snapshot {row[0]}. Start the nodes; `anvil "
                "verify` lists the objects that cannot be read. To recover again, use new empty databases."
            )
    raise BackupFailed(f"The regional database is not empty: the table {used[0]} has rows. {_USE_NEW_DATABASES}")


def require_empty_global(control: Connection) -> None:
    """Raise `BackupFailed` if the global database has been used."""
    if used := tables_with_rows(control, _GLOBAL_TABLES):
        raise BackupFailed(
            f"The global database is not empty: the table {used[0]} has rows. If it was not lost, or was recovered "
            f"with another region, add --region-only. {_USE_NEW_DATABASES}"
        )


def lock_empty_global(control: Connection) -> None:
    """Keep other writers out of the global database for this transaction, and check it like `require_empty_global`.

    The recovery lock excludes neither a node that was already starting nor the recovery of another region.
    """
    lock_tables(control, _GLOBAL_TABLES)
    require_empty_global(control)


def lock_unused_regional(regional: Connection) -> None:
    """Keep other writers out of the regional database for this transaction.

    Raise `BackupFailed` if it has other rows than those that an interrupted run has loaded.
    """
    lock_tables(regional, _REGIONAL_TABLES)
    if (used := tables_with_rows(regional, _REGIONAL_TABLES)) and not is_unused_since_load(regional):
        raise BackupFailed(
            f"A node or a command has used the regional database since the recovery began (the table {used[0]} has "
            "rows), and continuing would delete what it has written. Stop all nodes, and recover into new empty "
            "databases."
        )


def require_region(control: Connection, region: str) -> str:
    """Return the present name of a region, or raise `BackupFailed` if the global database does not know it."""
    # The database may have the schema of the last release, which lacks the column.
    query = "SELECT name FROM control_region AS r WHERE name = %(name)s OR to_jsonb(r) -> 'former_names' ? %(name)s"
    row = control.execute(query, {"name": region}).fetchone() if has_table(control, "control_region") else None
    if row is None:
        raise BackupFailed(
            f"--region-only needs a global database that knows the region {region!r}, and this one does not. Check "
            "GLOBAL_DATABASE_URL, or leave out --region-only to recover both databases."
        )
    return str(row[0])


def loaded_snapshot(control: Connection, token: str) -> str | None:
    """Return the snapshot that an interrupted run of this recovery has loaded into the global database, if any."""
    if not has_table(control, "control_auditentry"):
        return None
    query = "SELECT target FROM control_auditentry WHERE action = %s AND after ->> 'global_loaded_by' = %s"
    row = control.execute(query, [AUDIT_ACTION, token]).fetchone()
    return None if row is None else str(row[0])
