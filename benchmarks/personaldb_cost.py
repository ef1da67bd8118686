"""Measures PersonalDB commits, catch-up syncs, and syncs of large files with one changed row.

    python -m benchmarks.personaldb_cost [--commits 1000] [--megabytes 100 1000]

Syncs run the `anvil` command, so their time and memory include its startup.
"""

from __future__ import annotations

import argparse
import os
import sqlite3
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import NamedTuple

import apsw

from anvil.personaldb.engine.http_group import HttpGroup
from anvil.personaldb.format.entries import EntryKind, sha256
from anvil.s3.connection import S3Connection
from anvil.s3.endpoints import Endpoint
from anvil.s3.request_signing import Credential
from benchmarks.relation_cost import cpu_seconds
from benchmarks.watch_cost import percentile
from tests.support.node_process import ROOT, RunningNode, compile_once, running_node

ROW_BYTES = 1000
PHONES = 9
SCHEMA = "CREATE TABLE notes (id INTEGER PRIMARY KEY, body BLOB)"


class Cost(NamedTuple):
    seconds: float
    of_client: float
    of_node: float
    mib: int

    def row(self, what: str) -> str:
        return f"| {what} | {self.seconds:.2f} s | {self.of_client:.2f} s | {self.of_node:.2f} s | {self.mib} MiB |"


class Client:
    """A simulated device that runs `anvil personaldb` in its own folder."""

    def __init__(self, node: RunningNode, folder: Path) -> None:
        folder.mkdir()
        self.path, self._node = folder / "notes.db", node
        self._environment = {**os.environ, **node.credentials, "AWS_ENDPOINT_URL": node.url}
        compile_once(self._environment)

    def sql(self, text: str) -> None:
        with closing(sqlite3.connect(self.path)) as database, database:
            database.execute(text)

    def show(self, what: str, *arguments: str) -> None:
        print(self.run(*arguments).row(what), flush=True)

    def run(self, *arguments: str) -> Cost:
        command = [sys.executable, str(ROOT / "manage.py"), "personaldb", *arguments]
        of_node, began = cpu_seconds(self._node), time.monotonic()  # Read the CPU time first, because that is slow.
        process = subprocess.Popen(command, cwd=self.path.parent, env=self._environment, stdout=subprocess.DEVNULL)
        _, status, used = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
        assert process.returncode == 0, f"{command} failed"
        seconds, spent = time.monotonic() - began, used.ru_utime + used.ru_stime
        of_node = cpu_seconds(self._node) - of_node
        return Cost(seconds, spent, of_node, used.ru_maxrss >> 10)


def main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--commits", type=int, default=1000)
    parser.add_argument("--megabytes", type=int, nargs="*", default=[100])
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        folder.chmod(0o755)
        with running_node(folder / "d1", workers=1) as node:
            connection = S3Connection(Endpoint(node.url, node.region, Credential(node.access_key, node.secret_key, "")))
            connection.request("PUT", "/team")
            print("| | wall | CPU of the client | CPU of the node | memory of the client |\n|---|--:|--:|--:|--:|")
            measure_commits(node, folder, HttpGroup(connection, "team/notes"), arguments.commits)
            for megabytes in arguments.megabytes:
                measure_large(node, folder, megabytes)


def measure_commits(node: RunningNode, folder: Path, group: HttpGroup, commits: int) -> None:
    laptop, *phones = (Client(node, folder / f"device-{number}") for number in range(1 + PHONES))
    laptop.sql(SCHEMA)
    laptop.show("a new group", "create", "notes.db", "--group", group.name)
    joining = sorted(phone.run("sync", "notes.db", "--group", group.name) for phone in phones)
    print(joining[PHONES // 2].row("a new device"))
    database = apsw.Connection(":memory:")
    database.execute(SCHEMA)
    head, _ = group.entries(10**17)
    index, previous = head.index, head.hash

    def commit() -> None:
        nonlocal index, previous
        session = apsw.Session(database, "main")
        session.attach()
        database.execute("INSERT INTO notes (body) VALUES (randomblob(4096))")
        changes = session.changeset()
        session.close()
        entry = group.submit(index + 1, previous, EntryKind.CHANGESET, changes)
        assert entry is not None
        index, previous = index + 1, sha256(entry.statement)

    timed(commit, 20)  # Warm up, because the first commits start a process.
    of_client, of_node = time.process_time(), cpu_seconds(node)
    took = timed(commit, commits)
    of_client, of_node = time.process_time() - of_client, cpu_seconds(node) - of_node
    for share in (50, 95):
        each = " | ".join(f"{spent * 1000 / commits:.1f} ms" for spent in (of_client, of_node))
        print(f"| commit of 4 KiB, p{share} of {commits:,} | {percentile(took, share) * 1000:.1f} ms | {each} | |")
    catching_up = sorted(phone.run("sync", "notes.db") for phone in phones)
    print(catching_up[PHONES // 2].row(f"catch-up of {commits + 20:,} entries, median of {PHONES} devices"))
    print(catching_up[-1].row("the slowest of them"), flush=True)


def timed(work: Callable[[], object], count: int) -> list[float]:
    found = []
    for _ in range(count):
        began = time.monotonic()
        work()
        found.append(time.monotonic() - began)
    return found


def measure_large(node: RunningNode, folder: Path, megabytes: int) -> None:
    client = Client(node, folder / f"large-{megabytes}")
    client.sql(SCHEMA)
    client.sql(
        f"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {megabytes * 10**6 // ROW_BYTES}) "
        f"INSERT INTO notes SELECT i, randomblob({ROW_BYTES}) FROM n"
    )
    client.show(f"first sync of {megabytes:,} MB", "create", "notes.db", "--group", f"team/large-{megabytes}")
    for number in (7, 8):
        client.sql(f"UPDATE notes SET body = 'x' WHERE id = {number}")
        client.show(f"sync of {megabytes:,} MB with one changed row", "sync", "notes.db")


if __name__ == "__main__":
    main()
