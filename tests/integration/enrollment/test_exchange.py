"""Joining and certificate renewal over real TLS connections and a real database, without the rest of a node."""

from __future__ import annotations

import dataclasses
import io
import json
import secrets
import socket
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from django.core.management import CommandError, call_command
from django.db import connection
from django.test.utils import CaptureQueriesContext
from pytest_django import DjangoDbBlocker

from anvil_durability.cluster import protocol
from anvil_durability.cluster.agent import MemberAgent
from anvil_durability.cluster.certificates import encode_public_key, ensure_key, remaining_validity
from anvil_durability.cluster.enrollment import Candidate, create_cluster, join_cluster
from anvil_durability.cluster.membership import (
    ClusterError,
    ClusterFiles,
    Member,
    MembershipRecord,
    Role,
    require_membership,
)
from anvil_durability.cluster.pod_enrollment import announcing_emptiness, is_empty, pod_proof, request_token
from anvil_durability.cluster.protocol import EnrollmentServer, MemberRemoved, Message
from anvil_durability.cluster.renewal import refresh_before_start
from anvil_durability.cluster.revocations import Revocations
from anvil_durability.cluster.shared_values import SERVER_KEY
from anvil_durability.cluster.tokens import JoinToken, new_token, secret_digest
from anvil_durability.storage_layout import StorageError, StorageLayout
from anvil_site.cluster.shared_options import initial_shared_options, join_policy, option_digests
from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.option_sources import load_options
from anvil_site.configuration.options import Options
from anvil_site.node.cluster.member_stores import member_environment
from anvil_site.node.state.secret_files import ensure_secrets, secret_file_variables
from control import deployment
from control.models import AuditEntry, ClusterMember, Node, NodeState
from control.services.origin import AuditOrigin
from control.services.topology import cluster_members, regions
from dataplane.crypto.keys import KeyRing
from dataplane.metadata.buckets.bucket_states import RegionalBucketStates
from tests.support.cluster.enrollment import EXPIRED, reissue
from tests.support.postgres import Databases, django_connected_to
from tests.support.programs.local_cluster import free_port_block
from tests.support.programs.vault_server import VaultServer
from tests.support.programs.vault_server import vault as vault  # noqa: PLC0414
from tests.support.waiting import wait_until

ORIGIN = AuditOrigin("command:test")
HOST = "127.0.0.1"
HOUR = timedelta(hours=1)


class Machines:
    """Numbered machines that all have the host name `node`. Machine 0 creates the cluster."""

    def __init__(self, directory: Path) -> None:
        self._running: dict[int, tuple[MemberAgent, threading.Thread]] = {}
        self._directory = directory
        self._first_port = free_port_block(6)

    def files(self, number: int) -> ClusterFiles:
        return ClusterFiles(StorageLayout(self._directory / str(number)))

    def candidate(self, number: int, **environ: str) -> Candidate:
        digests = option_digests(load_options(environ))
        if "REGION" not in environ:
            del digests["REGION"]
        member = Member("node", HOST, self._first_port + 10 * number)
        return Candidate(self.files(number).layout, member, HOST, option_digests=digests)

    def options(self, number: int, **environ: str) -> Options:
        """Return the options with which the machine's node would run."""
        layout = self.files(number).layout
        complete = member_environment({"STORAGE_PATH": str(layout.root), **environ})
        ensure_secrets(layout, configured := load_options(complete))
        return load_options(complete | secret_file_variables(layout, configured))

    def init(self, **environ: str) -> list[JoinToken]:
        expires_at = datetime.now(UTC) + HOUR
        shared = initial_shared_options(load_options(environ), self.files(0).layout)
        tokens = create_cluster(self.candidate(0), shared, database_nodes=3, expires_at=expires_at)
        self.start(0, **environ)
        return tokens

    def start(self, number: int, **environ: str) -> None:
        layout = self.files(number).layout
        agent = MemberAgent(layout, join_policy(self.options(number, **environ), layout), f"id{number}")
        earlier = set(threading.enumerate())
        agent.start()
        [thread] = [each for each in set(threading.enumerate()) - earlier if each.name == "member-agent"]
        self._running[number] = agent, thread

    def stop(self, number: int) -> None:
        """Stop a machine and wait for its last round, which on a real machine ends with the process."""
        agent, thread = self._running.pop(number)
        agent.stop()
        thread.join()

    def stop_all(self) -> None:
        for number in list(self._running):
            self.stop(number)

    def token(self, number: int = 0, lifetime: timedelta = HOUR) -> JoinToken:
        token = new_token(self.files(number), require_membership(self.files(number).layout))
        cluster_members.add_token(secret_digest(token.secret), datetime.now(UTC) + lifetime, origin=ORIGIN)
        return token

    def join(self, number: int, token: JoinToken | None = None, **environ: str) -> MembershipRecord:
        return join(self.candidate(number, **environ), token or self.token())


