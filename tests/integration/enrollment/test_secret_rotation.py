"""`anvil cluster rotate-secret` with real member agents and a real database, without the rest of a node."""

from __future__ import annotations

import secrets
import socket
from typing import Any

import pytest
from django.core.management import CommandError

from anvil_durability.cluster import agent
from anvil_durability.cluster.membership import ClusterError
from anvil_durability.cluster.secret_locks import lock_version
from anvil_site.management.commands import cluster_rotate_secret
from control.models import AuditEntry, ClusterMember, SecretRotation
from control.services.topology import cluster_members, secret_rotation
from tests.integration.enrollment.test_exchange import HOST, ORIGIN, Machines, install_new_server_key, run, stored_bytes
from tests.integration.enrollment.test_exchange import machines as machines  # noqa: PLC0414
from tests.support.waiting import wait_until

OLD = secrets.token_hex()


@pytest.fixture
def cluster(machines: Machines, monkeypatch: pytest.MonkeyPatch) -> Machines:
    """The running members `node` and `node-2`, and the stopped member `node-3`."""
    monkeypatch.setattr(agent, "_ROUND_SECONDS", 0.1)
    monkeypatch.setattr(cluster_rotate_secret, "POLL_SECONDS", 0.05)
    monkeypatch.setenv("STORAGE_PATH", str(machines.files(0).layout.root))
    machines.init(CLUSTER_SECRET=OLD)
    machines.join(1)
    machines.start(1)
    machines.join(2)
    machines.start(2)
    machines.stop(2)
    return machines


def rotate(*flags: str) -> Any:
    return run("cluster_rotate_secret", *flags)


def accepted(cluster: Machines, *numbers: int) -> tuple[str, ...]:
    """Return the secrets with which the machines would start, which must be the same on all of them."""
    [found] = {cluster.options(number).cluster_secrets for number in numbers}
    return found


def stall(cluster: Machines) -> str:
    """Start a rotation that waits for the stopped member, and return its new secret."""
    with pytest.raises(CommandError, match="node-3 to accept the new secret"):
        rotate("--wait=0")
    wait_until(lambda: all(len(accepted(cluster, each)) == 2 for each in (0, 1)), "the new secret is accepted")
    signing, new = accepted(cluster, 0, 1)
    assert signing == OLD
    return new


def test_a_rotation_resumes_and_reaches_stopped_and_joining_nodes(
    cluster: Machines, capsys: pytest.CaptureFixture[str]
) -> None:
    new = stall(cluster)
    assert "unfinished" in secret_rotation.problem()
    cluster.join(3)
    assert accepted(cluster, 3) == (OLD, new)
    assert rotate("--skip=node-3") == {"rotated": ["node", "node-2"], "skipped": ["node-3"]}
    assert not secret_rotation.problem()
    cluster.start(2)
    cluster.start(3)
    with pytest.raises(ClusterError, match="CLUSTER_SECRET differs"):
        cluster.join(4, CLUSTER_SECRET=OLD)
    cluster.join(4)
    assert accepted(cluster, 0, 1, 2, 3, 4) == (new,)
    assert OLD.encode() not in stored_bytes(cluster.files(0))
    assert new.encode() not in bytes(SecretRotation.objects.get().sealed_secrets)
    assert AuditEntry.objects.filter(action__startswith="cluster_secret.").count() == 2
    assert "are ignored" not in capsys.readouterr().err
    cluster.options(0, CLUSTER_SECRET=OLD)
    assert "are ignored" in capsys.readouterr().err


def test_a_secret_that_a_node_knew_before_its_removal_is_replaced_too(cluster: Machines) -> None:
    known = stall(cluster)
    cluster_members.remove_member("node-2", origin=ORIGIN)
    assert rotate("--skip=node-3")["rotated"] == ["node"]
    assert accepted(cluster, 1) == (OLD, known)
    assert not {OLD, known} & set(accepted(cluster, 0))


def test_a_rotation_waits_for_every_process_of_a_node(cluster: Machines) -> None:
    layout = cluster.files(1).layout
    layout.run.mkdir()
    with lock_version(layout, 0):
        stall(cluster)
        with pytest.raises(CommandError, match="node-2 to accept"):
            rotate("--skip=node-3", "--wait=1")
    assert "node-2" in rotate("--skip=node-3")["rotated"]


@pytest.mark.parametrize("is_empty", [True, False])
def test_a_recovered_database_does_not_bring_the_old_secret_back(cluster: Machines, is_empty: bool) -> None:
    new = stall(cluster)
    outdated = SecretRotation.objects.get()
    rotate("--skip=node-3")
    if is_empty:
        outdated.delete()
    else:
        outdated.save()
    wait_until(SecretRotation.objects.filter(version__gt=outdated.version).exists, "a member restores the row")
    cluster.start(2)
    assert accepted(cluster, 0, 1, 2) == (new,)


def test_a_node_with_another_server_key_does_not_start_with_the_old_secret(cluster: Machines) -> None:
    rotate("--skip=node-3")
    install_new_server_key()
    with pytest.raises(ClusterError, match="same server keys"):
        cluster.start(2)


def test_a_refused_rotation_changes_nothing(cluster: Machines, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(CommandError, match="unknown node 'node-9'"):
        rotate("--skip=node-9")
    with socket.create_server((HOST, cluster.candidate(1).member.port)), pytest.raises(CommandError, match="running"):
        rotate("--skip=node-2")
    ClusterMember.objects.create(name="earlier", address=HOST, port=cluster.candidate(5).member.port, node_id="id5")
    with pytest.raises(CommandError, match="on earlier cannot rotate"):
        rotate()
    monkeypatch.setenv("STORAGE_PATH", str(cluster.files(5).layout.root))
    with pytest.raises(CommandError, match="not in a self-managed cluster"):
        rotate()
    assert not SecretRotation.objects.exists()
