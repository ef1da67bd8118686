"""Implements `make cluster`, which runs a trial cluster on this machine.

Where etcd and Patroni are installed, the nodes are set up by `anvil cluster init` and `join`. Otherwise they share one
PostgreSQL server, which this process runs. One directory holds `credentials.env` and each node's storage path, log and
env file. The env file contains all options needed to restart the node manually.
"""

from __future__ import annotations

import argparse
import http.client
import os
import secrets
import shlex
import signal
import subprocess
import sys
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from types import FrameType

from anvil_durability.child_process import make_preexec_fn
from anvil_durability.cluster.database.requirements import missing_programs
from anvil_durability.cluster.database.status import read_cluster_database_status
from anvil_durability.cluster.membership import ClusterFiles
from anvil_durability.databases.binaries import OPTION as BINARIES_OPTION
from anvil_durability.databases.binaries import EmbeddedPostgresError, find_binaries, select_binaries
from anvil_durability.databases.configured_urls import urls_by_alias
from anvil_durability.databases.postgres import GLOBAL_DATABASE, REGIONAL_DATABASE, EmbeddedPostgres, create_databases
from anvil_durability.durable_files import create_private, make_private_directory, write_private
from anvil_durability.storage_layout import StorageLayout
from anvil_site import __version__
from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.option_sources import load_options
from anvil_site.configuration.options import OPTIONS
from anvil_site.node.database_access import install_deployment, use_embedded
from anvil_site.node.state.secret_files import ensure_secrets

HOST = "127.0.0.1"
MAX_NODES = 12
"""The maximum number of nodes, which is enough for the widest erasure coding profile."""
PORT_STRIDE = 10
_CONNECTIONS_PER_NODE = 100
"""The number of database connections allowed for a node with one worker."""
_POLL_SECONDS = 0.1
_LOG_LINES = 5
_ADDED_OPTIONS = b"# Each start rewrites the lines above. Add your own options below."
_ANVIL = (sys.executable, "-m", "anvil_site")


class ClusterStartFailed(Exception):
    """The cluster cannot start. The message gives the reason and the log to check."""


@dataclass(slots=True)
class LocalClusterNode:
    """A node of the local cluster. `process` is None before it starts and after it exits."""

    name: str
    directory: Path
    ports: tuple[int, int, int]
    """The API, console and cluster ports."""
    process: subprocess.Popen[bytes] | None = None

    @property
    def url(self) -> str:
        return f"http://{HOST}:{self.ports[0]}"

    @property
    def peer_address(self) -> str:
        return f"/ip4/{HOST}/udp/{self.ports[2]}/quic-v1"

    @property
    def env_file(self) -> Path:
        return self.directory / f"{self.name}.env"

    @property
    def log(self) -> Path:
        return self.directory / f"{self.name}.log"

    @property
    def layout(self) -> StorageLayout:
        return StorageLayout(self.directory / self.name)

    @property
    def is_member(self) -> bool:
        return ClusterFiles(self.layout).record.exists()

    def write_options(self, extra: Mapping[str, str]) -> None:
        options = {
            "STORAGE_PATH": str(self.layout.root),
            "API_LISTEN_ADDR": f"{HOST}:{self.ports[0]}",
            "ADMIN_LISTEN_ADDR": f"{HOST}:{self.ports[1]}",
            "CLUSTER_LISTEN_ADDR": self.peer_address,
            "WORKERS": "1",
            **extra,
        }
        generated = "".join(f"{name}={value}\n" for name, value in options.items()).encode()
        added = self.env_file.read_bytes().partition(_ADDED_OPTIONS)[2] if self.env_file.exists() else b""
        write_private(self.env_file, generated + _ADDED_OPTIONS + (added or b"\n"))

    def run_cluster_command(self, verb: str, *arguments: str, stdin: str = "") -> str:
        """Run `anvil cluster VERB` with the node's options and return its output. Raises `ClusterStartFailed`."""
        command = [*_ANVIL, "cluster", verb, *arguments]
        result = subprocess.run(  # noqa: S603
            command, env=self._environment(), input=stdin, capture_output=True, text=True, check=False
        )
        if result.returncode:
            reason = result.stderr.strip() or "It was interrupted."
            raise ClusterStartFailed(f"`anvil cluster {verb}` failed for {self.name}:\n{reason}")
        return result.stdout

    def start(self) -> None:
        """Start the node. Call this from the main thread, so that the node drains when this process dies."""
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(  # noqa: S603
                [*_ANVIL, "serve"],
                env=self._environment(),
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,  # Ctrl-C must reach only this process, which passes it on.
                preexec_fn=make_preexec_fn(signal.SIGTERM),  # noqa: PLW1509
            )

    def is_ready(self) -> bool:
        connection = http.client.HTTPConnection(HOST, self.ports[0], timeout=5)
        try:
            connection.request("GET", "/ready")
            return connection.getresponse().status == 200
        except OSError, http.client.HTTPException:
            return False
        finally:
            connection.close()

    def log_tail(self) -> str:
        return "\n".join(self.log.read_text(errors="replace").splitlines()[-_LOG_LINES:])

    def _environment(self) -> dict[str, str]:
        inherited = {name: os.environ[name] for name in os.environ.keys() - _variables()}
        return inherited | {"ENV_FILE": str(self.env_file)}