def join(candidate: Candidate, token: JoinToken) -> MembershipRecord:
    return join_cluster(candidate, token, wait_seconds=0, report=print)


def run(*arguments: str) -> Any:
    output = io.StringIO()
    call_command(*arguments, "--format=json", stdout=output)
    return json.loads(output.getvalue())


def stored_bytes(files: ClusterFiles) -> bytes:
    return b"".join(path.read_bytes() for path in files.layout.root.rglob("*") if path.is_file())


def install_new_server_key() -> None:
    regional = deployment.RegionalServices("us-east-1", RegionalBucketStates("regional"))
    deployment.install(deployment.Deployment(KeyRing("primary", {"primary": secrets.token_bytes(32)}), regional))


@pytest.fixture
def machines(tmp_path: Path, databases: Databases, django_db_blocker: DjangoDbBlocker) -> Iterator[Machines]:
    with django_db_blocker.unblock(), django_connected_to(databases):
        install_new_server_key()
        machines = Machines(tmp_path)
        yield machines
        machines.stop_all()
        deployment.install(None)


def test_simultaneous_joins_get_the_secrets_unique_names_and_three_database_roles(machines: Machines) -> None:
    tokens = [*machines.init(REGION="eu-west-1"), machines.token(), machines.token()]
    with ThreadPoolExecutor(4) as pool:
        records = list(pool.map(machines.join, (1, 2, 3, 4), tokens))
    assert sorted(record.node.name for record in records) == ["node-2", "node-3", "node-4", "node-5"]
    assert sorted(record.role for record in records) == [Role.DATABASE] * 2 + [Role.STORAGE] * 2
    for number, record in enumerate(records, 1):
        options, files = machines.options(number), machines.files(number)
        assert option_digests(options) == option_digests(machines.options(0))
        assert (options.region, str(options.min_profile)) == ("eu-west-1", "1+1")
        assert files.ca_key.exists() == (record.role == Role.DATABASE)
        assert {path.stat().st_mode & 0o777 for path in files.directory.iterdir()} == {0o600}
    assert str(machines.options(1, MIN_PROFILE="1+0").min_profile) == "1+0"


def test_expired_reused_unknown_and_foreign_tokens_are_refused(machines: Machines) -> None:
    token, unused = machines.init()
    with ThreadPoolExecutor(2) as pool:
        attempts = [pool.submit(machines.join, number, token) for number in (1, 2)]
    [refusal] = [str(each.exception()) for each in attempts if each.exception()]
    assert "has already been used by the node node-2" in refusal
    for wrong, message in (
        (machines.token(lifetime=EXPIRED), "has expired"),
        (dataclasses.replace(unused, secret=bytes(16)), "is not known"),
        (dataclasses.replace(unused, fingerprint=bytes(32)), "belongs to another cluster"),
    ):
        with pytest.raises(ClusterError, match=message):
            machines.join(3, wrong)
    assert list(machines.files(3).directory.iterdir()) == [machines.files(3).key]
    assert ClusterMember.objects.count() == 2


