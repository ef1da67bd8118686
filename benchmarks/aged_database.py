"""Measures requests and background work on a node whose database has many versions.

    python -m benchmarks.aged_database --versions 50000000

SQL copies the row of one packed object. A fiftieth of the rows are delete markers under one prefix, each above a
noncurrent version, and one key has a five-hundredth of them. Allow 700 bytes of disk for each version.
With --directory, the database is kept, and a later run skips the filling.
"""

from __future__ import annotations

import argparse
import hashlib
import os
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from statistics import median
from typing import Any
from uuid import UUID

import psycopg

from tests.support.console_person import ConsolePerson
from tests.support.crashes.drive_node import DriveNode, drive_node
from tests.support.metadata import rows
from tests.support.node_process import running_node
from tests.support.packs import wait_until_packed
from tests.support.waiting import wait_until

OPTIONS = {"METADATA_SNAPSHOT_INTERVAL_SECONDS": "0"}
ROWS_AT_ONCE = 1_000_000
PATIENCE_SECONDS = 4 * 3600
KEY = "lpad((n / 10000)::text, 6, '0') || '/' || lpad(n::text, 38, '0')"
REQUEST_RECOUNT = "INSERT INTO journal_cursor (name, position_xid, position_id) VALUES ('recount', '0', 0) RETURNING 1"
VERSION_ID = "md5(n::text)::uuid::text"
COMMANDS = {
    "`anvil cluster status`": "cluster status",
    "`anvil admin replication status`": "admin replication status --bucket aged",
}
LIFECYCLE_ACTIONS = {
    "lifecycle pass for noncurrent versions": {"NoncurrentVersionExpiration": {"NoncurrentDays": 1000}},
    "lifecycle pass for current versions": {"Expiration": {"Days": 1000}},
}


@contextmanager
def timed(title: str) -> Iterator[None]:
    began = time.monotonic()
    yield
    print(f"| {title} | {time.monotonic() - began:,.1f} s |", flush=True)


def report_median(title: str, request: Callable[[], object]) -> None:
    seconds = []
    for _ in range(9):
        began = time.monotonic()
        request()
        seconds.append(time.monotonic() - began)
    print(f"| {title} | {median(seconds) * 1000:,.0f} ms |", flush=True)


def copy_seed(connection: psycopg.Connection, count: int, **expressions: str) -> None:
    names = [column.name for column in connection.execute("TABLE seed").description if column.name != "id"]
    query = f"""
        INSERT INTO object_version ({", ".join(names)})
        SELECT {", ".join(expressions.get(name, name) for name in names)}
        FROM seed, (SELECT generate_series(%s::bigint, %s::bigint) AS n) numbers
        """
    for first in range(0, count, ROWS_AT_ONCE):
        connection.execute(query, [first, min(first + ROWS_AT_ONCE, count) - 1])


def fill(node: DriveNode, versions: int) -> None:
    s3, markers, history = node.app.s3(), versions // 50, versions // 500
    s3.create_bucket(Bucket="aged")
    s3.put_object(Bucket="aged", Key="seed", Body=os.urandom(32 << 10))
    s3.put_bucket_versioning(Bucket="aged", VersioningConfiguration={"Status": "Enabled"})
    wait_until_packed(node.databases.regional_url)
    empty = dict.fromkeys(("pack_id", "pack_offset", "pack_checksum", "encryption_key_id", "wrapped_key"), "NULL")
    with psycopg.connect(node.databases.regional_url, autocommit=True) as connection:
        connection.execute("SET session_replication_role = replica")  # The triggers do nothing for packed rows.
        connection.execute("CREATE TEMPORARY TABLE seed AS SELECT * FROM object_version")
        gone = f"'gone/' || {KEY}"
        copy_seed(connection, markers, key=gone, is_current="false")
        copy_seed(connection, markers, key=gone, version_id=VERSION_ID, delete_marker="true", size="0", **empty)
        copy_seed(connection, history, key="'history'", version_id=VERSION_ID, is_current=f"n = {history - 1}")
        copy_seed(connection, versions - 2 * markers - history, key=f"'live/' || {KEY}")
        connection.execute("VACUUM ANALYZE object_version")
        [(size,)] = connection.execute("SELECT pg_total_relation_size('object_version')")
    print(f"| table and indexes, for each version | {size // versions} bytes |", flush=True)