class LocalCluster(ABC):
    """A cluster of nodes on this machine. SIGINT or SIGTERM drains the nodes, and a second signal kills them."""

    def __init__(self, directory: Path, nodes: int, first_port: int) -> None:
        self._layout = StorageLayout(directory)
        self._nodes = [
            LocalClusterNode(f"anvil{number + 1}", directory, (port, port + 1, port + 2))
            for number in range(nodes)
            for port in [first_port + number * PORT_STRIDE]
        ]
        self._signals = 0

    def run(self) -> None:
        """Run the cluster until a signal arrives.

        May raise `ClusterStartFailed`, `EmbeddedPostgresError` or `InvalidOptions`.
        """
        for signum in (signal.SIGINT, signal.SIGTERM):
            signal.signal(signum, self._on_signal)
        try:
            make_private_directory(self._layout.root)
            if self._start():
                sys.stdout.write(self._banner())
                sys.stdout.flush()
                self._watch()
        finally:
            self._stop()

    def _on_signal(self, _: int, __: FrameType | None) -> None:
        self._signals += 1

    @abstractmethod
    def _start(self) -> bool:
        """Start all nodes and wait until they are ready. Return False if a signal interrupts the wait."""

    @abstractmethod
    def _describe_database(self) -> str:
        """Return where the database runs and which failures it survives."""

    def _start_nodes(self, nodes: Sequence[LocalClusterNode]) -> bool:
        for node in nodes:
            node.start()
        return all(self._wait_until(node.is_ready) for node in nodes)

    def _wait_until(self, condition: Callable[[], bool]) -> bool:
        """Wait for a condition while no node exits. Return False if a signal interrupts the wait."""
        while not self._signals and not condition():
            for node in self._nodes:
                if node.process is not None and node.process.poll() is not None:
                    raise ClusterStartFailed(f"{node.name} did not start; {node.log} ends with:\n{node.log_tail()}")
            time.sleep(_POLL_SECONDS)
        return not self._signals

    def _watch(self) -> None:
        """Report nodes that exit. They are not restarted, so that the user can observe the cluster without them."""
        while not self._signals:
            for node in self._nodes:
                if node.process is not None and (status := node.process.poll()) is not None:
                    node.process = None
                    sys.stdout.write(
                        f"{node.name} exited with status {status}. To restart it, in another terminal:\n"
                        f"  anvil serve --env-file {node.env_file}\n"
                    )
                    sys.stdout.flush()
            time.sleep(_POLL_SECONDS)

    def _banner(self) -> str:
        lines = {
            node.name: f"{node.url}   (console http://{HOST}:{node.ports[1]}/admin/, pid {node.process.pid})"
            for node in self._nodes
            if node.process is not None
        }
        lines |= {
            "Database": self._describe_database(),
            "Credentials": f"{self._layout.credentials}   (for any of them)",
            "Logs, options": f"{self._layout.root}/anvil*.log, anvil*.env",
            "Status": f"ENV_FILE={shlex.quote(str(self._nodes[0].env_file))} anvil cluster status",
        }
        width = max(map(len, lines)) + 2
        text = "".join(f"  {name + ':':<{width}} {value}\n" for name, value in lines.items())
        return f"\nAnvil {__version__}, {len(self._nodes)} nodes are ready; Ctrl-C stops them all\n{text}\n"

    def _stop(self) -> None:
        signals_before = self._signals
        running = [node.process for node in self._nodes if node.process is not None]
        for process in running:
            process.terminate()
        while any(process.poll() is None for process in running):
            if self._signals > signals_before:
                for process in running:
                    process.kill()
            time.sleep(_POLL_SECONDS)