def test_tokens_are_listed_and_revoked_for_all_nodes(machines: Machines) -> None:
    used, first = machines.init()
    machines.join(1, used)
    machines.start(1)
    second, third, expired = machines.token(1), machines.token(1), machines.token(lifetime=EXPIRED)
    assert run("cluster_revoke_token", first.id) == {"revoked": [first.id]}
    assert run("cluster_revoke_token", second.encode()) == {"revoked": [second.id]}
    for wrong, message in (
        (used.id, "anvil cluster remove node-2"),
        (first.id, "There is no join token"),
        (third.id[:4], "neither a join token nor its ID"),
        (third.encode()[:-5], "incomplete or mistyped"),
    ):
        with pytest.raises(CommandError, match=message):
            run("cluster_revoke_token", wrong)
    listed = {row["id"]: (row["state"], row["used_by"]) for row in run("cluster_list_tokens")}
    assert listed == {used.id: ("used", "node-2"), third.id: ("valid", None), expired.id: ("expired", None)}
    assert run("cluster_revoke_token", "--all") == {"revoked": sorted([third.id, expired.id])}
    for token in (first, second, third):
        for endpoint in third.endpoints:
            with pytest.raises(ClusterError, match="has been revoked"):
                machines.join(2, dataclasses.replace(token, endpoints=(endpoint,)))
    audited = AuditEntry.objects.filter(action="cluster_token.revoke").values_list("target", flat=True)
    assert set(audited) == {first.id, second.id, third.id, expired.id}


def test_a_cluster_that_requires_https_refuses_a_machine_without_it(machines: Machines, tmp_path: Path) -> None:
    token, candidate = machines.init(TLS_DIRECTORY=str(tmp_path))[0], machines.candidate(1)
    with pytest.raises(ClusterError, match="Pass --tls-directory"):
        join(dataclasses.replace(candidate, lacks_tls=True), token)
    assert join(candidate, token).role == Role.DATABASE


def test_a_refused_machine_can_use_its_token_after_the_fault_is_corrected(machines: Machines) -> None:
    token, candidate = machines.init()[0], machines.candidate(1)
    for wrong, message in (
        (dataclasses.replace(candidate, missing_programs="Install etcd."), "as a database node. Install etcd"),
        (dataclasses.replace(candidate, member=Member("node", "192.0.2.7", 7443)), "all nodes or none"),
        (dataclasses.replace(candidate, member=machines.candidate(0).member), "anvil cluster remove node"),
        (machines.candidate(1, REGION="eu-west-1"), "REGION differs"),
        (machines.candidate(1, CLUSTER_SECRET=secrets.token_hex()), "CLUSTER_SECRET differs"),
        (machines.candidate(1, **{SERVER_KEY: secrets.token_hex()}), "server keys"),
    ):
        with pytest.raises(ClusterError, match=message):
            join(wrong, token)
    assert machines.join(2, token).node.name == "node-2"


def test_an_interrupted_join_is_resumed_with_the_same_token(machines: Machines) -> None:
    token, files = machines.init()[0], machines.files(1)
    files.secrets.mkdir(parents=True)  # Writing this file fails after the cluster has redeemed the token.
    with pytest.raises(IsADirectoryError):
        machines.join(1, token)
    files.secrets.rmdir()
    with pytest.raises(StorageError, match="Repeat `anvil cluster join`"):
        machines.options(1)
    assert machines.join(1, token).node.name == "node-2"
    assert machines.options(1).cluster_secret == machines.options(0).cluster_secret


def test_the_first_machine_can_be_replaced_through_another_one(machines: Machines) -> None:
    machines.join(1, machines.init()[0])
    machines.start(1)
    machines.stop(0)
    token = machines.token(1)
    cluster_members.remove_member("node", origin=ORIGIN)
    record = join(dataclasses.replace(machines.candidate(2), member=machines.candidate(0).member), token)
    assert [member.name for member in record.database_members] == ["node-2", "node-3"]


def test_a_configured_server_key_is_required_everywhere_and_never_stored(machines: Machines) -> None:
    key = {SERVER_KEY: secrets.token_hex()}
    token = machines.init(**key)[0]
    with pytest.raises(ClusterError, match="as on the other nodes"):
        machines.join(1, token)
    machines.join(1, token, **key)
    for number in (0, 1):
        assert key[SERVER_KEY].encode() not in stored_bytes(machines.files(number))
        with pytest.raises(InvalidOptions, match=f"{SERVER_KEY} is missing"):
            machines.options(number)


@pytest.mark.long
def test_keys_that_vault_wraps_are_delivered_as_ciphertexts(machines: Machines, vault: VaultServer) -> None:
    transit_key, plain = vault.new_key(), {"old": secrets.token_bytes(), "new": secrets.token_bytes()}
    old, new = vault.client().wrap(transit_key, [(key, "") for key in plain.values()])
    keys = {SERVER_KEY: new, f"{SERVER_KEY}_ID": "new", "ANVIL_SECRET_ENCRYPTION_PREVIOUS_KEYS": f"old:{old}"}
    token = machines.init(**vault.options(VAULT_TRANSIT_KEY=transit_key), **keys)[0]
    with pytest.raises(ClusterError, match="keeps keys in Vault"):
        machines.join(1, token)
    sign_in = vault.options(VAULT_TRANSIT_KEY="")
    machines.join(1, token, **sign_in)
    assert machines.options(1, **sign_in).secret_keys == ("new", plain)
    assert not any(key.hex().encode() in stored_bytes(machines.files(1)) for key in plain.values())


