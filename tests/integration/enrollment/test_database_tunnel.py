"""The tunnel and the router, between a real client and a real PostgreSQL server."""

from __future__ import annotations

import asyncio
import os
import socket
import ssl
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any, cast

import psycopg
import pytest
from psycopg.conninfo import conninfo_to_dict

from anvil_durability.cluster.database.report import AgentReport
from anvil_durability.cluster.database.routing import sessions
from anvil_durability.cluster.database.routing.relay import Stream, relay
from anvil_durability.cluster.database.routing.router import Router
from anvil_durability.cluster.database.routing.tunnel import (
    CONNECTION_ERRORS,
    ReadState,
    TlsContexts,
    TunnelServer,
    open_tunnel,
    request_report,
)
from anvil_durability.cluster.database.state import SERVER_PORT, primary_url, socket_path, standby_url
from anvil_durability.cluster.membership import Member
from anvil_durability.databases.postgres import EmbeddedPostgres
from dataplane.errors import MetadataUnavailable
from dataplane.metadata.database.pool import Connection, MetadataPool
from dataplane.metadata.database.standby_reads import StandbyReader
from dataplane.metadata.database.timeout_connection import SERVER_OPTIONS
from tests.support.cluster.tunnel import certify
from tests.support.waiting import wait_until

GENERATION = 7
# Closing a router abandons the TLS connections that are still shutting down.
pytestmark = pytest.mark.filterwarnings("ignore::ResourceWarning")


class Tunnel:
    def __init__(self, directory: Path, port: int) -> None:
        self.directory = directory
        self.member = Member("first", "127.0.0.1", port - 2)
        self.files = certify(directory, self.member)
        self.has_lease = self.reports_primary = True
        self.term = 0
        self.has_checked_term = False
        self.readable: ReadState | None = None

    def report(self) -> AgentReport:
        return AgentReport(GENERATION, is_primary=self.reports_primary, offers_reads=True)

    def current_term(self) -> int:
        self.has_checked_term = True
        return self.term

    async def read_state(self) -> ReadState | None:
        return self.readable

    def connect(self, term: int = 0) -> psycopg.Connection[Any]:
        self.term, self.readable = term, None
        self.has_lease = self.reports_primary = True
        return psycopg.connect(primary_url(self.directory, "postgres"), autocommit=True)


@pytest.fixture(scope="module")
def tunnel() -> Iterator[Tunnel]:
    with tempfile.TemporaryDirectory() as name, socket.create_server(("127.0.0.1", 0)) as listener:
        tunnel = Tunnel(Path(name), listener.getsockname()[1])
        server, tls = EmbeddedPostgres(tunnel.directory / "postgres"), TlsContexts(tunnel.files)
        server.start()
        path = socket_path(server.socket_dir, SERVER_PORT)
        entrance = TunnelServer(
            tunnel.member,
            path,
            tunnel.report,
            lambda: tunnel.has_lease,
            term=tunnel.current_term,
            read_state=tunnel.read_state,
        )
        with (
            closing(Router(tls, server.socket_dir, GENERATION, entrance)) as remote,
            closing(Router(tls, tunnel.directory, GENERATION)) as local,
        ):
            remote.accept(listener.dup())
            local.configure([tunnel.member], {})
            yield tunnel
        server.stop()


def test_large_values_arrive_intact(tunnel: Tunnel) -> None:
    value = os.urandom(16 << 20)
    with tunnel.connect() as connection:
        assert connection.execute("SELECT %b", [value], binary=True).fetchone() == (value,)


async def test_a_report_is_repeated_in_full_only_for_those_who_ask_for_it(tunnel: Tunnel) -> None:
    reader, writer = stream = await open_tunnel(TlsContexts(tunnel.files), tunnel.member, "report")
    try:
        tunnel.reports_primary = False
        first = await request_report(stream)
        tunnel.reports_primary = True
        assert await request_report(stream, first) == replace(first, is_primary=True)
        writer.write(b"changes\n\n")
        assert await reader.readline() == b"{}\n"
        assert await reader.readline() == tunnel.report().encode()
    finally:
        writer.transport.abort()