class ReplicatedCluster(LocalCluster):
    """A cluster whose first three nodes run the database."""

    def _start(self) -> bool:
        first = self._nodes[0]
        for node in self._nodes:
            node.write_options({})
        if not any(node.is_member for node in self._nodes):
            first.run_cluster_command("init", "--name", first.name, "--no-start")
        members = [node for node in self._nodes if node.is_member]
        joining = [node for node in self._nodes if not node.is_member]
        if not self._start_nodes(members):
            return False
        if first.layout.credentials.exists():
            write_private(self._layout.credentials, first.layout.credentials.read_bytes())
        for node in joining:
            token = members[0].run_cluster_command("token")
            node.run_cluster_command("join", "--token-file", "-", "--name", node.name, "--no-start", stdin=token)
        if not self._start_nodes(joining):
            return False
        if len(self._nodes) >= 3 and not self._wait_until(self._survives_a_failure):
            return False
        return all(self._wait_until(node.is_ready) for node in self._nodes)  # Replication restarts the database.

    def _survives_a_failure(self) -> bool:
        status = read_cluster_database_status(self._nodes[0].layout)
        return status is not None and status.tolerated_failures > 0

    def _describe_database(self) -> str:
        if len(self._nodes) < 3:
            return "on fewer than three nodes: the cluster does not survive the loss of anvil1"
        return "replicated on three nodes: the cluster survives the loss of any one node"


class SharedDatabaseCluster(LocalCluster):
    """A cluster whose nodes use one PostgreSQL server, which this process runs. `advice` is shown in the banner."""

    def __init__(self, directory: Path, nodes: int, first_port: int, advice: str) -> None:
        super().__init__(directory, nodes, first_port)
        self._advice = advice
        self._postgres = EmbeddedPostgres(
            self._layout.postgres, settings={"max_connections": str(nodes * _CONNECTIONS_PER_NODE)}
        )

    def _start(self) -> bool:
        self._postgres.start()
        self._prepare()
        return self._start_nodes(self._nodes)

    def _describe_database(self) -> str:
        return (
            f"one PostgreSQL in {self._layout.postgres}: the cluster does not survive its loss. {self._advice}".strip()
        )

    def _stop(self) -> None:
        super()._stop()
        self._postgres.stop()

    def _prepare(self) -> None:
        """Create the databases, tables, secrets and first app, and write each node's env file."""
        create_databases(self._postgres.url("postgres"))
        for variable in _variables():  # The shell may have set options for another node.
            os.environ.pop(variable, None)
        urls = self._postgres.url(GLOBAL_DATABASE), self._postgres.url(REGIONAL_DATABASE)
        ensure_secrets(self._layout, load_options(os.environ))
        options = use_embedded(self._layout, *urls)
        cluster_secret = self._layout.secrets / "cluster_secret"
        create_private(cluster_secret, secrets.token_urlsafe(48).encode() + b"\n")
        _provision(self._layout, self._nodes[0])
        shared = {
            "GLOBAL_DATABASE_URL": urls[0],
            "REGIONAL_DATABASE_URL": urls[1],
            "JWT_SECRET_FILE": str(self._layout.jwt_secret),
            "ANVIL_SECRET_ENCRYPTION_KEY_FILE": str(self._layout.secret_encryption_key),
            "CLUSTER_SECRET_FILE": str(cluster_secret),
            "REGION": options.region,
            "ENABLE_MDNS": "false",
        }
        for node in self._nodes:
            seeds = ",".join(other.peer_address for other in self._nodes if other is not node)
            node.write_options(shared | {"BOOTSTRAP_ADDRS": seeds, "INIT_CLUSTER": str(node is self._nodes[0]).lower()})


