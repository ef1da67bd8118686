"""Runs the nodes and database of `make cluster` as a subprocess.

Like `node_process`, it relies only on the command, its output and `credentials.env`.
"""

from __future__ import annotations

import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.support.node_process import PRESENT, Software, node_environment, read_credentials
from tests.support.ports import free_port_range
from tests.support.waiting import wait_until

START_SECONDS = 400
STOP_SECONDS = 240
PORTS_APART = 10
"""Between two nodes, as the command's help says."""


@dataclass(frozen=True, slots=True)
class LocalCluster:
    process: subprocess.Popen[bytes]
    directory: Path
    ports: tuple[int, ...]
    """Where the nodes serve S3, on 127.0.0.1."""
    said: str
    """What the command printed until all were ready."""

    @property
    def credentials(self) -> dict[str, str]:
        return read_credentials(self.directory / "credentials.env")

    def interrupt(self) -> int:
        """As Ctrl-C ends it; its exit status."""
        self.process.send_signal(signal.SIGINT)
        return self.process.wait(STOP_SECONDS)


@contextmanager
def local_cluster(
    directory: Path, nodes: int, *, shared_database: bool = True, first_port: int = 0, software: Software = PRESENT
) -> Iterator[LocalCluster]:
    """Its data lies under `directory`, which need not exist."""
    first, output = first_port or free_port_block(nodes), directory.with_suffix(".said")
    command = [software.python, "-m", "anvil_site.local_cluster", "--nodes", str(nodes)]
    command += ["--directory", str(directory), "--first-port", str(first)]
    command += ["--shared-database"] if shared_database else []
    with output.open("wb") as said:
        process = subprocess.Popen(command, cwd=software.root, env=node_environment(software), stdout=said, stderr=said)
    try:
        wait_until(
            lambda: process.poll() is not None or "are ready" in output.read_text(),
            "the nodes are ready",
            START_SECONDS,
        )
        assert process.poll() is None, output.read_text()
        ports = tuple(first + PORTS_APART * number for number in range(nodes))
        yield LocalCluster(process, directory, ports, output.read_text())
    finally:
        try:
            process.send_signal(signal.SIGINT)
            process.wait(STOP_SECONDS)
        finally:
            process.kill()
            process.wait()


def free_port_block(nodes: int) -> int:
    """Return the first of the consecutive ports that this many nodes need."""
    return free_port_range(nodes * PORTS_APART)
