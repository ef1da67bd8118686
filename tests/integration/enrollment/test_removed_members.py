"""A removed member stays out through recoveries and rotations, and the operator learns that it still runs."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable
from contextlib import suppress

import pytest
from django.db.models.functions import Now

from anvil_durability.cluster.agent import MemberAgent
from anvil_durability.cluster.certificates import load_certificate, split_pem
from anvil_durability.cluster.database.command_access import find_router
from anvil_durability.cluster.database.report import AgentReport
from anvil_durability.cluster.database.state import DatabaseState, PendingStep
from anvil_durability.cluster.issuer import describe_members
from anvil_durability.cluster.membership import ClusterError, ClusterFiles, Member, Role, TlsFiles, require_membership
from anvil_durability.cluster.protocol import MemberRemoved
from anvil_durability.cluster.renewal import refresh, update_members
from anvil_durability.cluster.revocations import Revocations
from anvil_durability.storage_layout import StorageError, StorageLayout
from anvil_site.cluster import authority_rotation
from anvil_site.cluster.removed_members import find_running
from anvil_site.cluster.shared_options import join_policy
from anvil_site.node.state import majority_loss
from control.models import ClusterMember, Node
from control.services.topology import cluster_members, database_roles, node_lifecycle, regions
from dataplane.errors import InvalidArgument
from tests.integration.enrollment.test_authority import files as files  # noqa: PLC0414
from tests.integration.enrollment.test_authority import rotate
from tests.integration.enrollment.test_exchange import ORIGIN, Machines, join
from tests.integration.enrollment.test_exchange import machines as machines  # noqa: PLC0414
from tests.support.interleaving import interleavings
from tests.support.waiting import wait_until


def remove_second_and_stop(machines: Machines) -> None:
    ClusterMember.objects.filter(name="node-2").update(node_id="id1")
    cluster_members.remove_member("node-2", origin=ORIGIN)
    wait_until(lambda: Revocations.load(machines.files(0)).removed, "the first node lists the removal")
    machines.stop(0)


@pytest.mark.parametrize("source", ["snapshot", "older copy"])
def test_a_removal_survives_a_recovery_and_can_be_undone(
    machines: Machines, files: list[ClusterFiles], source: str
) -> None:
    members = describe_members("node")
    remove_second_and_stop(machines)
    update_members(files[0].layout, members)  # The node has stopped before its record could follow the removal.
    if source == "snapshot":
        ClusterMember.objects.all().delete()
    else:
        ClusterMember.objects.update(removed_at=None)
        DatabaseState(pending=PendingStep.RESET_MEMBERS).save(files[0].layout)
    node = Node.objects.create(node_id="id1", region=regions.create("us-east-1", origin=ORIGIN))
    machines.start(0)
    with pytest.raises(MemberRemoved):
        refresh(files[1].layout)
    with pytest.raises(ClusterError, match="was removed"):
        machines.start(1)
    [removed] = cluster_members.removed_members()
    assert list(removed.certificates) == [f"{load_certificate(files[1].certificate).serial_number:x}"]

    node_lifecycle.cancel_drain(node, origin=ORIGIN)
    assert not cluster_members.removed_members()
    refresh(files[1].layout)


@pytest.mark.parametrize("change", ["removal", "readmission"])
def test_a_change_during_a_round_is_saved_completely_or_not_at_all(
    machines: Machines, files: list[ClusterFiles], change: str
) -> None:
    machines.stop(0)
    policy, row = join_policy(machines.options(0), files[0].layout), ClusterMember.objects.filter(name="node-2")
    before, after = (None, Now()) if change == "removal" else (Now(), None)
    outcomes = set()
    for _ in interleavings(
        lambda: MemberAgent(files[0].layout, policy, "id0")._round(),
        lambda: row.update(removed_at=after),
        prepare=lambda: row.update(node_id="id1", removed_at=before),
    ):
        saved, key = Revocations.load(files[0]), row.get().public_key
        outcomes.add(("node-2" in saved.removed, "id1" in saved.node_ids, key not in saved.member_keys))
    assert outcomes == {(True, True, True), (False, False, False)}


@pytest.mark.usefixtures("files")
def test_a_member_is_not_removed_with_its_node_while_it_receives_the_database_role() -> None:
    node = Node.objects.create(node_id="id3", region=regions.create("us-east-1", origin=ORIGIN))
    row = ClusterMember.objects.filter(name="node-4")

    def remove() -> None:
        with suppress(InvalidArgument):
            database_roles.remove_with_node(node, origin=ORIGIN)

    runs = interleavings(
        remove,
        lambda: database_roles.fill_vacancy("node-4", 5, origin=ORIGIN),
        prepare=lambda: row.update(node_id="id3", role=Role.STORAGE, removed_at=None),
    )
    outcomes = {(row.get().role, cluster_members.is_removed(row.get())) for _ in runs}
    assert outcomes == {(Role.DATABASE, False), (Role.STORAGE, True)}


def test_a_node_that_missed_a_readmission_does_not_undo_it(machines: Machines, files: list[ClusterFiles]) -> None:
    remove_second_and_stop(machines)
    ClusterMember.objects.update(removed_at=None)
    machines.start(0)
    wait_until(lambda: not Revocations.load(files[0]).removed, "the node follows the database")


def test_a_removed_node_is_found_until_it_stops(
    machines: Machines, files: list[ClusterFiles], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("anvil_site.cluster.removed_members._TIMEOUT_SECONDS", 60)
    cluster_id = require_membership(files[0].layout).cluster_id
    machines.start(3)
    assert find_running(cluster_id) == []
    cluster_members.remove_member("node-4", origin=ORIGIN)
    assert find_running(cluster_id) == ["node-4"]
    machines.stop(3)
    assert find_running(cluster_id) == []
    join(dataclasses.replace(machines.candidate(3), layout=machines.files(4).layout), machines.token())
    machines.start(4)
    assert find_running(cluster_id) == [], "its successor at the same address is another member"


def test_commands_on_a_refused_node_give_the_reason(files: list[ClusterFiles], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("anvil_durability.cluster.renewal._TIMEOUT_SECONDS", 60)
    with pytest.raises(StorageError, match="reaches no primary"):
        find_router(files[3].layout)
    cluster_members.remove_member("node-2", origin=ORIGIN)
    rotate(files[0])
    for number, reason in ((1, "was removed from its cluster"), (3, "has replaced its certificate authority")):
        with pytest.raises(StorageError, match=reason):
            find_router(files[number].layout)
    with pytest.raises(ClusterError, match=r"needs no recovery\. The node node-2 was removed"):
        majority_loss._choose_source(files[1].layout, [files[1].layout.root], from_snapshot=True)


def test_a_node_that_is_removed_during_a_rotation_lacks_the_final_key(
    files: list[ClusterFiles], monkeypatch: pytest.MonkeyPatch
) -> None:
    def reports(layout: StorageLayout, _: Iterable[Member]) -> dict[Member, AgentReport]:
        """Answer for the first node's database agent, which does not run here."""
        return {require_membership(layout).node: AgentReport(tls_digest=TlsFiles.read(files[0]).digest)}

    monkeypatch.setattr(authority_rotation, "collect_reports", reports)
    cluster_members.set_role("node-3", Role.STORAGE, origin=ORIGIN)
    rotate(files[0], 1)
    refresh(files[1].layout)
    cluster_members.remove_member("node-2", origin=ORIGIN)
    wait_until(lambda: len(require_membership(files[0].layout).database_members) == 1, "one database node is left")
    authority_rotation.AuthorityRotation(files[0].layout, ORIGIN, print).run(60)
    [key] = split_pem(files[0].ca_key.read_bytes())
    assert key not in files[1].ca_key.read_bytes()
