"""Revocation and the rotation of the certificate authority, over real TLS connections but without etcd and Patroni."""

from __future__ import annotations

import asyncio
import dataclasses
from contextlib import closing, suppress
from pathlib import Path

import pytest
from django.core.management import CommandError

from anvil_durability.cluster import authority, protocol
from anvil_durability.cluster.authority import AuthorityState, Phase, advance_rotation
from anvil_durability.cluster.certificates import (
    CertificateAuthority,
    key_fingerprint,
    load_certificate,
    load_key,
    split_pem,
)
from anvil_durability.cluster.database.routing.relay import Stream
from anvil_durability.cluster.database.routing.tunnel import CONNECTION_ERRORS, TlsContexts, open_tunnel
from anvil_durability.cluster.database.state import DatabaseState
from anvil_durability.cluster.membership import ClusterError, ClusterFiles, require_membership
from anvil_durability.cluster.protocol import EnrollmentServer, MemberRemoved
from anvil_durability.cluster.renewal import refresh, refresh_in_background
from anvil_durability.cluster.revocations import RemovedMember, Revocations
from anvil_durability.cluster.tokens import parse_token
from anvil_durability.durable_files import write_private
from control.models import ClusterMember
from control.services.topology import cluster_members
from tests.integration.enrollment.test_exchange import ORIGIN, Machines, run
from tests.integration.enrollment.test_exchange import machines as machines  # noqa: PLC0414
from tests.support.waiting import wait_until


@pytest.fixture
def files(machines: Machines, monkeypatch: pytest.MonkeyPatch) -> list[ClusterFiles]:
    """The files of three database nodes and a storage node, of which only the first runs."""
    monkeypatch.setattr("anvil_durability.cluster.agent._ROUND_SECONDS", 0.2)
    machines.init()
    for number in (1, 2, 3):
        machines.join(number)
    return [machines.files(number) for number in range(4)]


def rotate(files: ClusterFiles, steps: int = len(Phase)) -> None:
    for _ in range(steps):
        advance_rotation(files, AuthorityState.load(files).revision)


def test_nodes_that_missed_two_rotations_catch_up_unless_they_were_removed(files: list[ClusterFiles]) -> None:
    old_key = files[0].ca_key.read_bytes()
    cluster_members.remove_member("node-3", origin=ORIGIN)
    rotate(files[0], 2 * len(Phase))
    refresh(files[1].layout)
    refresh_in_background(files[3].layout)
    wait_until(files[3].authority.exists, "the storage node catches up")
    for each in (files[1], files[3]):
        assert each.ca_certificate.read_bytes() == files[0].ca_certificate.read_bytes()
        load_certificate(each.certificate).verify_directly_issued_by(CertificateAuthority.load(files[1]).certificate)
    assert old_key not in files[1].ca_key.read_bytes()
    assert not files[3].ca_key.exists()
    with pytest.raises(MemberRemoved):
        refresh(files[2].layout)
    node = require_membership(files[0].layout).node
    request = protocol.sign(load_key(files[2].key), {"operation": "rotate-authority", "revision": 2 * len(Phase)})
    with pytest.raises(MemberRemoved):
        protocol.call((node.address, node.enrollment_port), request, None, 60)


def test_an_authority_without_an_endorsement_is_not_followed(files: list[ClusterFiles]) -> None:
    rotate(files[0], 2 * len(Phase))
    state = AuthorityState.load(files[0])
    with authority.files_lock(files[0]):
        authority.install_authority(files[0], dataclasses.replace(state, history=state.history[::2]), None, None)
    with pytest.raises(ClusterError, match="certificate verify failed"):
        refresh(files[3].layout)


