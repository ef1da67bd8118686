"""A supervised child: ready, ended, due again; tied to its parent's life; on bound sockets."""

from __future__ import annotations

import os
import selectors
import signal
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import pytest

from anvil_durability.child_process import UnixAccount, can_traverse, make_preexec_fn
from anvil_site.configuration.option_kinds import ListenAddress
from anvil_site.node.processes.child import ChildProcess
from anvil_site.node.processes.sockets import BindFailed, bind
from tests.support.node_process import is_alive
from tests.support.waiting import wait_until

READY_THEN_SLEEP = "import os, sys, time; os.write(int(sys.argv[-1]), b'ready\\n'); time.sleep(600)"


def child_of(program: str) -> ChildProcess:
    return ChildProcess("c", [sys.executable, "-c", program], inherited=())


def wait_for_word(child: ChildProcess) -> None:
    assert child.ready_fd is not None
    with selectors.DefaultSelector() as selector:
        selector.register(child.ready_fd, selectors.EVENT_READ)
        assert selector.select(20)
    child.read_ready()


def wait_for_exit(child: ChildProcess) -> int:
    told = wait_until(lambda: None if (status := child.exited()) is None else (status,), "the child has ended")
    return int(told[0])


def test_a_child_signals_readiness_and_its_exit_is_reported_once() -> None:
    child = child_of(READY_THEN_SLEEP)
    child.start(os.environ)
    wait_for_word(child)
    assert child.ready
    assert child.exited() is None
    child.send(signal.SIGKILL)
    assert wait_for_exit(child) == -signal.SIGKILL
    assert child.exited() is None
    assert not child.ready
    assert child.was_ready


def test_a_child_that_exits_before_signalling_is_not_ready() -> None:
    child = child_of("raise SystemExit(3)")
    child.start(os.environ)
    wait_for_word(child)
    assert not child.ready
    assert wait_for_exit(child) == 3
    assert not child.was_ready


def test_the_restart_delay_grows_after_repeated_exits() -> None:
    child = child_of("raise SystemExit(1)")
    delays = []
    for _ in range(3):
        child.start(os.environ)
        assert child.restart_at is None
        wait_for_exit(child)
        child.close_pipe()
        assert child.restart_at is not None
        delays.append(child.restart_at - time.monotonic())
    assert delays[0] < 0.05
    assert delays[0] < delays[1] < delays[2] < 1.0


def test_a_child_dies_with_its_parent(tmp_path: Path) -> None:
    parent = (
        "import os, sys, time; from anvil_site.node.processes.child import ChildProcess\n"
        f"child = ChildProcess('c', [sys.executable, '-c', {READY_THEN_SLEEP!r}], inherited=())\n"
        "child.start(os.environ); os.read(child.ready_fd, 9); print(child.pid, flush=True); time.sleep(600)"
    )
    with subprocess.Popen([sys.executable, "-c", parent], stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        pid = int(process.stdout.readline())
        process.kill()
    wait_until(lambda: not is_alive(pid), "the child ends with its parent")


def test_a_bound_socket_refuses_connections_until_it_listens() -> None:
    bound = bind(ListenAddress("127.0.0.1", 0), "API_LISTEN_ADDR")
    with bound.socket:
        assert bound.address.port > 0
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(("127.0.0.1", bound.address.port), timeout=5)
        bound.socket.listen()
        socket.create_connection(("127.0.0.1", bound.address.port), timeout=5).close()
        with pytest.raises(BindFailed, match=r"Cannot bind API_LISTEN_ADDR 127\.0\.0\.1:"):
            bind(bound.address, "API_LISTEN_ADDR")


def test_a_wildcard_address_is_shown_as_a_loopback_url() -> None:
    with bind(ListenAddress("0.0.0.0", 0), "API_LISTEN_ADDR").socket as everywhere:
        port = everywhere.getsockname()[1]
    bound = bind(ListenAddress("0.0.0.0", port), "API_LISTEN_ADDR")
    with bound.socket:
        assert bound.url() == f"http://127.0.0.1:{port}"


def test_a_host_that_does_not_exist_cannot_be_bound() -> None:
    with pytest.raises(BindFailed, match="ADMIN_LISTEN_ADDR"):
        bind(ListenAddress("203.0.113.1", 0), "ADMIN_LISTEN_ADDR")


def test_directory_traversal_is_checked_by_mode_bits() -> None:
    stranger = UnixAccount("stranger", 54321, 54321)
    with tempfile.TemporaryDirectory(dir="/tmp") as name:  # pytest's own directories are private.
        root = Path(name)
        for folder, mode in ((root, 0o755), (root / "open", 0o755), (root / "closed", 0o700)):
            folder.mkdir(exist_ok=True)
            folder.chmod(mode)
        (root / "open" / "x").touch()
        (root / "direct").symlink_to("open/x")
        (root / "closed" / "back").symlink_to("../open")
        (root / "detour").symlink_to("closed/back/x")
        allowed = [each for each in ("open/x", "direct", "closed/x", "detour") if can_traverse(root / each, stranger)]
    assert allowed == ["open/x", "direct"]


@pytest.mark.skipif(os.geteuid() != 0, reason="only root has capabilities to give")
def test_an_unprivileged_child_finds_its_files_below_a_private_home(tmp_path: Path) -> None:
    """Also by access(2), as initdb looks for the server."""
    closed = tmp_path / "home"
    closed.mkdir(mode=0o700)
    (closed / "postgres").write_bytes(b"")
    program = "import os, sys; print(os.getuid(), os.access(sys.argv[1], os.R_OK), os.access(sys.argv[2], os.W_OK))"
    for search, found in ((True, "True"), (False, "False")):
        child = subprocess.run(
            ["/usr/bin/env", "python3", "-c", program, str(closed / "postgres"), str(closed)],
            preexec_fn=make_preexec_fn(signal.SIGKILL, UnixAccount("stranger", 54321, 54321), search_all_paths=search),
            env={"PATH": "/usr/bin:/bin"},
            capture_output=True,
            text=True,
            check=False,
        )
        assert child.stdout.split() == ["54321", found, "False"], child.stderr
