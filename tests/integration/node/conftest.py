"""Nodes as real processes, each in a directory and on ports of its own, all ended at the end of the test."""

from __future__ import annotations

import json
import signal
import subprocess
import time
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import boto3
import psycopg
import pytest
from botocore.config import Config

from anvil_durability.databases.postgres import REGIONAL_DATABASE, running_socket_dir, socket_url
from tests.support.node_process import (
    PRESENT,
    Software,
    give_database,
    is_alive,
    node_environment,
    read_credentials,
)
from tests.support.process_tree import children_of, descendants_of, name_of
from tests.support.waiting import wait_until

START_SECONDS = 400.0


class Node:
    """One supervisor and what it started. `through`: a command that ends in becoming the one behind it."""

    def __init__(
        self,
        storage: Path,
        environ: Mapping[str, str] | None = None,
        *flags: str,
        through: Sequence[str] = (),
        from_nothing: bool = False,
        software: Software = PRESENT,
    ) -> None:
        """`from_nothing` leaves all of the first start to the node; else it is given its database (`give_database`)."""
        self.storage = storage
        self.software = software
        self.log = storage.with_suffix(".log")
        storage.parent.mkdir(parents=True, exist_ok=True)
        self.environ = {
            **node_environment(software),
            "STORAGE_PATH": str(storage),
            "API_LISTEN_ADDR": "127.0.0.1:0",
            "ADMIN_LISTEN_ADDR": "127.0.0.1:0",
            "WORKERS": "2",
            **(environ or {}),
        }
        if not from_nothing and "GLOBAL_DATABASE_URL" not in self.environ:
            give_database(storage, software)
        self.started_at = time.monotonic()
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(
                [*through, *software.command("anvil_serve", *flags)],
                cwd="/",
                env=self.environ,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )

    def wait_ready(self, seconds: float = START_SECONDS) -> float:
        """Seconds from the start until /ready said so."""

        def ready() -> bool:
            assert self.process.poll() is None, f"ended with {self.process.returncode}: {self.log_text()}"
            try:
                return self.description["pid"] == self.process.pid and self.get("/ready")[0] == 200
            except OSError, ValueError:
                return False

        wait_until(ready, "the node is ready", seconds)
        return time.monotonic() - self.started_at

    @property
    def description(self) -> dict[str, Any]:
        """The node's `run/node.json`, which is in another store after the first one was lost."""
        files = [Path(path) / "run" / "node.json" for path in (self.storage, *self.environ["STORAGE_PATH"].split(","))]
        document: dict[str, Any] = json.loads(next(filter(Path.exists, files), files[0]).read_bytes())
        return document

    @property
    def credentials(self) -> dict[str, str]:
        return read_credentials(self.storage / "credentials.env")

    def log_text(self) -> str:
        return self.log.read_text(errors="replace")[-4000:]

    def log_lines(self) -> list[dict[str, Any]]:
        return [json.loads(line) for line in self.log.read_text().splitlines() if line.startswith("{")]

    def get(self, path: str, *, url: str = "", timeout: float = 10.0) -> tuple[int, bytes]:
        request = urllib.request.Request((url or self.description["api_url"]) + path)
        try:
            with urllib.request.urlopen(request, timeout=timeout) as reply:
                return reply.status, reply.read()
        except urllib.error.HTTPError as error:
            return error.code, error.read()

    def s3(self) -> Any:
        given = self.credentials
        return boto3.client(
            "s3",
            endpoint_url=self.description["api_url"],
            aws_access_key_id=given["AWS_ACCESS_KEY_ID"],
            aws_secret_access_key=given["AWS_SECRET_ACCESS_KEY"],
            region_name=given["AWS_REGION"],
            config=Config(retries={"total_max_attempts": 1}, connect_timeout=10, read_timeout=30),
        )

    def change_regional_rows(self, statement: str) -> None:
        """Bring the embedded database into a state that no request produces."""
        socket_dir = running_socket_dir(self.storage / "postgres")
        assert socket_dir is not None
        with psycopg.connect(socket_url(socket_dir, REGIONAL_DATABASE), autocommit=True) as connection:
            assert connection.execute(statement).rowcount

    def children(self) -> dict[str, int]:
        """Pids by name; the database server's backends are not children of ours."""
        return {name: child for child in children_of(self.process.pid) if (name := name_of(child)) and is_alive(child)}

    def descendants(self) -> list[int]:
        return descendants_of(self.process.pid)

    def command(self, *arguments: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            self.software.command(*arguments),
            env=self.environ,
            cwd="/",
            capture_output=True,
            text=True,
            check=check,
            timeout=400,
        )

    def stop(self) -> int:
        if self.process.poll() is None:
            self.process.send_signal(signal.SIGTERM)
        return self.process.wait(400)

    def kill(self) -> None:
        if self.process.poll() is None:
            self.process.kill()
        self.process.wait()


StartNode = Callable[..., Node]


@pytest.fixture
def start_node(tmp_path: Path) -> Iterator[StartNode]:
    """`start_node(name="a", environ={...}, flags=(), from_nothing=False)`; not ready yet when it returns."""
    nodes: list[Node] = []

    def start(
        name: str = "a",
        environ: Mapping[str, str] | None = None,
        flags: tuple[str, ...] = (),
        *,
        from_nothing: bool = False,
    ) -> Node:
        node = Node(tmp_path / name, environ, *flags, from_nothing=from_nothing)
        nodes.append(node)
        return node

    yield start
    for node in nodes:
        node.kill()


@pytest.fixture(scope="module")
def module_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Node]:
    """A ready node with one worker and the default options, shared by the tests of a module."""
    started = Node(tmp_path_factory.mktemp("node") / "a", {"WORKERS": "1"})
    try:
        started.wait_ready()
        yield started
    finally:
        started.kill()
