"""Runs a PostgreSQL primary and a streaming standby, synchronous by default, on 127.0.0.1."""

from __future__ import annotations

import os
import secrets
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import psycopg
from psycopg import sql

from anvil_durability.databases.binaries import find_binaries
from anvil_durability.databases.postgres import EmbeddedPostgres, create_databases
from tests.support.node_process import give_database, is_alive
from tests.support.ports import free_ports
from tests.support.postgres import TEST_SETTINGS
from tests.support.process_tree import children_of, signal_all
from tests.support.waiting import wait_until


class _Server(EmbeddedPostgres):
    """Also as a standby, which is never "ready" for who waits for the primary."""

    def __init__(self, directory: Path, port: int) -> None:
        self.port = port
        self.pid_file = directory / "data" / "postmaster.pid"
        settings = {"listen_addresses": "127.0.0.1", "port": str(port), "max_connections": "100"}
        super().__init__(directory, settings={**TEST_SETTINGS, **settings})

    def _wait_until_ready(self, patience_seconds: float) -> None:
        def answers() -> bool:
            assert self.exit_code() is None, self._log_tail()
            lines = self.pid_file.read_text().splitlines() if self.pid_file.exists() else []
            return len(lines) >= 8 and lines[7].strip() in ("ready", "standby")

        wait_until(answers, "the server answers", patience_seconds)

    def local_url(self, database: str) -> str:
        return f"{self.url(database)}&port={self.port}"

    @contextmanager
    def frozen(self) -> Iterator[None]:
        """Stop all processes of the server inside the block. The kernel keeps its connections open."""
        assert self.pid is not None
        os.kill(self.pid, signal.SIGSTOP)
        children = children_of(self.pid)
        signal_all(children, signal.SIGSTOP)
        try:
            yield
        finally:
            signal_all((*children, self.pid), signal.SIGCONT)

    def kill(self) -> None:
        """With all its processes at once. It can be started again."""
        assert self.pid is not None
        os.kill(self.pid, signal.SIGSTOP)  # so that it makes no more of them
        children = children_of(self.pid)
        signal_all((*children, self.pid), signal.SIGKILL)
        wait_until(lambda: self.exit_code() is not None and not any(map(is_alive, children)), "the server is dead")
        self.stop()


class ServerPair:
    def __init__(self, directory: Path, *, synchronous: bool = True) -> None:
        self._synchronous = synchronous
        first, second = free_ports(2)
        self.primary = _Server(directory / "primary", first)
        self.standby = _Server(directory / "standby", second)
        self._directory = directory
        self._password = secrets.token_hex(8)

    def start(self) -> None:
        self.primary.start()
        create_databases(self.primary.local_url("postgres"))
        with psycopg.connect(self.primary.local_url("postgres"), autocommit=True) as connection:
            role = sql.SQL("ALTER ROLE anvil PASSWORD {}").format(sql.Literal(self._password))
            connection.execute(role)
            self._copy_primary()
            self.standby.start()
            if not self._synchronous:
                return
            connection.execute("ALTER SYSTEM SET synchronous_standby_names = '*'")
            connection.execute("SELECT pg_reload_conf()")
            follows = "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'"
            wait_until(lambda: connection.execute(follows).fetchone() == (1,), "the standby confirms commits")

    def _copy_primary(self) -> None:
        target = self._directory / "standby" / "data"
        target.parent.mkdir(mode=0o700)
        source = ("-h", str(self.primary.socket_dir), "-p", str(self.primary.port), "-U", "anvil")
        command = [str(find_binaries() / "pg_basebackup"), *source, "-D", str(target), "-R", "--checkpoint=fast"]
        subprocess.run(command, check=True, capture_output=True)
        owner = (self._directory / "primary" / "data").stat()
        for path in (target.parent, target, *target.rglob("*")):
            os.chown(path, owner.st_uid, owner.st_gid)

    def url(self, database: str) -> str:
        """Both, in the way of libpq."""
        servers = f"127.0.0.1:{self.primary.port},127.0.0.1:{self.standby.port}"
        return f"postgresql://anvil:{self._password}@{servers}/{database}?target_session_attrs=read-write"

    def lose_primary(self) -> None:
        """At once and for good; the standby is promoted."""
        self.primary.kill()
        self.promote()

    def promote(self) -> None:
        with psycopg.connect(self.standby.local_url("postgres"), autocommit=True) as connection:
            assert connection.execute("SELECT pg_promote()").fetchone() == (True,)

    def stop(self) -> None:
        self.standby.stop()
        self.primary.stop()


@contextmanager
def server_pair(directory: Path, *, synchronous: bool = True, migrated: bool = False) -> Iterator[ServerPair]:
    directory.chmod(0o755)
    if migrated:
        give_database(directory)
        (directory / "postgres").rename(directory / "primary")
    pair = ServerPair(directory, synchronous=synchronous)
    try:
        pair.start()
        yield pair
    finally:
        pair.stop()
