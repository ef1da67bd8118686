"""The evidence of damage and the turn to replace a copy, on a real etcd."""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator
from contextlib import closing, suppress
from pathlib import Path

import pytest

from anvil_durability.cluster.certificates import revocation_list
from anvil_durability.cluster.database.clients import EtcdClient, ServiceError
from anvil_durability.cluster.database.etcd import EtcdServer
from anvil_durability.cluster.database.routing.tunnel import TlsContexts
from anvil_durability.cluster.database.state import DatabaseFiles
from anvil_durability.cluster.database.upkeep.copy_turn import CopyTurn
from anvil_durability.cluster.database.upkeep.evidence import etcd_error, needs_new_member
from anvil_durability.cluster.membership import ClusterFiles
from anvil_durability.durable_files import write_private
from tests.support.cluster.database_nodes import certified_nodes
from tests.support.waiting import wait_until

pytestmark = pytest.mark.skipif(shutil.which("etcd") is None, reason="etcd is not installed")
Etcd = tuple[EtcdServer, EtcdClient, DatabaseFiles]


@pytest.fixture
def etcd(tmp_path: Path) -> Iterator[Etcd]:
    [node] = certified_nodes(tmp_path, 1)
    files, source = node.files, ClusterFiles(node.layout)
    write_private(files.ca_certificate, source.ca_certificate.read_bytes(), inherit_owner=True)
    write_private(files.certificate, source.certificate.read_bytes() + source.key.read_bytes(), inherit_owner=True)
    write_private(files.revocation_list, revocation_list(source, frozenset()), inherit_owner=True)

    def responds() -> bool:
        with suppress(ServiceError):
            return bool(client.members())
        return False

    with closing(EtcdClient(TlsContexts(source), lambda: [node.record.node], "test")) as client:
        client.timeout_seconds = 60
        server = EtcdServer(files, node.record, "test", client)
        try:
            server.keep_running(())
            wait_until(responds, "etcd has started")
            server.finish_founding()
            yield server, client, files
        finally:
            server.program.stop(0)


def test_only_damaged_files_call_for_a_new_member(etcd: Etcd) -> None:
    server, _, files = etcd
    server.program.stop(60)
    log, database = next(files.etcd.glob("member/wal/*.wal")), files.etcd / "member/snap/db"
    os.truncate(log, 1 << 16)  # The rest is preallocated.

    def error_with(path: Path, offset: int, damage: bytes, mode: int = 0o600) -> str:
        intact = path.read_bytes()
        path.write_bytes(intact[:offset] + damage + intact[offset + len(damage) :])
        path.chmod(mode)
        server.program.restart_at = None
        server.keep_running(())
        wait_until(server.program.has_exited, "etcd has exited")
        path.chmod(0o600)
        path.write_bytes(intact)
        error = etcd_error(server.program.new_output())
        assert error
        return error

    assert not needs_new_member(error_with(log, 0, b"", mode=0))
    assert not needs_new_member(error_with(database, 0, b"", mode=0))
    assert not needs_new_member(error_with(files.certificate, 0, b"x" * 4096))
    assert needs_new_member(error_with(log, 36, b"damage"))
    assert needs_new_member(error_with(log, 0, b"damage"))
    assert needs_new_member(error_with(database, 0, b"x" * 8192))
    assert needs_new_member(error_with(database, 8192, b"x" * 32768))


def test_one_node_has_the_turn_until_it_finishes_or_falls_silent(etcd: Etcd) -> None:
    first, second = CopyTurn("first", etcd[1]), CopyTurn("second", etcd[1])
    assert first.take(0) and not second.take(0)
    second.update(is_finished=True)
    CopyTurn("first", etcd[1]).update(is_finished=False)  # The first node has restarted.
    assert not second.take(1000)
    first.update(is_finished=True)
    assert second.take(1000) and not first.take(1000) and not first.take(1100)
    assert first.take(1120)
