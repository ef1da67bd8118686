"""Runs a complete node as a `manage.py anvil_serve` subprocess on free ports.

Benchmarks, interoperability tests and conformance suites use it as a black box, through its command line, options and
`credentials.env`.
"""

from __future__ import annotations

import atexit
import functools
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Iterator, Mapping, MutableMapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.support.native_path import native_options
from tests.support.ports import free_ports

ROOT = Path(__file__).resolve().parents[2]
BYTECODE = ROOT / ".cache" / "bytecode"
READY_SECONDS = 400
STOP_SECONDS = 240
POLL_SECONDS = 0.05


@dataclass(frozen=True, slots=True)
class Software:
    """A checkout and the interpreter that has what it needs."""

    root: Path
    python: str

    def command(self, *arguments: str) -> list[str]:
        return [self.python, str(self.root / "manage.py"), *arguments]


PRESENT = Software(ROOT, sys.executable)


def is_alive(pid: int) -> bool:
    try:
        return Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[0] not in ("Z", "X")
    except OSError:
        return False


def node_environment(software: Software = PRESENT) -> dict[str, str]:
    """Return this process's environment with a bytecode cache, and without the settings of its own clients."""
    environment = {
        name: value for name, value in os.environ.items() if not name.startswith(("AWS_", "ANVIL_", "GRPC_"))
    }
    compile_once(environment)
    return {**environment, **(native_options() if software == PRESENT else {})}


def compile_once(environment: MutableMapping[str, str]) -> None:
    """Processes with this environment keep what they compile, whatever it said: else each of them does it anew."""
    environment.pop("PYTHONDONTWRITEBYTECODE", None)
    environment["PYTHONPYCACHEPREFIX"] = str(BYTECODE)


def give_database(storage: Path, software: Software = PRESENT) -> None:
    """Makes a node's first start a short one: puts a migrated database, still empty, where it looks for its own.

    To make it takes a node longer than all the rest of the start, which stays as it is: secrets, users, stores.
    """
    postgres = storage / "postgres"
    if not postgres.exists():
        storage.mkdir(mode=0o700, parents=True, exist_ok=True)
        postgres.mkdir(mode=0o700)
        # As root, the files belong to the account that the server runs under: `cp` keeps that, shutil does not.
        subprocess.run(["cp", "--archive", str(_empty_database(software)), str(postgres / "data")], check=True)


@functools.cache
def _empty_database(software: Software) -> Path:
    """Made once by each test process. The first release made it for any command that needs one, later ones migrate."""
    folder = Path(tempfile.mkdtemp(prefix="anvil-database-"))
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    folder.chmod(0o755)
    for command in ("migrate",) if software == PRESENT else ("showmigrations", "migrate"):
        made = subprocess.run(
            software.command(command),
            cwd=software.root,
            env=node_environment() | {"STORAGE_PATH": str(folder / "d")},
            capture_output=True,
            text=True,
            check=False,
        )
        if not made.returncode:
            return folder / "d" / "postgres" / "data"
    raise NodeFailed(f"no database could be made: {made.stderr[-2000:]}")


class NodeFailed(Exception):
    """The node did not come up; the text is the end of its log."""


@dataclass(frozen=True, slots=True)
class RunningNode:
    """Where a node answers and how to sign for it; `credentials` is what credentials.env says."""

    port: int
    admin_port: int
    pid: int
    storage: tuple[Path, ...]
    log: Path
    credentials: Mapping[str, str]
    environment: Mapping[str, str]
    software: Software = PRESENT

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    @property
    def access_key(self) -> str:
        return self.credentials["AWS_ACCESS_KEY_ID"]

    @property
    def secret_key(self) -> str:
        return self.credentials["AWS_SECRET_ACCESS_KEY"]

    @property
    def region(self) -> str:
        return self.credentials["AWS_REGION"]

    def manage(self, *arguments: str) -> str:
        """Runs a management command against this node and returns what it printed."""
        finished = subprocess.run(
            self.software.command(*arguments),
            cwd=self.software.root,
            env={**self.environment},
            capture_output=True,
            text=True,
            check=False,
        )
        if finished.returncode:
            raise NodeFailed(f"{arguments} ended with {finished.returncode}: {finished.stderr[-2000:]}")
        return finished.stdout


def read_credentials(path: Path) -> dict[str, str]:
    """NAME=value lines as a shell would source them (`export` and quotes are dropped)."""
    found = {}
    for line in path.read_text().splitlines():
        name, equals, value = line.strip().removeprefix("export ").partition("=")
        if equals and not name.startswith("#"):
            found[name] = value.strip("'\"")
    return found


def wait_until_ready(url: str, process: subprocess.Popen[bytes], log: Path) -> None:
    deadline = time.monotonic() + READY_SECONDS
    while time.monotonic() < deadline:
        if process.poll() is not None:
            raise NodeFailed(f"the node ended with {process.returncode}:\n{log.read_text()[-4000:]}")
        try:
            with urllib.request.urlopen(f"{url}/ready", timeout=5):
                return
        except urllib.error.URLError, OSError:
            time.sleep(POLL_SECONDS)
    raise NodeFailed(f"the node was not ready within {READY_SECONDS} s:\n{log.read_text()[-4000:]}")


@contextmanager
def running_node(
    directory: Path,
    *,
    stores: int = 1,
    workers: int = 2,
    options: Mapping[str, str] | None = None,
    software: Software = PRESENT,
    launcher: Sequence[str] = (),
) -> Iterator[RunningNode]:
    """Starts a node with its stores under `directory`, yields it when it is ready, stops it with SIGTERM.

    `options` are environment variables. What an earlier node left in `directory` is used again; a new one is given its
    database. `launcher` is a command that executes its further arguments.
    """
    port, admin_port, cluster_port = free_ports(3)
    storage = tuple(directory / f"d{number}" for number in range(1, stores + 1))
    directory.mkdir(parents=True, exist_ok=True)
    give_database(storage[0], software)
    environment = node_environment(software) | {
        "STORAGE_PATH": ",".join(map(str, storage)),
        "API_LISTEN_ADDR": f"127.0.0.1:{port}",
        "ADMIN_LISTEN_ADDR": f"127.0.0.1:{admin_port}",
        "CLUSTER_LISTEN_ADDR": f"/ip4/127.0.0.1/udp/{cluster_port}/quic-v1",
        "WORKERS": str(workers),
        **(options or {}),
    }
    log = directory / "node.log"
    with log.open("ab") as output:
        process = subprocess.Popen(
            [*launcher, *software.command("anvil_serve")],
            cwd=software.root,
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=subprocess.STDOUT,
        )
    try:
        wait_until_ready(f"http://127.0.0.1:{port}", process, log)
        file = storage[0] / "credentials.env"
        credentials = {} if "CLUSTER_SECRET" in environment and not file.exists() else read_credentials(file)
        yield RunningNode(port, admin_port, process.pid, storage, log, credentials, environment, software)
    finally:
        process.send_signal(signal.SIGTERM)
        try:
            process.wait(STOP_SECONDS)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
