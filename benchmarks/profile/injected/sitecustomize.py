"""A sampling profiler that `make bench NAME=profile` loads into a node's processes through PYTHONPATH.

While the file `sampling` exists in PROFILE_FOLDER, a sample is taken every few milliseconds of CPU time. Each thread's
CPU time since the previous sample is attributed to its current function, and native code to its caller. Every process
imports this module, so it must use only the standard library.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import signal
import sys
import threading
import time
from collections import Counter
from pathlib import Path
from types import FrameType

ROOT = f"{Path(__file__).resolve().parents[3]}/"
TESTS = f"{ROOT}tests/"
LOOP = "anvil_site/node/processes/entry.py"
"""Samples whose innermost Anvil frame is in this file are attributed to the event loop."""
IDLE = "concurrent/futures/thread.py"
CPU_SECONDS = 0.004
LOOK_SECONDS = 0.05

spent: Counter[str] = Counter()
"""The CPU nanoseconds attributed to each function."""
clocks: dict[int, int] = {}
waits: list[int] = []
"""The CPU nanoseconds that the event loop used between each sample and a callback that the sample scheduled."""


def _name_of(frame: FrameType) -> str:
    """Return the name of the innermost Anvil function on the stack, or else the innermost frame's file."""
    caller: FrameType | None = frame
    while caller is not None:
        path = caller.f_code.co_filename
        if path.startswith(ROOT) and "site-packages" not in path and not path.startswith(TESTS):
            place = path.removeprefix(ROOT)
            return "event loop" if place == LOOP else f"{place} {caller.f_code.co_qualname}"
        caller = caller.f_back
    return "/".join(Path(frame.f_code.co_filename).parts[-3:])


def _sample(_signal: int, here: FrameType | None) -> None:
    # Referring to this function's own frame would form a cycle that keeps the interrupted code's buffers alive.
    for thread, frame in (sys._current_frames() | {threading.get_ident(): here}).items():
        now = time.clock_gettime_ns(time.pthread_getcpuclockid(thread))
        used = now - clocks.get(thread, now)
        clocks[thread] = now
        if used and frame is not None and not (name := _name_of(frame)).endswith(IDLE):
            spent[name] += used
    with contextlib.suppress(RuntimeError):  # The main thread runs no event loop.
        asyncio.get_running_loop().call_soon_threadsafe(_record_wait, time.thread_time_ns())


def _record_wait(scheduled_at: int) -> None:
    waits.append(time.thread_time_ns() - scheduled_at)


def _serve(folder: Path) -> None:
    here = folder / f"{os.getpid()}.here"
    here.touch()
    flag = folder / "sampling"
    while folder.exists():
        if flag.exists():
            here.with_suffix(".started").touch()
            signal.setitimer(signal.ITIMER_PROF, CPU_SECONDS, CPU_SECONDS)
            while flag.exists():
                time.sleep(LOOK_SECONDS)
            signal.setitimer(signal.ITIMER_PROF, 0)
            here.with_suffix(".waits").write_text(json.dumps(waits))
            written = here.with_suffix(".written")
            written.write_text(json.dumps(dict(spent)))
            written.rename(here.with_suffix(".json"))
        time.sleep(LOOK_SECONDS)


def _start() -> None:
    threading.Thread(target=_serve, args=(Path(folder),), name="profile", daemon=True).start()


if folder := os.environ.get("PROFILE_FOLDER"):
    signal.signal(signal.SIGPROF, _sample)
    _start()
    os.register_at_fork(after_in_child=_start)
