"""Finds the objects that would be unreadable after `anvil cluster recover`.

The shard files of all running nodes are loaded into a temporary copy of the database, which does the comparison on
disk. This process holds only one page of shards or objects at a time.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any

import psycopg

from anvil_durability.backup.rows.snapshot import Connection
from anvil_durability.cluster.database.command_access import run_query
from anvil_durability.cluster.database.copies import DatabaseCopy
from anvil_durability.cluster.database.detach import restore_mirror
from anvil_durability.cluster.membership import Member, require_membership
from anvil_durability.databases.binaries import EmbeddedPostgresError
from anvil_durability.databases.mirrors.directory import MirrorDamaged
from anvil_durability.databases.postgres import GLOBAL_DATABASE, REGIONAL_DATABASE, EmbeddedPostgres
from anvil_durability.maintenance.scratch import copy_database, make_scratch, remove_scratch
from anvil_durability.maintenance.shard_inventory import QUERY, ShardPage, list_shards
from anvil_durability.snapshots.recovery.blobs import lost_objects
from anvil_durability.storage_layout import StorageError, StorageLayout
from dataplane.metadata.database.tables import BLOB

ShowRows = Callable[[Iterator[list[dict[str, Any]]]], None]

# The copy may still have the schema of the last release, which lacks the column.
_MEMBERS = """
    SELECT name, address, port FROM control_clustermember AS member
    WHERE removed_at IS NULL AND coalesce(to_jsonb(member) ->> 'cluster', '') = %s
    """
_FIND_LOST_BLOBS = f"""
    CREATE TEMPORARY TABLE recovery_lost AS
    SELECT b.id, count(*) FILTER (WHERE s.id IS NOT NULL OR place.store <> ALL (%s::smallint[])) >= b.k AS may_return
    FROM {BLOB} b CROSS JOIN unnest(b.stores) WITH ORDINALITY AS place (store, number)
        LEFT JOIN found_shard s
            ON s.id = coalesce(b.coded_as, b.id) AND s.index = place.number - 1 AND s.store = place.store
    WHERE b.size > 0 GROUP BY b.id HAVING count(s.id) < b.k
    """  # noqa: S608


def preview_losses(
    layout: StorageLayout, stores: Sequence[Path], copy: DatabaseCopy, show: ShowRows, notify: Callable[[str], None]
) -> str:
    """Pass the unreadable objects to `show`, and return a summary, or else the reason why they cannot be listed."""
    notify("Comparing a temporary copy of the database with the shards on all running nodes.")
    # A guest's regional database has the copy of the global one.
    with_names = REGIONAL_DATABASE if require_membership(layout).is_guest else GLOBAL_DATABASE
    try:
        with (
            _temporary_server(layout, copy) as server,
            psycopg.connect(server.url(with_names)) as control,
            psycopg.connect(server.url(REGIONAL_DATABASE)) as regional,
        ):
            silent = _find_lost_blobs(layout, stores, control, regional)
            count = _show_objects(control, regional, show)
    except BrokenPipeError:
        raise
    except (StorageError, MirrorDamaged, EmbeddedPostgresError, psycopg.Error, OSError) as error:
        return f"The unreadable objects cannot be listed: {' '.join(str(error).split()).rstrip('.')}."
    caveat = f" The shards on these nodes count as missing, because they were not listed: {silent}." if silent else ""
    return f"Object versions and uploads in this copy that have too few shards: {count:,}.{caveat}"


@contextlib.contextmanager
def _temporary_server(layout: StorageLayout, copy: DatabaseCopy) -> Iterator[EmbeddedPostgres]:
    server = EmbeddedPostgres(StorageLayout(layout.previewing).postgres)
    try:
        if copy.mirror is None:
            copy_database(layout, layout.previewing)
        else:
            make_scratch(layout.previewing, copy.mirror.path)
            restore_mirror(copy.mirror, copy.end, server.directory)
        server.start()
        yield server
    finally:
        server.stop()
        remove_scratch(layout.previewing)


def _find_lost_blobs(layout: StorageLayout, stores: Sequence[Path], control: Connection, regional: Connection) -> str:
    """Fill the table that `lost_objects` reads, and return the names of the nodes that did not list their shards."""
    numbers = dict(control.execute("SELECT store_id, number FROM control_store").fetchall())
    record = require_membership(layout)
    members = control.execute(_MEMBERS, [record.cluster_id if record.is_guest else ""])
    others = {Member(*row) for row in members} - {record.node}
    listed: list[int] = []
    regional.execute("CREATE TEMPORARY TABLE found_shard (store smallint, id uuid, index smallint)")

    def receive(page: ShardPage) -> None:
        store_id, shards = page
        if store_id not in numbers:
            return
        with regional.cursor() as cursor, cursor.copy("COPY found_shard FROM STDIN") as table:
            for shard in shards:
                table.write_row((numbers[store_id], *shard))
        if not shards:
            listed.append(numbers[store_id])

    for page in list_shards(stores):
        receive(page)
    silent = others - run_query(layout, others, QUERY, receive)
    regional.execute("ANALYZE found_shard")
    regional.execute(_FIND_LOST_BLOBS, [listed])
    return ", ".join(sorted(member.name for member in silent))


def _show_objects(control: Connection, regional: Connection, show: ShowRows) -> int:
    count = 0

    def pages() -> Iterator[list[dict[str, Any]]]:
        nonlocal count
        for page in lost_objects(regional):
            ids = list({lost.bucket_id for lost in page})
            names = dict(control.execute("SELECT id, name FROM control_bucket WHERE id = ANY (%s)", [ids]).fetchall())
            count += len(page)
            yield [lost.as_row(names) for lost in page]

    show(pages())
    return count
