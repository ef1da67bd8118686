"""A real PgBouncer that pools by transaction, between a test's processes and its PostgreSQL."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from psycopg.conninfo import conninfo_to_dict

from tests.support.ports import free_ports
from tests.support.programs.foreign_programs import Program, accepts, installed, running

_SETTINGS = """\
[databases]
* = host={host} port={server_port}
[pgbouncer]
pool_mode = transaction
listen_addr = {address}
listen_port = {port}
unix_socket_dir =
auth_type = trust
auth_file = {users}
max_client_conn = 500
default_pool_size = {size}
"""


@dataclass(frozen=True, slots=True)
class Pooler:
    program: Program
    user: str
    address: str

    def __call__(self, url: str) -> str:
        """Turns the URL of a database on the server into one that leads through the pooler."""
        return f"postgresql://{self.user}@{self.address}/{conninfo_to_dict(url)['dbname']}"


@contextmanager
def pgbouncer(directory: Path, server_url: str, *, address: str = "127.0.0.1", size: int = 20) -> Iterator[Pooler]:
    """In front of that server.

    `size`: connections to each database. All other settings are those that the package comes with.
    """
    server = conninfo_to_dict(server_url)
    [port] = free_ports(1)
    directory.mkdir(parents=True, exist_ok=True)
    users, settings = directory / "users.txt", directory / "pgbouncer.ini"
    users.write_text(f'"{server["user"]}" ""\n')
    settings.write_text(
        _SETTINGS.format(
            host=server["host"],
            server_port=server.get("port", 5432),
            address=address,
            port=port,
            users=users,
            size=size,
        )
    )
    command = [installed("pgbouncer", "pgbouncer"), str(settings)]
    if os.geteuid() == 0:  # it does not run as root, and a server's socket is its owner's only
        socket_dir = Path(str(server["host"]))
        command[1:1] = ["--user", socket_dir.owner() if socket_dir.is_absolute() else "nobody"]

    with running(command, os.environ, directory / "pgbouncer.log", lambda: accepts(port, address)) as program:
        yield Pooler(program, str(server["user"]), f"{address}:{port}")