def test_expired_certificates_are_renewed_unless_the_node_was_removed(machines: Machines) -> None:
    machines.init()
    for number in (1, 2, 3, 4):
        machines.join(number)
        reissue(machines.files(number), machines.files(0), EXPIRED)
    cluster_members.remove_member("node-2", origin=ORIGIN)
    ClusterMember.objects.filter(name="node-5").update(node_id="id4")
    Node.objects.create(node_id="id4", region=regions.create("us-east-1", origin=ORIGIN), state=NodeState.REMOVED)
    for files in (machines.files(2), machines.files(3)):
        assert [each.name for each in refresh_before_start(files.layout).database_members] == ["node", "node-3"]
        assert remaining_validity(files.certificate).days == 29
    for files in (machines.files(1), machines.files(4)):
        with pytest.raises(MemberRemoved, match="was removed from its cluster"):
            refresh_before_start(files.layout)
        assert not remaining_validity(files.certificate)
        assert not files.ca_key.exists()
    with pytest.raises(ClusterError, match="was removed"):
        machines.start(1)


def test_a_database_node_starts_with_a_provisional_certificate_after_a_long_outage(machines: Machines) -> None:
    machines.init()
    machines.stop(0)
    files = machines.files(0)
    reissue(files, files, EXPIRED)
    refresh_before_start(files.layout)
    assert HOUR < remaining_validity(files.certificate) <= 24 * HOUR
    machines.start(0)
    wait_until(lambda: remaining_validity(files.certificate).days == 29, "the agent renews the certificate")


def test_the_ca_key_follows_the_database_role(machines: Machines) -> None:
    machines.init()
    for number in (1, 2, 3):
        machines.join(number)
    cluster_members.set_role("node-2", Role.STORAGE, origin=ORIGIN)
    cluster_members.set_role("node-4", Role.DATABASE, origin=ORIGIN)
    machines.start(1)
    machines.start(3)
    wait_until(lambda: machines.files(3).ca_key.exists() and not machines.files(1).ca_key.exists(), "the key moves")


def test_members_register_again_in_a_recovered_database(machines: Machines) -> None:
    machines.init()
    records = [machines.join(number) for number in (1, 2, 3)]
    ClusterMember.objects.all().delete()
    machines.start(3)
    machines.start(1)
    assert refresh_before_start(machines.files(1).layout).database_members == records[2].database_members


def test_malformed_requests_and_wrong_signatures_are_refused(machines: Machines) -> None:
    token, key = machines.init()[0], ensure_key(machines.files(1).key)
    renewal = protocol.sign(key, {"operation": "renew"})
    member_key = encode_public_key(ensure_key(machines.files(0).key).public_key()).hex()
    requests: list[tuple[Message, str]] = [
        ({}, "malformed"),
        (protocol.sign(key, {"operation": "join"}), "malformed"),
        (renewal, "does not know"),
        ({**renewal, "public_key": member_key}, "signature"),
        ({"padding": "x" * 100_000}, HOST),
    ]
    with socket.create_connection(token.endpoints[0]):  # An idle client must not delay the others.
        for request, message in requests:
            with pytest.raises(ClusterError, match=message):
                protocol.call(token.endpoints[0], request, None, 60)
        machines.join(1, token)