@pytest.mark.parametrize("name", ["ca.crt", "node.crt", "authority.json"])
def test_an_interrupted_step_is_repeated(files: list[ClusterFiles], name: str) -> None:
    def fail(path: Path, content: bytes) -> None:
        if path.name == name:
            raise OSError
        write_private(path, content)

    for count in (2, 2, 1):
        for step in (lambda: rotate(files[0], 1), lambda: refresh(files[1].layout)):
            with pytest.MonkeyPatch.context() as patch, suppress(OSError):
                patch.setattr(authority, "write_private", fail)
                step()
            TlsContexts(files[1])
            step()
        for each in files[:2]:
            load_certificate(each.certificate).verify_directly_issued_by(CertificateAuthority.load(each).certificate)
            assert len(split_pem(each.ca_certificate.read_bytes())) == count


@pytest.mark.parametrize("steps", [2, 4])
def test_only_new_tokens_work_and_the_cluster_keeps_its_id(machines: Machines, steps: int) -> None:
    old = machines.init()[0]
    rotate(machines.files(0), steps)
    with pytest.raises(ClusterError, match="Create a new token"):
        machines.join(1, old)
    assert machines.join(1, parse_token(machines.token().encode())).cluster_id == old.cluster_id
    assert machines.files(1).ca_certificate.read_bytes() == machines.files(0).ca_certificate.read_bytes()


def test_a_rotation_does_not_begin_with_a_stopped_database_node_or_an_old_version(
    files: list[ClusterFiles], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("STORAGE_PATH", str(files[0].layout.root))
    with pytest.raises(CommandError, match=r"do not respond: .*node-2, node-3\. "):
        run("cluster_rotate_ca", "--wait=0")
    node = require_membership(files[3].layout).node
    old_version = EnrollmentServer((node.address, node.enrollment_port), files[3], lambda _: {"time": 0})
    try:
        with pytest.raises(CommandError, match=r"node-4\. Upgrade them"):
            run("cluster_rotate_ca")
    finally:
        old_version.stop()
    assert not files[0].authority.exists()
    assert "valid" in {token["state"] for token in run("cluster_list_tokens")}


def test_a_removal_revokes_certificates_after_the_handover_and_can_be_undone(files: list[ClusterFiles]) -> None:
    def wait_for(*numbers: int) -> None:
        serials = {load_certificate(files[number].certificate).serial_number for number in numbers}
        wait_until(lambda: Revocations.load(files[0]).serials == serials, f"the machines {numbers} are revoked")

    DatabaseState(hosts=(require_membership(files[1].layout).node,)).save(files[0].layout)
    for name in ("node-2", "node-4"):
        cluster_members.remove_member(name, origin=ORIGIN)
    wait_for(3)
    DatabaseState().save(files[0].layout)
    wait_for(1, 3)
    ClusterMember.objects.filter(name="node-4").update(removed_at=None)
    wait_for(1)


async def echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with closing(writer), suppress(OSError):
        while await reader.readline():
            writer.write(b"\n")


async def assert_ends(stream: Stream) -> None:
    with closing(stream[1]), suppress(ConnectionError):
        assert await asyncio.wait_for(stream[0].read(), 60) == b""


@pytest.mark.filterwarnings("ignore::ResourceWarning")
def test_only_the_tunnels_of_members_stay_open(machines: Machines, files: list[ClusterFiles]) -> None:
    machines.stop(0)
    server, *clients = map(TlsContexts, files)
    node, keys = require_membership(files[0].layout).node, [key_fingerprint(load_key(files[1].key).public_key())]

    async def check() -> None:
        with closing(
            await asyncio.start_server(server.guard(echo), node.address, node.postgres_port, ssl=server.server)
        ):
            member, removed, unknown = [await open_tunnel(each, node, "report") for each in clients]
            with authority.files_lock(files[0]):
                Revocations({"node-3": RemovedMember("", [])}, keys).save(files[0])
            server.reload()
            await assert_ends(removed)
            with pytest.raises(CONNECTION_ERRORS):
                await open_tunnel(clients[1], node, "report")
            rotate(files[0])
            server.reload()
            await assert_ends(unknown)
            member[1].write(b"\n")
            assert await member[0].readline() == b"\n"
            member[1].transport.abort()

    asyncio.run(check())
