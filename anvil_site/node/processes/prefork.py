"""Forks a node's children from one process that has imported their code, which saves CPU time and memory.

The supervisor has threads, so it cannot fork them itself. When the preloader has imported the code, the supervisor
sends it the environment, the server keys and the descriptors. The preloader forks one process for each child and
reports their PIDs. The supervisor then kills the preloader and adopts those processes as a Linux subreaper. Each waits
on its socket until the supervisor starts it, and exits if the socket is closed first.

Modules must not start threads, open connections or draw random values on import, because the children would share them.
They must not read options on import either, because the preloader does not have them yet.

The fork server of `multiprocessing` would remain between the supervisor and its children, as another process that can
fail.
"""

from __future__ import annotations

import contextlib
import itertools
import json
import os
import signal
import socket
import sys
import tempfile
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from anvil_durability.child_process import adopting_orphans, die_with_parent, python_environment
from anvil_site.configuration.wrapped_keys import export_server_keys, import_server_keys
from anvil_site.node.processes.child import ChildProcess
from anvil_site.node.processes.preloader import PRELOADER

_LENGTH_BYTES = 4
_IMPORT_STEWARD = "import-steward"

_Plan = Sequence[tuple[list[str], Sequence[int], int]]
"""The arguments, inherited descriptors and start socket of each child, with the supervisor's descriptor numbers."""


def preload_steward() -> None:
    """Let a running preloader also import the steward's code, for a node that has to wait for its database anyway."""
    if (preloader := PRELOADER.channel) is not None:
        with contextlib.suppress(OSError):  # The steward then imports its code itself.
            _send(preloader, _IMPORT_STEWARD)


def prefork(children: Sequence[ChildProcess], tls_directory: Path | None, wait_readable: Callable[[int], bool]) -> None:
    """Give each child a forked process for its first start.

    `wait_readable` waits for a descriptor and returns False to give up. In that case, or if the preloader fails, the
    children are left unchanged and start as separate programs. Call this from the main thread.
    """
    if (preloader := PRELOADER.launch(tls_directory)) is None:
        return
    with contextlib.ExitStack() as stack:
        stack.callback(PRELOADER.stop)
        channels = [
            [stack.enter_context(end) for end in socket.socketpair(type=socket.SOCK_SEQPACKET)] for _ in children
        ]
        plan = [
            (child.arguments(remote.fileno()), child.inherited, remote.fileno())
            for child, (_, remote) in zip(children, channels, strict=True)
        ]
        try:
            if not (wait_readable(preloader.fileno()) and _receive(preloader)):
                return
            _send(preloader, [python_environment(), export_server_keys().decode(), plan])
            for descriptor in _descriptors(plan):  # One message can carry only a limited number.
                socket.send_fds(preloader, [b"\0"], [descriptor])
            if not wait_readable(preloader.fileno()):
                return
            pids = _receive(preloader)
        except OSError:
            return
        with adopting_orphans():
            PRELOADER.stop()
        for child, (local, _), pid in zip(children, channels, pids, strict=True):
            child.adopt(pid, local.detach())


def fork_children(supervisor: socket.socket, import_steward: Callable[[], None]) -> list[str]:
    """Fork the children in the preloader. Only a child returns, with its arguments, once the supervisor starts it."""
    supervisor_pid = os.getppid()
    try:
        _send(supervisor, "imported")
        while (message := _receive(supervisor)) == _IMPORT_STEWARD:
            import_steward()
        environ, keys, plan = message
        received = {number: socket.recv_fds(supervisor, 1, 1)[1][0] for number in _descriptors(plan)}
    except ConnectionError, IndexError:  # The supervisor has exited or given up.
        sys.exit(1)
    os.environ.clear()
    os.environ.update(environ)
    tempfile.tempdir = None
    import_server_keys(keys.encode())
    pids = []
    for arguments, inherited, channel in plan:
        if pid := os.fork():
            pids.append(pid)
            continue
        supervisor.close()
        # For example, the steward must not keep the listening sockets open while the workers drain.
        for number in received.keys() - {*inherited, channel}:
            os.close(received[number])
        os.setsid()
        if not os.read(received[channel], 1):
            os._exit(0)
        die_with_parent(supervisor_pid, signal.SIGKILL)
        pairs = itertools.pairwise(["", *arguments])
        return [str(received[int(word)]) if flag.endswith("-fd") else word for flag, word in pairs]
    _send(supervisor, pids)
    supervisor.recv(1)  # Stay the children's parent until the supervisor is ready to adopt them.
    sys.exit(1)


def _descriptors(plan: _Plan) -> list[int]:
    return sorted({descriptor for _, inherited, channel in plan for descriptor in (*inherited, channel)})


def _send(peer: socket.socket, message: object) -> None:
    content = json.dumps(message).encode()
    peer.sendall(len(content).to_bytes(_LENGTH_BYTES) + content)


def _receive(peer: socket.socket) -> Any:
    """Read one message and nothing more, because a buffered read would discard the descriptors that follow it."""

    def read(size: int) -> bytes:
        content = b""
        while len(content) < size:
            if not (chunk := peer.recv(size - len(content))):
                raise ConnectionError("The other process has closed the socket.")
            content += chunk
        return content

    return json.loads(read(int.from_bytes(read(_LENGTH_BYTES))))
