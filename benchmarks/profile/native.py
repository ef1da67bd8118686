"""Profiles CPU time by stage and by native symbol, if `perf` is installed and permitted."""

from __future__ import annotations

import re
import shutil
import signal
import subprocess
import sys
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

SAMPLES_PER_SECOND = 499
MISSING = "Stages and native symbols need perf: install linux-perf (Debian), linux-tools-generic (Ubuntu) or perf."
DATABASE_PROCESSES = ("postgres", "pg_", "etcd")
KERNEL_STAGES = {
    "sockets": "sock_|tcp_|net_rx_action",
    "files": "ext4|xfs|btrfs|filemap|generic_file|filename_|path_openat",
    "page faults": "page_fault",
}
"""The functions on a kernel stack that identify each stage. The first match counts."""
LIBRARY_STAGES = {
    "hashes, encryption and TLS": "libcrypto|libssl|_rust|lanes|blake3|awscrt",
    "parity and shard checksums": "isal|xxhash|erasurecode|_coder",
    "copies and the rest of libc": r"libc\.",
    "Python": "python",
}
_FRAME = re.compile(r"^\s+[0-9a-f]+ (.*) \((.*)\)$", re.MULTILINE)


@dataclass(slots=True)
class NativeProfile:
    """CPU seconds by stage and by symbol."""

    stages: dict[str, float] = field(default_factory=lambda: defaultdict(float))
    symbols: dict[str, float] = field(default_factory=lambda: defaultdict(float))


@contextmanager
def recording(file: Path, pids: set[int]) -> Iterator[None]:
    """Run `perf` during the block."""
    if shutil.which("perf") is None:
        print(MISSING, file=sys.stderr)
        yield
        return
    command = ["perf", "record", "-q", "-g", "-e", "cpu-clock", "-F", str(SAMPLES_PER_SECOND)]
    with subprocess.Popen([*command, "-o", file, "-p", ",".join(map(str, pids))]) as perf:
        try:
            yield
        finally:
            perf.send_signal(signal.SIGINT)


def read_profile(file: Path) -> NativeProfile:
    """Sum the samples of a recording. The result is empty if there is none."""
    profile = NativeProfile()
    if not file.exists():
        return profile
    command = ["perf", "script", "-i", str(file), "--no-inline", "-F", "comm,ip,sym,dso"]
    for sample in subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False).stdout.split("\n\n"):
        if innermost := _FRAME.search(sample):
            symbol, library = innermost[1], Path(innermost[2]).name
            profile.stages[_stage_of(sample.strip(), library)] += 1 / SAMPLES_PER_SECOND
            profile.symbols[f"{library} {symbol}"] += 1 / SAMPLES_PER_SECOND
    return profile


def _stage_of(sample: str, library: str) -> str:
    """Classify a sample, which consists of the name of its process and its stack."""
    if sample.startswith(DATABASE_PROCESSES):
        return "PostgreSQL and etcd"
    if library.startswith("[kernel"):
        return _first_match(KERNEL_STAGES, sample) or "wake-ups and the rest of the kernel"
    return _first_match(LIBRARY_STAGES, library) or "other libraries"


def _first_match(stages: dict[str, str], text: str) -> str | None:
    return next((stage for stage, pattern in stages.items() if re.search(pattern, text)), None)
