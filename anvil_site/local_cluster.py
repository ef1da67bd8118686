"""Implements `make cluster`, which runs a trial cluster on this machine with one shared PostgreSQL server.

One directory holds `postgres/`, `secrets/`, `credentials.env`, and each node's storage path, log and env file. The env
file contains all options needed to restart the node manually. This process creates the database and the first app,
starts the nodes as an operator would, and drains them on exit.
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
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from types import FrameType

from anvil_site import __version__
from anvil_site.child_process import make_preexec_fn
from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.option_sources import load_options
from anvil_site.configuration.options import OPTIONS
from anvil_site.databases.postgres import (
    GLOBAL_DATABASE,
    REGIONAL_DATABASE,
    EmbeddedPostgres,
    EmbeddedPostgresError,
    create_databases,
)
from anvil_site.durable_files import create_private, make_private_directory, write_private
from anvil_site.node.database_access import install_deployment, urls_by_alias, use_embedded
from anvil_site.storage_layout import StorageLayout

HOST = "127.0.0.1"
MAX_NODES = 12
"""The maximum number of nodes, which is enough for the widest erasure coding profile."""
PORT_STRIDE = 10
_CONNECTIONS_PER_NODE = 100
"""The number of database connections allowed for a node with one worker."""
_POLL_SECONDS = 0.1
_LOG_LINES = 5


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

    def start(self) -> None:
        """Start the node. Call this from the main thread, so that the node drains when this process dies."""
        environment = {name: value for name, value in os.environ.items() if name not in _variables()}
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(
                [sys.executable, "-m", "anvil_site", "serve"],
                env=environment | {"ENV_FILE": str(self.env_file)},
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
        except (OSError, http.client.HTTPException):
            return False
        finally:
            connection.close()

    def log_tail(self) -> str:
        return "\n".join(self.log.read_text(errors="replace").splitlines()[-_LOG_LINES:])


class LocalCluster:
    """A cluster of nodes on this machine. SIGINT or SIGTERM drains the nodes, and a second signal kills them."""

    def __init__(self, directory: Path, nodes: int, first_port: int) -> None:
        self._layout = StorageLayout(directory)
        self._postgres = EmbeddedPostgres(
            self._layout.postgres, settings={"max_connections": str(nodes * _CONNECTIONS_PER_NODE)}
        )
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
            self._postgres.start()
            self._prepare()
            for node in self._nodes:
                node.start()
            if self._wait_until_ready():
                sys.stdout.write(self._banner())
                sys.stdout.flush()
                self._watch()
        finally:
            self._stop()

    def _on_signal(self, _: int, __: FrameType | None) -> None:
        self._signals += 1

    def _prepare(self) -> None:
        """Create the databases, tables, secrets and first app, and write each node's env file."""
        create_databases(self._postgres.url("postgres"))
        for variable in _variables():  # The shell may have set options for another node.
            os.environ.pop(variable, None)
        urls = self._postgres.url(GLOBAL_DATABASE), self._postgres.url(REGIONAL_DATABASE)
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
            "WORKERS": "1",
        }
        for node in self._nodes:
            own = {
                "STORAGE_PATH": str(node.directory / node.name),
                "API_LISTEN_ADDR": f"{HOST}:{node.ports[0]}",
                "ADMIN_LISTEN_ADDR": f"{HOST}:{node.ports[1]}",
                "CLUSTER_LISTEN_ADDR": node.peer_address,
                "BOOTSTRAP_ADDRS": ",".join(other.peer_address for other in self._nodes if other is not node),
                "INIT_CLUSTER": str(node is self._nodes[0]).lower(),
            }
            text = "".join(f"{name}={value}\n" for name, value in (shared | own).items())
            write_private(node.env_file, text.encode())

    def _wait_until_ready(self) -> bool:
        """Wait until all nodes are ready. Return False if a signal interrupts the wait."""
        waiting = list(self._nodes)
        while waiting and not self._signals:
            for node in self._nodes:
                if node.process is not None and node.process.poll() is not None:
                    raise ClusterStartFailed(f"{node.name} did not start; {node.log} ends with:\n{node.log_tail()}")
            waiting = [node for node in waiting if not node.is_ready()]
            time.sleep(_POLL_SECONDS)
        return not waiting and not self._signals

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
        self._postgres.stop()


def _variables() -> set[str]:
    """Return the environment variables of all options except the LOG_ options."""
    names = {variable for option in OPTIONS for variable in option.variables if not variable.startswith("LOG_")}
    return names | {f"{name}_FILE" for name in names}


def _provision(layout: StorageLayout, first: LocalClusterNode) -> None:
    """Create the tables, a tenant, an app with full permissions and a console user, as a single node does."""
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "anvil_site.settings")
    import django  # noqa: PLC0415 - its settings read the environment

    django.setup()
    from anvil_site.node.start import provisioning  # noqa: PLC0415 - needs Django
    from control.services.origin import AuditOrigin  # noqa: PLC0415
    from dataplane.crypto.keys import KeyRing  # noqa: PLC0415

    options = load_options(os.environ)
    install_deployment(options)
    provisioning.migrate(urls_by_alias(options))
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
    arguments = parser.parse_args(argv)
    try:
        LocalCluster(arguments.directory.absolute(), arguments.nodes, arguments.first_port).run()
    except (ClusterStartFailed, EmbeddedPostgresError, InvalidOptions) as error:
        sys.stderr.write(f"anvil: {error}\n")
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
