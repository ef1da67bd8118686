"""Forks a node's children from one process that has imported their code, which saves CPU time and memory.

The supervisor has threads, so it cannot fork them itself. It starts a preloader, which imports the code, forks one
process for each child and reports their PIDs. The supervisor then kills the preloader and adopts those processes as a
Linux subreaper. Each waits on its socket until the supervisor starts it, and exits if the socket is closed first.

Modules must not start threads, open connections or draw random values on import, because the children would share them.
"""

from __future__ import annotations

import contextlib
import json
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence

from anvil_durability.child_process import adopting_orphans, can_adopt_orphans, die_with_parent, make_preexec_fn
from anvil_site.node.processes.child import ChildProcess

PREFORK_FLAG = "--prefork"
_PLAN_VARIABLE = "ANVIL_PREFORK_PLAN"
_MAX_MESSAGE_BYTES = 1 << 16


def prefork(
    children: Sequence[ChildProcess], environ: Mapping[str, str], secrets: bytes, wait_readable: Callable[[int], bool]
) -> int:
    """Give each child a forked process for its first start, and return the PID that the preloader had, or 0.

    `wait_readable` waits for a descriptor and returns False to give up. In that case, or if the preloader fails, the
    children are left unchanged and start as separate programs. Call this from the main thread.
    """
    if not can_adopt_orphans():
        return 0
    with contextlib.ExitStack() as stack:

        def socket_pair() -> tuple[socket.socket, socket.socket]:
            local, remote = socket.socketpair(type=socket.SOCK_SEQPACKET)
            return stack.enter_context(local), stack.enter_context(remote)

        report, remote_report = socket_pair()
        channels = [(child, *socket_pair()) for child in children]
        plan = [(child.arguments(end.fileno()), child.inherited, end.fileno()) for child, _, end in channels]
        preloader = subprocess.Popen(  # noqa: S603 - our own module
            [*children[0].program, PREFORK_FLAG],
            stdin=subprocess.PIPE,
            env={**environ, _PLAN_VARIABLE: json.dumps([os.getpid(), remote_report.fileno(), plan])},
            pass_fds={remote_report.fileno(), *_descriptors(plan)},
            start_new_session=True,
            preexec_fn=make_preexec_fn(signal.SIGKILL),  # noqa: PLW1509
        )
        stack.callback(preloader.kill)
        remote_report.close()
        assert preloader.stdin is not None
        with contextlib.suppress(BrokenPipeError), preloader.stdin as pipe:
            pipe.write(secrets)
        if wait_readable(report.fileno()) and (message := report.recv(_MAX_MESSAGE_BYTES)):
            with adopting_orphans():
                preloader.kill()
                preloader.wait()
            for (child, channel, _), pid in zip(channels, json.loads(message), strict=True):
                child.adopt(pid, channel.detach())
        return preloader.pid


def fork_children() -> list[str]:
    """Fork the children in the preloader. Only a child returns, with its arguments, once the supervisor starts it."""
    supervisor, report, plan = json.loads(os.environ.pop(_PLAN_VARIABLE))
    pids = []
    for arguments, inherited, channel in plan:
        if pid := os.fork():
            pids.append(pid)
            continue
        # For example, the steward must not keep the listening sockets open while the workers drain.
        for descriptor in {report, *_descriptors(plan)} - {*inherited, channel}:
            os.close(descriptor)
        os.setsid()
        if not os.read(channel, 1):
            os._exit(0)
        die_with_parent(supervisor, signal.SIGKILL)
        return list(arguments)
    os.write(report, json.dumps(pids).encode())
    os.read(report, 1)  # Stay the children's parent until the supervisor is ready to adopt them.
    sys.exit(1)


def _descriptors(plan: Sequence[tuple[list[str], Sequence[int], int]]) -> set[int]:
    return {descriptor for _, inherited, channel in plan for descriptor in (*inherited, channel)}