def measure_requests(node: DriveNode) -> None:
    def request(method: str, key: str, query: str = "") -> None:
        reply = node.app.raw(method, f"/aged/{key}", query, body=bytes(1024 if method == "PUT" else 0))
        assert reply.status < 300, reply.body

    oldest, newer = (UUID(hashlib.md5(number, usedforsecurity=False).hexdigest()) for number in (b"0", b"2000"))
    for title, arguments in {
        "GET of 32 KiB": ("GET", f"live/000000/{0:038}"),
        "PUT of 1 KiB": ("PUT", "new"),
        "PUT of the key with many versions": ("PUT", "history"),
        "DELETE of that key": ("DELETE", "history"),
        "GET of its oldest version": ("GET", "history", f"versionId={oldest}"),
        "a page of its versions": ("GET", "", f"key-marker=history&version-id-marker={newer}&versions="),
        "a page of keys": ("GET", "", "list-type=2&prefix=live"),
        "a page of keys behind the delete markers": ("GET", "", "list-type=2"),
    }.items():
        report_median(title, partial(request, *arguments))


def measure_console(directory: Path) -> None:
    with running_node(directory, workers=1, options=OPTIONS) as node:
        person = ConsolePerson(node, node.credentials["ANVIL_ADMIN_USER"], node.credentials["ANVIL_ADMIN_PASSWORD"])

        def show(path: str) -> None:
            assert person.get(path)[0] == 200

        for title, path in {"overview": "", "folders": "control/bucket/objects/aged/?prefix=live/"}.items():
            report_median(f"console: {title}", partial(show, path))


def measure_background_work(node: DriveNode) -> None:
    def query(text: str) -> list[Any]:
        return rows(node.databases.regional_url, text)

    def wait_for(text: str) -> None:
        wait_until(partial(query, text), text, PATIENCE_SECONDS, 0.2)

    for title, command in COMMANDS.items():
        with timed(title):
            node.command(*command.split())
    with timed("a scrub of the one pack"):
        node.command("repair", "run")
        wait_for(
            "SELECT FROM lease WHERE name = 'scrub/1' AND coalesce(cursor ->> 'requested', cursor ->> 'began') IS NULL"
        )
    query(REQUEST_RECOUNT)
    with timed("usage, recounted as after a restore"):
        wait_for("SELECT WHERE NOT EXISTS (SELECT FROM journal_cursor WHERE name = 'recount')")

    for title, action in LIFECYCLE_ACTIONS.items():
        rules = {"Rules": [{"Status": "Enabled", "Filter": {}, **action}]}
        node.app.s3().put_bucket_lifecycle_configuration(Bucket="aged", LifecycleConfiguration=rules)
        query("UPDATE lease SET cursor = NULL WHERE name = 'lifecycle' RETURNING 1")
        node.stop()
        node.start()
        with timed(title):
            wait_for("SELECT FROM lease WHERE name = 'lifecycle' AND cursor ->> 'last' IS NOT NULL")
    node.app.s3().delete_bucket_lifecycle(Bucket="aged")

    query("UPDATE lease SET cursor = NULL WHERE name = 'metadata-snapshot' RETURNING 1")
    node.stop()
    node.start(METADATA_SNAPSHOT_INTERVAL_SECONDS="1")
    with timed("a metadata snapshot"):
        wait_for("SELECT FROM lease WHERE name = 'metadata-snapshot' AND cursor -> 'kept' <> '[]'")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--versions", type=int, default=50_000_000)
    parser.add_argument("--directory", type=Path)
    arguments = parser.parse_args()
    print(f"| | {arguments.versions:,} versions |\n|---|--:|")
    with (
        tempfile.TemporaryDirectory(prefix="anvil-aged-") as name,
        drive_node(directory := arguments.directory or Path(name), 1, OPTIONS) as node,
    ):
        if not node.paths[0].exists():
            directory.mkdir(parents=True, exist_ok=True)
            node.start(PACK_AFTER_SECONDS="0.5")
            fill(node, arguments.versions)
            node.stop()
        measure_console(directory)
        with timed("start"):
            node.start()
        measure_requests(node)
        measure_background_work(node)
        node.stop()


if __name__ == "__main__":
    main()
