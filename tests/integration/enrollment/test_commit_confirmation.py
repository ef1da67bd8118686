"""A primary without standbys, for which Patroni accepts the confirmation of any WAL receiver."""

from __future__ import annotations

import os
import signal
import subprocess
from collections.abc import Iterator
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path

import psycopg
import pytest

from anvil_durability.cluster.database.configuration import node_configuration
from anvil_durability.cluster.database.coordinator import count_used_connections
from anvil_durability.cluster.database.gate import LocalSession
from anvil_durability.databases.binaries import find_binaries
from anvil_durability.databases.postgres import EmbeddedPostgres, socket_url
from tests.support.cluster.database_nodes import DatabaseNode, certified_nodes, eventually

_WAITING = "FROM pg_stat_activity WHERE wait_event = 'SyncRep'"


@pytest.fixture(scope="module")
def primary(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DatabaseNode]:
    [node] = certified_nodes(tmp_path_factory.mktemp("primary"), 1)
    server = EmbeddedPostgres(node.layout.postgres, settings={"shared_buffers": "16MB", "autovacuum": "off"})
    server.start()
    try:
        node.query("ALTER SYSTEM SET synchronous_standby_names = 'ANY 1 (*)'")
        server.stop()
        server.start()
        yield node
    finally:
        server.stop()


@contextmanager
def waiting_commit(primary: DatabaseNode) -> Iterator[None]:
    with closing(psycopg.connect(socket_url(primary.files.sockets, "postgres"))) as client:
        client.pgconn.send_query(b"SELECT pg_logical_emit_message(true, 'test', '')")
        eventually(lambda: primary.query(f"SELECT count(*) {_WAITING}"), "the commit waits for a standby")
        try:
            yield
        finally:
            primary.query(f"SELECT pg_terminate_backend(pid, 60000) {_WAITING}")


def test_an_unfinished_copy_confirms_no_commit(primary: DatabaseNode, tmp_path: Path) -> None:
    bootstrap = pytest.importorskip("patroni.postgresql.bootstrap").Bootstrap
    node = primary.record.node
    configuration = node_configuration(primary.files, primary.record, "test", [node], {}, etcd=node, may_lead=True)
    options = bootstrap.process_user_options("basebackup", configuration["postgresql"]["basebackup"], (), pytest.fail)
    command = [find_binaries() / "pg_basebackup", f"--pgdata={tmp_path / 'copy'}", "--wal-method=stream", *options]
    command += ["--max-rate=32k", "--status-interval=1", "--dbname", socket_url(primary.files.sockets, "postgres")]
    with waiting_commit(primary), subprocess.Popen(command, start_new_session=True) as copying:
        try:
            eventually(lambda: primary.query("SELECT max(write_lsn) FROM pg_stat_replication"), "the WAL streams")
            for _ in range(2):  # The second report proves that the server has acted on the first.
                primary.query("SELECT pg_logical_emit_message(false, 'test', '')")
                end = primary.query("SELECT pg_switch_wal()")
                query = f"SELECT max(write_lsn) >= '{end}' FROM pg_stat_replication"
                eventually(partial(primary.query, query), "the copy has received the segment")
            assert primary.query(f"SELECT count(*) {_WAITING}") == 1
        finally:
            os.killpg(copying.pid, signal.SIGKILL)


def test_commits_that_wait_for_a_standby_do_not_raise_the_connection_limit(primary: DatabaseNode) -> None:
    session = LocalSession(primary.files.sockets)
    with waiting_commit(primary):
        eventually(lambda: count_used_connections(session) == 1, "only the counting session counts")
    with pytest.raises(psycopg.OperationalError):
        session.query(b"SELECT pg_terminate_backend(pg_backend_pid())")
