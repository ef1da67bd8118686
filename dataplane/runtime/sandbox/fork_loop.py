"""Implements the fork server behind a `ForkServer`, and the resource limits of the processes that it forks."""

from __future__ import annotations

import gc
import os
import resource
import signal
import socket
from collections.abc import Callable
from typing import Final, NoReturn

MAX_OPEN_FILES: Final = 64


def run_fork_server(serve: Callable[[socket.socket], NoReturn]) -> None:
    """Fork a child that runs `serve` for each task, until standard input is closed.

    Standard input is a socket. Each message on it carries the file descriptor of one task's socket.
    """
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # Let the kernel reap finished tasks.
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # Ignore Ctrl-C; the node stops this process itself.
    channel = socket.socket(fileno=0)
    gc.freeze()
    while True:
        message, descriptors, _flags, _address = socket.recv_fds(channel, 1, 1)
        if not message:
            return
        if os.fork() == 0:
            channel.close()
            serve(socket.socket(fileno=descriptors[0]))
        os.close(descriptors[0])


def set_resource_limits(*, memory_bytes: int, cpu_seconds: int) -> None:
    """Set this process's resource limits, and lower its priority. `memory_bytes` limits its writable memory."""
    os.nice(5)
    for kind, limit in (
        (resource.RLIMIT_DATA, memory_bytes),
        (resource.RLIMIT_CPU, cpu_seconds),
        (resource.RLIMIT_NOFILE, MAX_OPEN_FILES),
        (resource.RLIMIT_FSIZE, 0),
        (resource.RLIMIT_CORE, 0),
    ):
        resource.setrlimit(kind, (limit, limit))
