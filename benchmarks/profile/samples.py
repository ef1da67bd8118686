"""Starts and stops the profiler (`injected/sitecustomize.py`) in a node's processes, and sums their samples."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.support.node_process import is_alive
from tests.support.waiting import wait_until


def injected(folder: Path) -> dict[str, str]:
    """Return the environment variables that load the profiler into a node."""
    return {"PYTHONPATH": str(Path(__file__).with_name("injected")), "PROFILE_FOLDER": str(folder)}


@contextmanager
def sampling(folder: Path) -> Iterator[dict[str, float]]:
    """Profile the block. The yielded dictionary receives each function's CPU seconds when the block exits."""
    seconds: dict[str, float] = defaultdict(float)
    flag = folder / "sampling"
    flag.touch()
    try:
        yield seconds
    finally:
        flag.unlink()
    wait_until(lambda: not _unwritten(folder), "the processes of the node wrote their samples")
    for file in folder.glob("*.json"):
        for name, nanoseconds in json.loads(file.read_text()).items():
            seconds[name] += nanoseconds / 1e9


def loop_waits(folder: Path) -> list[float]:
    """Return the CPU milliseconds for which each sample's callback waited in an event loop. Call after `sampling`."""
    return [nanoseconds / 1e6 for file in folder.glob("*.waits") for nanoseconds in json.loads(file.read_text())]


def _unwritten(folder: Path) -> list[Path]:
    """Skip processes that never began to sample, such as launchers that have replaced themselves with a program."""
    started = folder.glob("*.started")
    return [file for file in started if is_alive(int(file.stem)) and not file.with_suffix(".json").exists()]
