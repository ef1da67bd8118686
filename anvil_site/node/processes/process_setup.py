"""Sets the name, allocator, priority and file limit of a node's child process, before any large import."""

from __future__ import annotations

import argparse
import contextlib
import ctypes
import functools
import gc
import os
import resource
import signal
from collections.abc import Sequence
from pathlib import Path

_PR_SET_NAME = 15
_M_TRIM_THRESHOLD = -1
_M_TOP_PAD = -2
_M_MMAP_THRESHOLD = -3
_M_ARENA_MAX = -8
_MIB = 1 << 20
_BACKGROUND_NICE = 5
"""The nice value of background work.

Under CPU contention it gets a third of the weight of requests, which is enough for leases and gossip.
"""
_MAX_OPEN_FILES = 1 << 17
"""The cap on the open file limit, because some libraries size their tables by that limit."""


def parse_arguments(argv: Sequence[str], *, roles: Sequence[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(description="A child of a node's supervisor.", allow_abbrev=False)
    parser.add_argument("role", choices=roles)
    parser.add_argument("--name", required=True, help="the process's name in logs and metrics")
    parser.add_argument("--ready-fd", type=int, required=True, help="where `ready` is written once it serves")
    parser.add_argument("--api-fd", type=int, help="the inherited socket of S3 and gRPC")
    parser.add_argument("--admin-fd", type=int, help="the inherited socket of the console")
    parser.add_argument("--cluster-fd", type=int, help="the inherited socket for peers: of shards, or of gossip")
    parser.add_argument("--tls-fd", type=int, help="the inherited copy of the last usable certificate and key")
    parser.add_argument("--load-fd", type=int, help="the inherited table of how many connections each worker holds")
    parser.add_argument("--slot", type=int, help="this worker's place in that table, from 0")
    return parser.parse_args(argv)


def open_files_limit() -> int:
    return resource.getrlimit(resource.RLIMIT_NOFILE)[0]


def name_process(name: str) -> None:
    """Set the name that `ps -e` and `top` show."""
    ctypes.CDLL(None).prctl(_PR_SET_NAME, name.encode()[:15], 0, 0, 0)


def prepare_process() -> None:
    # Ignore SIGHUP until the role installs its handler, so that a reload cannot kill a starting process.
    signal.signal(signal.SIGHUP, signal.SIG_IGN)
    _tune_allocator(ctypes.CDLL(None))
    _raise_file_limit()


@functools.cache
def lower_priority() -> None:
    """Lower the CPU priority of all threads of this process below that of requests. Further calls do nothing."""
    threads = [os.getpid()]
    with contextlib.suppress(OSError):  # After a fork, `threading` still reports the parent's ID for the main thread.
        threads = list(map(int, os.listdir("/proc/self/task")))
    for thread in threads:  # On Linux, each has its own priority, which the threads that it starts inherit.
        with contextlib.suppress(OSError):
            os.setpriority(os.PRIO_PROCESS, thread, os.getpriority(os.PRIO_PROCESS, thread) + _BACKGROUND_NICE)
    # Linux divides CPU time among sessions first, and each child runs in its own session.
    with contextlib.suppress(OSError):
        Path("/proc/self/autogroup").write_text(str(_BACKGROUND_NICE))


def _raise_file_limit() -> None:
    """Raise the soft limit on open files to the hard limit or the cap.

    Only programs that use select() need a low one.
    """
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    soft = _MAX_OPEN_FILES if hard == resource.RLIM_INFINITY or hard > _MAX_OPEN_FILES else hard
    resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def _tune_allocator(libc: ctypes.CDLL) -> None:
    """Tune glibc's allocator to reuse large buffers instead of fetching them from the kernel page by page.

    In measurements, this made coding 1 MiB twenty times cheaper. In exchange, memory use stays near its peak until the
    process is idle. A single arena avoids a separate peak per thread (317 instead of 450 MiB with 32 transfers in one
    worker), and causes no contention because threads hold the GIL while they allocate.
    """
    mallopt = getattr(libc, "mallopt", None)
    if mallopt is None:
        return
    mallopt(_M_MMAP_THRESHOLD, 32 * _MIB)
    mallopt(_M_TRIM_THRESHOLD, 256 * _MIB)
    mallopt(_M_TOP_PAD, 64 * _MIB)
    mallopt(_M_ARENA_MAX, 1)


def tune_gc() -> None:
    """Exempt the objects created at startup from garbage collection, and make collections less frequent."""
    gc.collect()
    gc.freeze()
    gc.set_threshold(20_000, 20, 50)


def trim_heap() -> None:
    """Return the memory that a start has left free to the kernel."""
    gc.collect()
    if (trim := getattr(ctypes.CDLL(None), "malloc_trim", None)) is not None:
        trim(ctypes.c_size_t(0))


def notify_ready(descriptor: int) -> None:
    os.write(descriptor, b"ready\n")
    os.close(descriptor)
