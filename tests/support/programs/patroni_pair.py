"""Runs two PostgreSQL servers on 127.0.0.1, with Patroni and etcd to elect the primary."""

from __future__ import annotations

import json
import os
import secrets
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final
from urllib.request import urlopen

import psycopg

from anvil_durability.child_process import make_preexec_fn, unprivileged_account
from anvil_durability.databases.binaries import find_binaries
from anvil_durability.databases.postgres import create_databases
from tests.support.ports import free_ports
from tests.support.waiting import wait_until

START_SECONDS: Final = 120
FAILOVER_SECONDS: Final = 120
SETTINGS: Final = {
    "scope": "anvil",
    "bootstrap": {
        "dcs": {
            "ttl": 20,
            "loop_wait": 2,
            "retry_timeout": 5,
            "synchronous_mode": True,
            "postgresql": {"use_pg_rewind": True, "parameters": {"max_connections": 200, "wal_log_hints": "on"}},
        },
        "initdb": [{"encoding": "UTF8"}, {"locale": "C.UTF-8"}],
    },
}
"""As the manual has them, but for the patience: the primary is dead after 20 s without a word."""


class _Member:
    """A server with its Patroni."""

    def __init__(self, patroni: Path, folder: Path, name: str, etcd: str, passwords: dict[str, str]) -> None:
        folder.mkdir()
        self.port, self._api_port = free_ports(2)
        self._command = [str(patroni), str(folder / "patroni.json")]
        self._folder = folder
        self._process: subprocess.Popen[bytes] | None = None
        self.account = unprivileged_account()
        own = {"name": name, "etcd3": {"hosts": etcd}, "restapi": self._at(self._api_port)}
        server = {
            **self._at(self.port),
            "data_dir": str(folder / "data"),
            "bin_dir": str(find_binaries()),
            "pgpass": str(folder / "pgpass"),
            "authentication": {kind: {"username": kind, "password": password} for kind, password in passwords.items()},
            "pg_hba": [
                "local all all trust",
                "host all all 127.0.0.1/32 scram-sha-256",
                "host replication replication 127.0.0.1/32 scram-sha-256",
            ],
            "parameters": {"unix_socket_directories": str(folder), "max_connections": 200},
        }
        Path(self._command[1]).write_text(json.dumps({**SETTINGS, **own, "postgresql": server}))
        if self.account is not None:
            for path in (folder, Path(self._command[1])):
                os.chown(path, self.account.uid, self.account.gid)

    @staticmethod
    def _at(port: int) -> dict[str, str]:
        return {"listen": f"127.0.0.1:{port}", "connect_address": f"127.0.0.1:{port}"}

    def start(self) -> None:
        prepare = make_preexec_fn(signal.SIGTERM, self.account, search_all_paths=True)
        with (self._folder / "log").open("ab") as log:
            self._process = subprocess.Popen(self._command, stdout=log, stderr=log, preexec_fn=prepare)  # noqa: PLW1509

    def role(self) -> str:
        """`primary`, `sync_standby` or `replica`; "" while it has none."""
        assert self._process is not None
        assert self._process.poll() is None, "Patroni has ended"
        try:
            with urlopen(f"http://127.0.0.1:{self._api_port}/patroni", timeout=5) as reply:
                found = json.load(reply)
        except OSError:
            return ""
        if found.get("state") != "running":
            return ""
        return "sync_standby" if found.get("sync_standby") else str(found["role"])

    def kill(self) -> None:
        """As a machine that loses its power: Patroni and the server at once."""
        assert self._process is not None
        pid_file = self._folder / "data" / "postmaster.pid"
        os.kill(self._process.pid, signal.SIGKILL)
        self._process.wait()
        os.kill(int(pid_file.read_text().splitlines()[0]), signal.SIGKILL)

    def stop(self) -> None:
        if self._process is not None:
            self._process.terminate()
            self._process.wait(60)

    def log(self) -> str:
        return (self._folder / "log").read_text(errors="replace")[-4000:]


class PatroniPair:
    def __init__(self, patroni: Path, folder: Path) -> None:
        client_port, peer_port = free_ports(2)
        self._client, peer = f"http://127.0.0.1:{client_port}", f"http://127.0.0.1:{peer_port}"
        self._etcd_command = [
            *("etcd", "--data-dir", str(folder / "etcd"), "--log-level", "error"),
            *("--listen-client-urls", self._client, "--advertise-client-urls", self._client),
            *("--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer),
            *("--initial-cluster", f"default={peer}"),
        ]
        self._passwords = {kind: secrets.token_hex(8) for kind in ("superuser", "replication")}
        address = f"127.0.0.1:{client_port}"
        self.members = [_Member(patroni, folder / name, name, address, self._passwords) for name in ("db1", "db2")]

    def start(self) -> None:
        self._etcd = subprocess.Popen(self._etcd_command, preexec_fn=make_preexec_fn(signal.SIGTERM))  # noqa: PLW1509
        for member in self.members:
            member.start()
        self.wait_for_both()
        create_databases(self.url("postgres"))

    def wait_for_both(self) -> None:
        wait_until(
            lambda: sorted(member.role() for member in self.members) == ["primary", "sync_standby"],
            "one is the primary and the other confirms its commits",
            START_SECONDS,
        )

    def url(self, database: str) -> str:
        servers = ",".join(f"127.0.0.1:{member.port}" for member in self.members)
        return f"postgresql://superuser:{self._passwords['superuser']}@{servers}/{database}?target_session_attrs=read-write"

    def lose_primary(self) -> None:
        """Patroni promotes the other one once it misses this; then this one comes back, and follows."""
        [primary] = [member for member in self.members if member.role() == "primary"]
        [other] = [member for member in self.members if member is not primary]
        began = time.monotonic()
        primary.kill()
        wait_until(lambda: other.role() == "primary", "the standby is promoted", FAILOVER_SECONDS)
        print(f"promoted after {time.monotonic() - began:.0f} s")
        primary.start()

    def stop(self) -> None:
        for member in self.members:
            member.stop()
        self._etcd.terminate()
        self._etcd.wait()


@contextmanager
def patroni_pair(patroni: Path, folder: Path) -> Iterator[PatroniPair]:
    """`patroni`: the program."""
    assert shutil.which("etcd"), "etcd is not installed; on Debian: apt-get install etcd-server"
    pair = PatroniPair(patroni, folder)
    try:
        pair.start()
        yield pair
    except AssertionError, psycopg.Error:
        print(*(member.log() for member in pair.members), sep="\n")
        raise
    finally:
        pair.stop()