@pytest.mark.long
def test_a_slow_primary_admits_all_pools_that_reconnect(tunnel: Tunnel, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each connection takes 3 s: one for the handshake, and two until the server answers."""

    async def slow_handshake(*arguments: Any) -> Stream:
        latency = asyncio.Event()
        asyncio.get_running_loop().call_later(1, latency.set)
        await latency.wait()
        return await open_tunnel(*arguments)

    async def slow_relay(client: Stream, server: Stream, *_barriers: None) -> None:
        transport = cast("asyncio.Transport", server[1].transport)
        transport.pause_reading()
        asyncio.get_running_loop().call_later(2, lambda: transport.is_closing() or transport.resume_reading())
        await relay(client, server)

    tunnel.connect().close()
    monkeypatch.setattr(sessions, "open_tunnel", slow_handshake)
    monkeypatch.setattr(sessions, "relay", slow_relay)
    options: dict[str, Any] = {**SERVER_OPTIONS, **conninfo_to_dict(primary_url(tunnel.directory, "postgres"))}
    clients, deadline = 40, time.monotonic() + 60

    def reconnect() -> bool:
        while time.monotonic() < deadline:
            with suppress(psycopg.OperationalError), psycopg.connect(**options):
                return True
        return False

    with ThreadPoolExecutor(clients) as threads:
        attempts = []
        for _ in range(clients):
            attempts.append(threads.submit(reconnect))
            time.sleep(0.125)  # The pools notice a failure at different times.
    assert sum(attempt.result() for attempt in attempts) == clients


def test_a_primary_without_a_lease_answers_no_read(tunnel: Tunnel) -> None:
    with tunnel.connect() as connection:
        tunnel.has_lease = False
        with pytest.raises(psycopg.OperationalError):
            connection.execute("SELECT 1")


@pytest.mark.parametrize("next_term", [5, 6])
def test_a_session_outlasts_an_expired_grant_only_within_its_term(tunnel: Tunnel, next_term: int) -> None:
    with tunnel.connect(term=5) as connection, ThreadPoolExecutor() as pool:
        tunnel.has_lease = tunnel.has_checked_term = False
        read = pool.submit(lambda: connection.execute("SELECT 1").fetchone())
        wait_until(lambda: tunnel.has_checked_term, "the statement waits at the gate")
        assert not read.done()
        tunnel.term, tunnel.has_lease = next_term, True
        assert read.result() == (1,) if next_term == 5 else isinstance(read.exception(), psycopg.OperationalError)


@pytest.mark.parametrize("later", [None, (8, 100), (7, 101)])
def test_a_standby_answers_only_while_its_state_holds(tunnel: Tunnel, later: ReadState | None) -> None:
    tunnel.connect().close()
    url = standby_url(tunnel.directory, "postgres")
    with pytest.raises(psycopg.OperationalError):
        psycopg.connect(url)
    tunnel.readable = 7, 100
    with psycopg.connect(url, autocommit=True, connect_timeout=60) as connection:
        assert connection.execute("SELECT repeat('x', 3000000)").fetchone() == ("x" * 3_000_000,)
        tunnel.readable = later
        with pytest.raises(psycopg.OperationalError):
            connection.execute("SELECT 1")


async def test_reads_move_to_a_standby_and_back(tunnel: Tunnel) -> None:
    tunnel.connect(term=5).close()
    pool = MetadataPool(primary_url(tunnel.directory, "postgres"), is_measured=False)
    reader = StandbyReader(pool, standby_url(tunnel.directory, "postgres"))
    is_standby = b"SELECT current_setting('transaction_read_only')::bool"
    await pool.open()
    try:
        for is_held in (False, True, True, False):
            tunnel.has_lease, tunnel.readable = not is_held, (7, 100) if is_held else None
            assert await reader.read(is_standby, {}) == [(is_held,)]
    finally:
        await reader.close()
        await pool.close()


@pytest.mark.parametrize("moment", ["before the commit", "during the commit"])
async def test_a_transaction_is_repeated_only_if_it_cannot_have_committed(tunnel: Tunnel, moment: str) -> None:
    tunnel.connect().close()
    pool, attempts = MetadataPool(primary_url(tunnel.directory, "postgres"), is_measured=False), []

    async def work(connection: Connection) -> None:
        attempts.append(connection.info.backend_pid)
        if len(attempts) == 1:
            with tunnel.connect() as other:
                other.execute("SELECT pg_terminate_backend(%s, 60000)", attempts)
        if moment == "before the commit":
            await connection.execute("SELECT 1")

    await pool.open()
    [result] = await asyncio.gather(pool.transaction(work, what="a test"), return_exceptions=True)
    await pool.close()
    assert (len(attempts), type(result)) == (
        (2, type(None)) if moment == "before the commit" else (1, MetadataUnavailable)
    )


def test_a_waiting_client_is_disconnected_from_a_former_primary(tunnel: Tunnel) -> None:
    with tunnel.connect() as connection:
        tunnel.reports_primary = False
        with pytest.raises(psycopg.OperationalError):
            connection.execute("SELECT pg_sleep(60)")


def test_a_cancel_request_does_not_publish_an_unreplicated_commit(tunnel: Tunnel) -> None:
    with tunnel.connect() as writer, tunnel.connect() as reader, ThreadPoolExecutor() as pool:
        notices: list[object] = []
        writer.add_notice_handler(notices.append)
        reader.execute("ALTER SYSTEM SET synchronous_standby_names = 'absent'")
        reader.execute("SELECT pg_reload_conf()")
        wait_until(lambda: writer.execute("SHOW synchronous_standby_names").fetchone() == ("absent",), "the reload")
        reader.execute("CHECKPOINT")  # The checkpointer applies the setting.
        commit = pool.submit(writer.execute, "CREATE TABLE unconfirmed ()")
        try:
            waiting = "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep'"
            wait_until(lambda: reader.execute(waiting).fetchone(), "the commit waits")
            writer.cancel_safe()
            assert reader.execute("SELECT to_regclass('unconfirmed')").fetchone() == (None,)
        finally:
            reader.execute("ALTER SYSTEM RESET synchronous_standby_names")
            reader.execute("SELECT pg_reload_conf()")
        commit.result()
        assert not notices


@pytest.mark.parametrize("fault", ["none", "no certificate", "other cluster", "old generation", "former member"])
def test_only_current_members_are_admitted(tunnel: Tunnel, tmp_path: Path, fault: str) -> None:
    tls = TlsContexts(certify(tmp_path, tunnel.member) if fault == "other cluster" else tunnel.files)
    if fault == "no certificate":
        tls.client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    tls.client.load_verify_locations(tunnel.files.ca_certificate)
    member = replace(tunnel.member, name="former") if fault == "former member" else tunnel.member

    async def is_admitted() -> bool:
        try:
            _, writer = await open_tunnel(tls, member, "replication", GENERATION - (fault == "old generation"))
        except CONNECTION_ERRORS:
            return False
        writer.transport.abort()
        return True

    assert asyncio.run(is_admitted()) == (fault == "none")
