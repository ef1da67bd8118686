"""The tables in the new regional database in which the nodes collect what their stores hold.

Stopped nodes cannot reach each other's stores, but all of them reach the database. The tables exist from the first
run of `anvil recover` until the last step of the recovery, and no node starts while they do.
"""

from __future__ import annotations

import os
import secrets
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from anvil_durability.backup.rows.snapshot import Connection
from anvil_durability.snapshots.introspection import has_table
from anvil_durability.snapshots.local_files import StorePath, shards_in
from anvil_durability.snapshots.reader import ShardFiles
from dataplane.erasure.frames import BadFrame, unpack_header
from dataplane.erasure.stripes import SHARD_HEADER_BYTES
from dataplane.shards.snapshot_ids import is_snapshot_id
from dataplane.shards.store.walk import FoundShard

SUFFIX_CHARACTERS: Final = 17
"""The last 64 bits of a UUID as text. A blob's id shares them with the ids of its re-encoded shards."""

_LOCK: Final = 0x616E76696C_72  # This is "anvilr" in ASCII.

# A crash or failover would empty unlogged tables, and the shards of the nodes that have reported would count as lost.
_CREATE: Final = """
    CREATE TABLE recovery (token text NOT NULL);
    CREATE TABLE recovery_node (node_id text PRIMARY KEY, hostname text NOT NULL, store_ids text[] NOT NULL);
    CREATE TABLE recovery_file (
        node_id text NOT NULL, prefix text NOT NULL, piece integer NOT NULL, content bytea NOT NULL
    );
    ALTER TABLE recovery_file ALTER content SET STORAGE EXTERNAL;
    CREATE INDEX ON recovery_file (prefix, piece);
    CREATE TABLE recovery_shard (
        store_id text NOT NULL, suffix text COLLATE "C" NOT NULL, shards_id uuid NOT NULL, index smallint NOT NULL,
        k smallint NOT NULL, m smallint NOT NULL, size bigint NOT NULL, segment_bytes integer NOT NULL,
        written float8 NOT NULL
    );
    CREATE INDEX ON recovery_shard (suffix);
    """


@dataclass(frozen=True, slots=True)
class ReportedNode:
    node_id: str
    hostname: str
    store_ids: Sequence[str]


def lock(connection: Connection, *, shared: bool = False) -> None:
    """Acquire the recovery lock until the transaction ends. Nodes report concurrently under the shared lock."""
    connection.execute("SET LOCAL lock_timeout = 0")
    connection.execute(f"SELECT pg_advisory_xact_lock{'_shared' if shared else ''}(%s)", [_LOCK])


def is_in_progress(connection: Connection) -> bool:
    """Return whether a recovery was started in this regional database and has not finished."""
    return has_table(connection, "recovery")


def create(connection: Connection) -> None:
    connection.execute(_CREATE)
    connection.execute("INSERT INTO recovery VALUES (%s)", [secrets.token_hex(16)])


def drop(connection: Connection) -> None:
    connection.execute("DROP TABLE recovery, recovery_node, recovery_file, recovery_shard")


def read_token(connection: Connection) -> str:
    """Return the random text that identifies this recovery."""
    [(token,)] = connection.execute("SELECT token FROM recovery")
    return str(token)


def reported_nodes(connection: Connection) -> list[ReportedNode]:
    rows = connection.execute("SELECT node_id, hostname, store_ids FROM recovery_node ORDER BY node_id")
    return [ReportedNode(*row) for row in rows]


def report_shards(connection: Connection, node: ReportedNode, stores: Sequence[StorePath]) -> int:
    """Replace the node's list of shards, and return how many it has. Raise OSError if a store cannot be listed."""
    store_ids = list(node.store_ids)
    earlier = connection.execute(
        "DELETE FROM recovery_node WHERE node_id = %s OR store_ids && %s::text[] RETURNING store_ids",
        [node.node_id, store_ids],
    )
    if stale := [store_id for (ids,) in earlier for store_id in ids]:
        connection.execute("DELETE FROM recovery_shard WHERE store_id = ANY (%s)", [stale])
    connection.execute("INSERT INTO recovery_node VALUES (%s, %s, %s)", [node.node_id, node.hostname, store_ids])
    count = 0
    with connection.cursor() as cursor, cursor.copy("COPY recovery_shard FROM STDIN") as copy:
        for store in stores:
            for shard in shards_in(store):
                if not is_snapshot_id(shard.blob_id) and (row := _shard_row(store, shard)) is not None:
                    copy.write_row(row)
                    count += 1
    return count


def report_snapshots(connection: Connection, node_id: str, files: ShardFiles) -> None:
    """Copy the node's snapshot files into the staging table, replacing those that it reported earlier."""
    connection.execute("DELETE FROM recovery_file WHERE node_id = %s", [node_id])
    for prefix, piece in sorted(files.pieces()):
        for content in files.read(prefix, piece):
            connection.execute("INSERT INTO recovery_file VALUES (%s, %s, %s, %b)", [node_id, prefix, piece, content])


def _shard_row(store: StorePath, shard: FoundShard) -> tuple[object, ...] | None:
    """Return the staging row for a shard file, or None if it counts as missing because of a bad header or length."""
    try:
        with store.file(shard).open("rb", buffering=0) as file:
            header, status = unpack_header(file.read(SHARD_HEADER_BYTES)), os.fstat(file.fileno())
    except PermissionError:
        raise  # The shard is intact, and must not be reported as lost.
    except OSError, BadFrame:
        return None
    stripes = header.stripes
    if (header.blob_id, header.index, stripes.shard_bytes) != (shard.blob_id, shard.index, status.st_size):
        return None
    suffix = str(shard.blob_id)[-SUFFIX_CHARACTERS:]
    geometry = stripes.profile.k, stripes.profile.m, stripes.size, stripes.segment_bytes
    return store.store_id, suffix, shard.blob_id, shard.index, *geometry, status.st_mtime


class CollectedFiles:
    """The snapshot files of this machine together with those that other nodes have reported.

    The connection must be in autocommit mode, and must not be the one that the tables are loaded with.
    """

    def __init__(self, local: ShardFiles, connection: Connection, node_id: str) -> None:
        self._local = local
        self._connection = connection
        self._node_id = node_id

    def pieces(self) -> set[tuple[str, int]]:
        return self._local.pieces() | set(self._connection.execute("SELECT DISTINCT prefix, piece FROM recovery_file"))

    def read(self, prefix: str, piece: int) -> Iterator[bytes]:
        yield from self._local.read(prefix, piece)
        query = "SELECT content FROM recovery_file WHERE prefix = %s AND piece = %s AND node_id <> %s"
        for (content,) in self._connection.execute(query, [prefix, piece, self._node_id], binary=True):
            yield content