def choose_cluster(directory: Path, nodes: int, first_port: int, *, shared_database: bool) -> LocalCluster:
    """Return the kind of cluster that the directory holds, or else the best one that this machine can run."""
    layouts = {number: StorageLayout(directory / f"anvil{number}") for number in range(1, MAX_NODES + 1)}
    if members := [number for number, layout in layouts.items() if ClusterFiles(layout).record.exists()]:
        if shared_database:
            raise ClusterStartFailed(
                f"{directory} holds a cluster with a replicated database. Pass another --directory."
            )
        return ReplicatedCluster(directory, max(nodes, *members), first_port)
    advice = missing_programs()
    if shared_database or advice or StorageLayout(directory).postgres.exists():
        advice = [] if shared_database else [*advice, "A replicated database needs a new --directory."]
        return SharedDatabaseCluster(directory, nodes, first_port, " ".join(advice))
    return ReplicatedCluster(directory, nodes, first_port)


def _variables() -> set[str]:
    """Return the environment variables of all options except those that apply to the whole machine."""
    names = {variable for option in OPTIONS for variable in option.variables if not variable.startswith("LOG_")}
    names.remove(BINARIES_OPTION)
    return names | {f"{name}_FILE" for name in names}


def _provision(layout: StorageLayout, first: LocalClusterNode) -> None:
    """Create the tables, a tenant, an app with full permissions and a console user, as a single node does."""
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "anvil_site.settings")
    import django  # noqa: PLC0415 - its settings read the environment

    django.setup()
    from anvil_durability.databases.migrate import migrate  # noqa: PLC0415 - needs Django
    from anvil_site.node.start import provisioning  # noqa: PLC0415 - needs Django
    from control.services.origin import AuditOrigin  # noqa: PLC0415
    from dataplane.crypto.keys import KeyRing  # noqa: PLC0415

    options = load_options(os.environ)
    install_deployment(options)
    migrate(urls_by_alias(options))
    endpoints = provisioning.NodeEndpoints(first.url, f"http://{HOST}:{first.ports[1]}/admin/", options.region)
    provisioning.provision(
        layout, endpoints=endpoints, key_ring=KeyRing(*options.secret_keys), origin=AuditOrigin("command:cluster")
    )


def main(argv: Sequence[str] | None = None) -> int:
    parser = argparse.ArgumentParser(
        prog="make cluster", description="Run a test cluster of several nodes on this machine."
    )
    parser.add_argument("--nodes", type=int, default=3, choices=range(1, MAX_NODES + 1), help="number of nodes (3)")
    parser.add_argument("--directory", type=Path, default=Path("data/cluster"), help="directory for all data")
    parser.add_argument(
        "--first-port",
        type=int,
        default=50051,
        help="where the first node serves S3; its console and its peers follow, the next node ten further (50051)",
    )
    parser.add_argument(
        "--shared-database", action="store_true", help="run one PostgreSQL for all nodes, even if etcd is installed"
    )
    arguments = parser.parse_args(argv)
    directory, shared = arguments.directory.absolute(), arguments.shared_database
    try:
        if binaries := os.environ.get(BINARIES_OPTION, "").strip():
            select_binaries(Path(binaries).expanduser().absolute())
        find_binaries()
        choose_cluster(directory, arguments.nodes, arguments.first_port, shared_database=shared).run()
    except (ClusterStartFailed, EmbeddedPostgresError, InvalidOptions) as error:
        sys.stderr.write(f"anvil: {error}\n")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
