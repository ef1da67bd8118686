"""Profiles CPU time by native library and symbol, if `perf` is installed and permitted."""

from __future__ import annotations

import shutil
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

MAX_LINES = 25
MISSING = "Shares of native libraries need perf: install linux-perf (Debian), linux-tools-generic (Ubuntu) or perf."


@contextmanager
def recording(file: Path, pids: set[int]) -> Iterator[list[str]]:
    """Run `perf` during the block. The yielded list receives the report's lines when the block exits."""
    said: list[str] = []
    program = shutil.which("perf")
    if program is None:
        said.append(MISSING)
        yield said
        return
    command = [program, "record", "-q", "-e", "cpu-clock", "-F", "499", "-o", str(file)]
    log = file.with_suffix(".log")
    with log.open("wb") as output:
        perf = subprocess.Popen([*command, "-p", ",".join(map(str, pids))], stdout=output, stderr=output)
    try:
        yield said
    finally:
        perf.send_signal(signal.SIGINT)
        perf.wait()
    shown = subprocess.run(
        [program, "report", "-i", str(file), "--stdio", "-F", "overhead,dso,symbol", "-t", "|"],
        capture_output=True,
        text=True,
        check=False,
    )
    lines = [line.split("|") for line in shown.stdout.splitlines() if line.strip() and not line.startswith("#")]
    if lines:
        said.append(f"{'native code of all processes, by perf':<100}{'share':>8}")
        said += [
            f"{library.strip()[:35]:<36}{symbol.strip()[4:66]:<64}{share.strip():>8}"
            for share, library, symbol, *_ in lines[:MAX_LINES]
        ]
    else:
        said.append(f"perf recorded nothing: {log.read_text().strip() or shown.stderr.strip()}")
