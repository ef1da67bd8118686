"""Samples a node's resource usage as a mapping from series name to value.

The sources are /proc, the store directories, /metrics and the embedded database.
"""

from __future__ import annotations

import os
import urllib.request
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

import psycopg

from anvil_durability.databases.postgres import GLOBAL_DATABASE, REGIONAL_DATABASE, running_socket_dir, socket_url

Sample = dict[str, float]

TABLES = """
    SELECT coalesce(parent.relname, c.relname), sum(pg_table_size(c.oid) - coalesce(pg_total_relation_size(t.oid), 0)),
        sum(pg_indexes_size(c.oid)), sum(coalesce(pg_total_relation_size(t.oid), 0)),
        sum(s.n_live_tup), sum(s.n_dead_tup), count(*)
    FROM pg_stat_user_tables s
    JOIN pg_class c ON c.oid = s.relid
    LEFT JOIN pg_class t ON t.oid = nullif(c.reltoastrelid, 0)
    LEFT JOIN pg_inherits i ON i.inhrelid = c.oid
    LEFT JOIN pg_class parent ON parent.oid = i.inhparent
    WHERE s.schemaname = 'public'
    GROUP BY 1
"""
CATALOGUE = "SELECT sum(pg_total_relation_size(oid)) FROM pg_class WHERE relnamespace = 'pg_catalog'::regnamespace"
SERVER = """
    SELECT (SELECT count(*) FROM pg_ls_waldir()), (SELECT sum(size) FROM pg_ls_waldir()),
        (SELECT sum(pg_database_size(oid)) FROM pg_database), (SELECT count(*) FROM pg_stat_activity)
"""
PARTITIONS = "SELECT inhrelid::regclass::text FROM pg_inherits WHERE inhparent = 'journal'::regclass"
TASKS = "SELECT kind, dead, count(*) FROM task GROUP BY 1, 2"
SHARDS = "SELECT coalesce(sum(cardinality(stores)), 0), count(*) FROM blob"
RECORDS = ("control_auditentry",)
"""The global database's tables that get their own series. The others are small and are summed."""
SERVER_DIRECTORIES = ("pg_multixact", "pg_xact", "pg_subtrans")


FALSE_ALARMS = ("anvil_blob_reads_damaged_total", "anvil_repair_reports_total", "anvil_repair_failures_total")
"""Counters that indicate corruption. They must stay at zero, because the test damages nothing."""
SCRUBBED = "anvil_scrub_shards_total"
COUNTERS = (*FALSE_ALARMS, SCRUBBED, "anvil_orphan_removed_files_total")


@dataclass(frozen=True, slots=True)
class Process:
    name: str
    resident_bytes: int
    shared_bytes: int
    """The part of `resident_bytes` that is file-backed or shared memory."""
    descriptors: int
    threads: int


def processes(root: int) -> Iterator[tuple[int, Process]]:
    """Yield the PID and usage of `root` and each of its descendants."""
    found = _process(root)
    if found is not None:
        yield root, found
        for child in _children(root):
            yield from processes(child)


def process_sample(root: int) -> Sample:
    """Sample memory, file descriptors and threads by process name. PostgreSQL's processes are summed.

    Their shared memory is counted once, because a backend's RSS keeps growing as it touches more shared buffers.
    """
    sample: Sample = {}
    server = []
    for pid, each in processes(root):
        if each.name == "postgres":
            server.append(each)
            continue
        name = "supervisor" if pid == root else each.name.removeprefix("anvil-")
        sample[f"memory/{name}"] = each.resident_bytes
        sample[f"descriptors/{name}"] = each.descriptors
        sample[f"threads/{name}"] = each.threads
    if server:
        private = sum(each.resident_bytes - each.shared_bytes for each in server)
        sample["private memory/postgres"] = private
        sample["memory/postgres"] = private + max(each.shared_bytes for each in server)
        sample["descriptors/postgres"] = sum(each.descriptors for each in server)
        sample["processes/postgres"] = len(server)
    for kind in ("memory", "descriptors"):
        sample[f"{kind}/all"] = sum(value for name, value in sample.items() if name.startswith(f"{kind}/"))
    return sample


def store_sample(stores: Sequence[Path]) -> Sample:
    """Count the files, bytes and directories under `shards` and `tmp` in all stores."""
    sample: Sample = {}
    for name in ("shards", "tmp"):
        files = directories = size = 0
        for store in stores:
            for file_bytes in _walk(store / name):
                if file_bytes is None:
                    directories += 1
                else:
                    files += 1
                    size += file_bytes
        sample |= {f"files/{name}": files, f"bytes/{name}": size, f"directories/{name}": directories}
    return sample


