"""A node of a test cluster, with its host, data directory and current process.

Tests can kill, pause or partition it, fill its drive, skew its clock, and restart it on its existing data.
"""

from __future__ import annotations

import contextlib
import json
import shutil
import signal
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from anvil_site.node.cluster.membership_feed import feed_path, fetch_view
from gossip.view import MemberView
from tests.integration.node.conftest import Node
from tests.support.cluster.network import Host
from tests.support.node_process import PRESENT, is_alive
from tests.support.ports import free_ports
from tests.support.process_tree import signal_all
from tests.support.s3_node import App
from tests.support.snapshots import object_files
from tests.support.waiting import wait_until

API_PORT, ADMIN_PORT, CLUSTER_PORT = 50051, 50052, 7443
START_SECONDS = 240.0
"""Several start at once, on a machine that may be busy with other tests."""
END_SECONDS = 60.0
_WITH_NAMES = ("unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"')
"""Becomes the command behind it, which finds the cluster's host names; this machine's own file is untouched."""


class Member:
    """`start()`, `wait_ready()`, then faults; `app` signs for the cluster's first app."""

    def __init__(self, host: Host, directory: Path, names: Path, options: Mapping[str, str]) -> None:
        """`names`: a file as /etc/hosts, read at each start. `options`: what all nodes share."""
        self.host = host
        self.directory = directory
        self.names = names
        ports = [API_PORT, ADMIN_PORT, CLUSTER_PORT] if host.namespace else free_ports(3)
        self.url = f"http://{host.address}:{ports[0]}"
        self.cluster_address = f"/ip4/{host.address}/udp/{ports[2]}/quic-v1"
        self.options = {
            "API_LISTEN_ADDR": f"{host.address}:{ports[0]}",
            "ADMIN_LISTEN_ADDR": f"{host.address}:{ports[1]}",
            "CLUSTER_LISTEN_ADDR": self.cluster_address,
            "PUBLIC_API_ADDR": self.url,
            "WORKERS": "1",
            **options,
        }
        self.access: Mapping[str, str] = {}
        """An app's `client_id` and `client_secret`, as the command that made it printed them."""
        self.software = PRESENT
        self._node: Node | None = None

    # -- life

    @property
    def node(self) -> Node:
        assert self._node is not None, f"{self.host.name} was not started"
        return self._node

    def start(self, *flags: str, clock: str = "") -> None:
        """As `software` is now. `clock`: how much its clock is ahead ("+90s") or behind ("-2m"); skips without
        libfaketime."""
        options = {**self.options, **(clock_options(clock) if clock else {})}
        through = (*_WITH_NAMES, str(self.names)) if self.host.namespace is not None else ()
        with self.host.entered():
            self._node = Node(self.directory, options, *flags, through=through, software=self.software)

    def wait_ready(self) -> None:
        self.node.wait_ready(START_SECONDS)

    @property
    def is_running(self) -> bool:
        return self._node is not None and self._node.process.poll() is None

    def is_answering(self, path: str) -> bool:
        try:
            return self.node.get(path, url=self.url, timeout=5)[0] == 200
        except OSError:
            return False

    def stop(self) -> int:
        """As SIGTERM ends it; its exit status."""
        return self.node.stop()

    def kill(self) -> None:
        """All its processes at once, as when the power goes."""
        node = self.node
        pids = [node.process.pid, *self.node.descendants()]
        signal_all(pids, signal.SIGKILL)
        node.kill()
        wait_until(lambda: not any(map(is_alive, pids)), f"{self.host.name} is dead", END_SECONDS)

    def end(self) -> None:
        """Whatever state it is in. For the end of a test."""
        if self._node is not None:
            self.kill()

    @contextmanager
    def paused(self) -> Iterator[None]:
        """None of its processes runs inside the block; its connections stay open."""
        pids = [self.node.process.pid, *self.node.descendants()]
        signal_all(pids, signal.SIGSTOP)
        try:
            yield
        finally:
            signal_all(pids, signal.SIGCONT)

    def sees(self) -> dict[str, MemberView]:
        """The members of its cluster as it sees them, by node id."""
        view = fetch_view(feed_path(self.node.description["socket_dir"]), END_SECONDS)
        return {member.node_id: member for member in view.members}

    # -- who asks it

    @property
    def app(self) -> App:
        return self.app_of(self.access)

    def app_of(self, issued: Mapping[str, str], *, timeout_seconds: float = 60.0) -> App:
        """Requests to this node by an app, as `apps_create` printed it."""
        region = self.options.get("REGION", "us-east-1")
        return App(self.url, region, issued["client_id"], issued["client_secret"], timeout_seconds=timeout_seconds)

    def anvil(self, *arguments: str) -> Any:
        """What an `anvil` command on this host prints, from JSON."""
        done = self.node.command(*arguments, "--format", "json", check=False)
        assert done.returncode == 0, f"{arguments}: {done.stderr[-2000:]}"
        return json.loads(done.stdout)

    # -- drives

    @property
    def shards(self) -> list[Path]:
        """The shard files of objects, in all its stores."""
        stores = self.options.get("STORAGE_PATH", str(self.directory)).split(",")
        return sorted(object_files(map(Path, stores)))


@contextmanager
def full(drive: Path) -> Iterator[None]:
    """Nothing fits on the drive inside the block. It must be a small one of its own (`small_drive`)."""
    assert drive.is_mount(), f"{drive} is no drive of its own"
    ballast = drive / "ballast"
    with ballast.open("wb", buffering=0) as file, contextlib.suppress(OSError):
        while True:
            file.write(bytes(64 << 10))
    try:
        yield
    finally:
        ballast.unlink()


@contextmanager
def read_only(drive: Path) -> Iterator[None]:
    subprocess.run(["mount", "-o", "remount,ro", str(drive)], check=True, capture_output=True)
    try:
        yield
    finally:
        subprocess.run(["mount", "-o", "remount,rw", str(drive)], check=True, capture_output=True)


def clock_options(offset: str) -> dict[str, str]:
    """Only what the time of day is: timers and deadlines go on as they did."""
    if shutil.which("faketime") is None:
        pytest.skip("another clock needs faketime, which is not installed")
    found = subprocess.run(
        ["faketime", "-f", offset, "printenv", "LD_PRELOAD"], check=True, capture_output=True, text=True
    )
    return {
        "LD_PRELOAD": found.stdout.strip(),
        "FAKETIME": offset,
        "FAKETIME_DONT_FAKE_MONOTONIC": "1",
        "FAKETIME_FORCE_MONOTONIC_FIX": "0",  # Otherwise threads that wait for Python's lock occupy a core.
        "PYTHONPATH": str(Path(__file__).parents[1] / "skewed_clock"),
    }
