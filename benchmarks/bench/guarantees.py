"""Verifies a server's encryption, redundancy and syncing by observing how it stores one object."""

from __future__ import annotations

import math
import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from benchmarks.bench.process_cost import by_process, settle
from benchmarks.bench.report import table_line
from benchmarks.bench.storage import Guarantees, Storage
from benchmarks.bench.target import Target, TargetRefused

PROBE_BYTES = 4 << 20
_MIN_CHUNK_BYTES = 64 << 10
"""A shared file that has grown by less holds no part of the probe."""
_SYNC = r"(?:sync\(|SYNC, aio_fildes=)"
"""Matches a blocking or an asynchronous sync in the output of strace, up to its descriptor."""
EXPANSION_TOLERANCE = 0.05
METADATA_PATH = re.compile(r"postgres|mirror|meta|filerldb|probe")
"""Matches the files of databases and health checks. Syncing them does not make object data durable."""


@contextmanager
def _tracing_syncs(pids: set[int], log: Path) -> Iterator[bool]:
    """Log the sync calls of the process trees. Yield False if strace is missing or may not attach."""
    if not shutil.which("strace"):
        yield False
        return
    processes = by_process(pids)
    command = ["strace", "-f", "-y", "-e", "trace=fsync,fdatasync,io_submit", "-o", str(log)]
    with subprocess.Popen([*command, *(f"-p{pid}" for pid in processes)], stderr=subprocess.PIPE, text=True) as tracer:
        try:
            assert tracer.stderr is not None
            messages = [tracer.stderr.readline() for _ in processes]
            yield any("attached" in message for message in messages)
        finally:
            tracer.terminate()
            tracer.communicate()


def observe(target: Target, storage: Storage) -> Guarantees:
    """Upload an object. It counts as encrypted if the response says so and no data file contains its plaintext."""
    # A first write may create and sync files that later writes only append to.
    target.call("PUT", "before-guarantees", body=os.urandom(4096))
    settle(target.pids, timeout=3, interval=0.5)
    body, before = os.urandom(PROBE_BYTES), storage.files()
    with tempfile.NamedTemporaryFile("r") as log:
        with _tracing_syncs(target.pids, Path(log.name)) as traced:
            status, headers, content = target.exchange("PUT", "guarantees", body=body)
        synced = re.findall(rf"{_SYNC}\d+<{re.escape(str(storage.folder.resolve()))}/([^>]+)>", log.read())
    if status != 200:
        raise TargetRefused(f"{target.name}: a PUT failed with status {status}: {content[:300]!r}")
    settle(target.pids, timeout=2, interval=0.3)  # A server may respond before it has written the last copy.
    growth = {path: size - before.get(path, 0) for path, size in storage.files().items() if size > before.get(path, 0)}
    has_plaintext = any(body[1000:1032] in path.read_bytes() for path in growth)
    if storage.shared_files:  # The server may be creating and syncing further volumes in the background.
        synced = [path for path in synced if growth.get(storage.folder / path, 0) > _MIN_CHUNK_BYTES]
    data_synced = any(not METADATA_PATH.search(path) and not (storage.folder / path).is_dir() for path in synced)
    return Guarantees(
        encrypted="x-amz-server-side-encryption" in headers and not has_plaintext,
        expansion=sum(growth.values()) / PROBE_BYTES,
        synced=data_synced if traced else None,
    )


def mismatches(claimed: Guarantees, observed: Guarantees) -> Iterator[str]:
    if claimed.encrypted != observed.encrypted:
        yield f"encryption is {_state(observed.encrypted)}, but should be {_state(claimed.encrypted)}"
    if claimed.expansion and not math.isclose(claimed.expansion, observed.expansion or 0, rel_tol=EXPANSION_TOLERANCE):
        yield f"it stores {observed.expansion:.2f} bytes per object byte, but should store {claimed.expansion:.2f}"
    if {claimed.synced, observed.synced} == {True, False}:
        yield f"fsync is {_state(observed.synced)}, but should be {_state(claimed.synced)}"


def verify(targets: list[Target]) -> tuple[list[str], list[str]]:
    """Return a table of the observed guarantees, and a message for each one that differs from its claim."""
    lines = [
        "| server | configuration | encryption | stored bytes per byte | fsync of data | PSS MiB before the run |",
        "|---|---|---|--:|---|--:|",
    ]
    problems = []
    for target in targets:
        if storage := target.storage:
            memory = target.cost(memory=True).pss_mib
            observed = observe(target, storage)
            fields = _state(observed.encrypted), f"{observed.expansion:.2f}", _state(observed.synced), f"{memory:.0f}"
            lines.append(table_line((target.name, storage.description, *fields)))
            problems += [f"{target.name} is not comparable: {text}." for text in mismatches(storage.claimed, observed)]
    return lines, problems


def _state(enabled: bool | None) -> str:
    return {True: "on", False: "off", None: "not verified (needs strace and root)"}[enabled]