def page_sample(url: str, metrics: Path, log: Path) -> Sample:
    """Scrape /metrics, and return `COUNTERS` and the sizes of the page, its backing files and the log.

    Raises `OSError`.
    """
    with urllib.request.urlopen(f"{url}/metrics", timeout=30) as reply:
        page = reply.read()
    files = [size for size in _walk(metrics) if size is not None]
    sample = {"bytes/metrics page": len(page), "bytes/metrics files": sum(files), "bytes/log": log.stat().st_size}
    return {**sample, **{f"counter/{name}": total for name, total in counters(page.decode(), COUNTERS).items()}}


def counters(page: str, names: Sequence[str]) -> dict[str, float]:
    """Sum each named metric over all its labels. A missing metric is 0."""
    totals = dict.fromkeys(names, 0.0)
    for line in page.splitlines():
        name = line.partition("{")[0].partition(" ")[0]
        if name in totals:
            totals[name] += float(line.rpartition(" ")[2])
    return totals


class DatabaseSampler:
    """Samples a node's embedded PostgreSQL. The sampler's two connections are included in the backend count."""

    def __init__(self, root: Path) -> None:
        """Connect to the server in `root`, the node's first store. Raises `LookupError` if it is not running."""
        socket_dir = running_socket_dir(root / "postgres")
        if socket_dir is None:
            raise LookupError(f"no PostgreSQL answers in {root}/postgres")
        self._data = root / "postgres" / "data"
        self._regional, self._global = (
            psycopg.connect(socket_url(socket_dir, name), autocommit=True)
            for name in (REGIONAL_DATABASE, GLOBAL_DATABASE)
        )

    def sample(self) -> Sample:
        sample: Sample = {}
        for connection in (self._regional, self._global):
            for table, *figures, parts in connection.execute(TABLES).fetchall():
                name = "control" if connection is self._global and table not in RECORDS else table
                for kind, figure in zip(("table", "index", "toast", "rows", "dead rows"), figures, strict=True):
                    sample[f"{kind}/{name}"] = sample.get(f"{kind}/{name}", 0.0) + float(figure)
                if parts > 1:
                    sample[f"partitions/{name}"] = float(parts)
        for directory in SERVER_DIRECTORIES:
            sizes = [size for size in _walk(self._data / directory) if size is not None]
            sample[f"server/{directory}"] = float(sum(sizes))
        for name, connection in (("regional", self._regional), ("global", self._global)):
            sample[f"catalogue/{name}"] = float(self._one(connection, CATALOGUE)[0])
        segments, wal_bytes, database_bytes, backends = self._one(self._regional, SERVER)
        sample |= {
            "wal/segments": float(segments),
            "wal/bytes": float(wal_bytes),
            "database/bytes": float(database_bytes),
            "database/backends": float(backends),
        }
        sample["tasks/waiting"] = sample["tasks/dead"] = 0.0
        for _, dead, count in self._regional.execute(TASKS).fetchall():
            sample["tasks/dead" if dead else "tasks/waiting"] += count
        return sample

    def partitions(self) -> list[str]:
        """Return the names of the journal's partitions."""
        return [row[0] for row in self._regional.execute(PARTITIONS).fetchall()]

    def shards_named(self) -> int:
        """Return the number of shard files that the `blob` table references."""
        return int(self._one(self._regional, SHARDS)[0])

    def close(self) -> None:
        self._regional.close()
        self._global.close()

    @staticmethod
    def _one(connection: psycopg.Connection, query: str) -> tuple[float, ...]:
        row = connection.execute(query).fetchone()
        assert row is not None
        return row


def _process(pid: int) -> Process | None:
    """Return a process's usage, or None if it has exited."""
    try:
        name = Path(f"/proc/{pid}/comm").read_text().strip()
        descriptors = len(os.listdir(f"/proc/{pid}/fd"))
        fields = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
    except FileNotFoundError, ProcessLookupError:
        return None
    if "VmRSS" not in fields:  # The process is a zombie.
        return None
    kilobytes = {key: int(fields[key].split()[0]) for key in ("VmRSS", "RssFile", "RssShmem")}
    shared = kilobytes["RssFile"] + kilobytes["RssShmem"]
    return Process(name, kilobytes["VmRSS"] * 1024, shared * 1024, descriptors, int(fields["Threads"]))


def _children(pid: int) -> list[int]:
    try:
        return [
            int(child)
            for task in os.listdir(f"/proc/{pid}/task")
            for child in Path(f"/proc/{pid}/task/{task}/children").read_text().split()
        ]
    except FileNotFoundError, ProcessLookupError:
        return []


def _walk(directory: Path) -> Iterator[int | None]:
    """Recursively yield each file's size, and None for each directory. Skip entries that are deleted meanwhile."""
    try:
        with os.scandir(directory) as entries:
            for entry in entries:
                if entry.is_dir(follow_symlinks=False):
                    yield None
                    yield from _walk(Path(entry.path))
                    continue
                try:
                    yield entry.stat(follow_symlinks=False).st_size
                except FileNotFoundError:
                    continue
    except FileNotFoundError:
        return