@pytest.mark.parametrize(
    ("server", "offset_seconds", "message"),
    [(0, 100, "seconds behind"), (0, -100, "seconds ahead of"), (1, 0, "certificate verify failed")],
)
def test_no_secret_is_sent_despite_clock_skew_or_a_wrong_server_certificate(
    tmp_path: Path, server: int, offset_seconds: float, message: str
) -> None:
    machines, options, now = Machines(tmp_path), load_options({}), datetime.now(UTC)
    token, _ = (
        create_cluster(
            machines.candidate(each),
            initial_shared_options(options, machines.files(each).layout),
            database_nodes=3,
            expires_at=now,
        )[0]
        for each in (0, 1)
    )
    authorities = "".join(machines.files(number).ca_certificate.read_text() for number in (0, 1))
    received = []

    def respond(request: Message) -> Message:
        received.append(request.get("operation"))
        return {"ca_certificate": authorities, "time": time.time() + offset_seconds}

    mock = EnrollmentServer(token.endpoints[0], machines.files(server), respond)
    try:
        with pytest.raises(ClusterError, match=message):
            machines.join(2, token)
    finally:
        mock.stop()
    assert received == ["identify"]


def test_one_host_cannot_keep_others_from_joining(machines: Machines) -> None:
    machines.init()
    token = machines.token()
    with ExitStack() as stack:
        for _ in range(40):
            stack.enter_context(socket.create_connection(token.endpoints[0], source_address=("127.9.9.9", 0)))
        assert machines.join(1, token).node.name


def test_a_member_follows_changes_in_one_round_even_after_losing_its_connection(machines: Machines) -> None:
    machines.init()
    name, files = machines.join(1).node.name, machines.files(0)
    machines.stop(0)
    agent = MemberAgent(files.layout, join_policy(machines.options(0), files.layout), "id0")

    def rests() -> bool:
        with CaptureQueriesContext(connection) as queries:
            agent._round()
        return len(queries) == 1

    with pytest.MonkeyPatch.context() as patch:  # Other tests commit to the same server.
        patch.setattr("anvil_durability.databases.change_token.SNAPSHOT", "SELECT 'unchanged'")
        wait_until(rests, "a round only checks for changes")
        files.revocations.write_text("damaged")
        agent._round()
        assert len(Revocations.load(files).member_keys) == 2
    agent._round()
    ClusterMember.objects.filter(name=name).update(removed_at=datetime.now(UTC))
    connection.connection.close()
    agent._round()
    assert name in Revocations.load(files).removed


def test_a_pod_replaces_its_predecessor_only_with_the_shared_secret(
    machines: Machines, monkeypatch: pytest.MonkeyPatch
) -> None:
    secret, address = secrets.token_hex(16), "127.0.0.2"
    machines.init()
    endpoint = HOST, machines.candidate(0).member.enrollment_port

    def join_as_pod(number: int, given: str = secret) -> MembershipRecord:
        candidate = dataclasses.replace(machines.candidate(number), member=Member("pod", address, 7443))
        return join(candidate, request_token(endpoint, machines.files(number), address, given))

    for configured in ("", "too short"):
        monkeypatch.setenv("POD_JOIN_SECRET", configured)
        with pytest.raises(ClusterError, match="another POD_JOIN_SECRET"):
            join_as_pod(1, configured)
    monkeypatch.setenv("POD_JOIN_SECRET", secret)
    assert join_as_pod(1).node.name == join_as_pod(1).node.name == "pod"
    with pytest.raises(ClusterError, match="another POD_JOIN_SECRET"):
        join_as_pod(2, "x" * 32)
    # Neither the server's proof nor that of another key admits a client.
    revealed = protocol.call(endpoint, {"operation": "identify", "challenge": "a"}, None, 10)["proof"]
    of_other_key = pod_proof(secret, ClusterMember.objects.get(name="pod").public_key)
    for proof in (revealed, of_other_key):
        request = protocol.sign(
            ensure_key(machines.files(2).key), {"operation": "pod-token", "address": address, "proof": proof}
        )
        with pytest.raises(ClusterError, match="does not have this node's POD_JOIN_SECRET"):
            protocol.call(endpoint, request, None, 10)
    assert [member.name for member in cluster_members.active_members()] == ["node", "pod"]
    assert join_as_pod(2).role == Role.DATABASE
    assert [member.name for member in cluster_members.active_members()] == ["node", "pod-2"]


def test_only_a_waiting_pod_counts_as_empty(machines: Machines) -> None:
    machines.init()
    member, waiting = (machines.candidate(number).member.enrollment_port for number in (0, 1))
    assert not is_empty((HOST, member)) and not is_empty((HOST, waiting))
    with announcing_emptiness((HOST, waiting), HOST):
        assert is_empty((HOST, waiting))
        assert not is_empty(("localhost", waiting)), "a stale DNS record may lead to another pod"
