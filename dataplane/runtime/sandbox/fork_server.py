"""Manages a fork server: a process that preloads libraries and forks a child for each task.

`fork_loop.py` implements the server's side.
"""

from __future__ import annotations

import asyncio
import logging
import os
import socket
import subprocess
import sys
from pathlib import Path
from typing import Final

logger = logging.getLogger("dataplane.runtime.sandbox.fork_server")

_ROOT: Final = Path(__file__).parents[3]


class ForkServer:
    """A handle on a fork server, which is started for the first task. `module` must run `fork_loop.run_fork_server`."""

    def __init__(self, module: str) -> None:
        self._module = module
        self._process: subprocess.Popen[bytes] | None = None
        self._channel: socket.socket | None = None

    async def close(self) -> None:
        """Stop the fork server. Running tasks exit on their own once their connections are closed."""
        if self._channel is not None:
            self._channel.close()
        if self._process is not None:
            await asyncio.to_thread(self._process.wait)

    async def connect(self) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Fork a process for one task, and return a connection to it."""
        ours, theirs = socket.socketpair()
        with theirs:
            if self._channel is None or (self._process is not None and self._process.poll() is not None):
                self._start()
            assert self._channel is not None
            socket.send_fds(self._channel, [b"q"], [theirs.fileno()])
        return await asyncio.open_unix_connection(sock=ours)

    def _start(self) -> None:
        if self._channel is not None:
            logger.warning("%s exited; restarting it", self._module)
            self._channel.close()
        self._channel, theirs = socket.socketpair()
        with theirs:
            # Do not inherit the node's environment, which contains secrets.
            self._process = subprocess.Popen(  # noqa: S603  a module of ours
                [sys.executable, "-P", "-m", self._module],
                stdin=theirs.fileno(),
                stdout=subprocess.DEVNULL,
                cwd="/",
                env={"PYTHONPATH": str(_ROOT), "PATH": os.defpath, "LANG": "C.UTF-8"},
            )
