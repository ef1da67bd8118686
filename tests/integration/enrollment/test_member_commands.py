"""The checks of `anvil cluster init`, `join` and `recover`, and what they leave for `anvil serve`."""

from __future__ import annotations

import io
import re
import shutil
import signal
import socket
from dataclasses import replace
from pathlib import Path

import pytest
from django.core.management import CommandError, call_command

from anvil_durability.cluster.addresses import only_address
from anvil_durability.cluster.database.requirements import missing_programs
from anvil_durability.cluster.database.state import DatabaseState, PendingStep
from anvil_durability.cluster.membership import ClusterError, ClusterFiles, Member, require_membership, save_membership
from anvil_durability.cluster.tokens import JoinToken, parse_token
from anvil_durability.storage_layout import StorageError, StorageLayout
from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.option_sources import load_options
from anvil_site.node.cluster.member_stores import member_environment
from dataplane.shards.store.identity import prepare_store
from tests.support.node_process import give_database
from tests.support.programs.local_cluster import free_port_block

pytestmark = pytest.mark.skipif(bool(missing_programs()), reason="etcd or Patroni is not installed")


class Machine:
    def __init__(self, directory: Path) -> None:
        self.store = directory / "store"
        self.files = ClusterFiles(StorageLayout(self.store))
        self.port = free_port_block(1)
        self.foreign_token = JoinToken(bytes(32), bytes(16), (("127.0.0.1", self.port + 9),)).encode()

    def run(self, verb: str, *arguments: str) -> str:
        output, handler = io.StringIO(), signal.getsignal(signal.SIGTERM)
        flags = [f"--storage-path={self.store}", f"--cluster-listen-addr=/ip4/127.0.0.1/udp/{self.port}/quic-v1"]
        flags += [f"--api-listen-addr=127.0.0.1:{self.port + 6}", "--no-start"]
        try:
            call_command(f"cluster_{verb}", *flags, *arguments, stdout=output)
        finally:
            signal.signal(signal.SIGTERM, handler)
        return output.getvalue()

    def assert_refused(self, message: str, verb: str, *arguments: str) -> None:
        was_member = self.files.record.exists()
        with pytest.raises(CommandError, match=message):
            self.run(verb, *arguments)
        assert self.files.record.exists() == was_member

    def environment(self, **environ: str) -> dict[str, str]:
        return member_environment({"STORAGE_PATH": str(self.store), **environ})


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    return Machine(tmp_path)


def test_init_prints_tokens_once_and_remembers_its_flags(machine: Machine, tmp_path: Path) -> None:
    tokens = re.findall(r"anvil cluster join (\S+)", machine.run("init", "--cell=rack-1", "--workers=3"))
    assert len({parse_token(token).secret for token in tokens}) == 2
    first = load_options(machine.environment())
    assert (first.cell, first.workers, first.cluster_listen.port) == ("rack-1", 3, machine.port)
    (tmp_path / "anvil.env").write_text("CELL=rack-2\n")
    assert load_options(machine.environment(ENV_FILE=str(tmp_path / "anvil.env"))).cell == "rack-2"
    assert "is already a member" in machine.run("init", "--cell=")
    second = load_options(machine.environment())
    assert (second.cell, second.workers, second.cluster_secret) == (None, 3, first.cluster_secret)


def test_a_member_keeps_its_cluster_address_port_and_first_store(machine: Machine, tmp_path: Path) -> None:
    machine.run("init")
    machine.assert_refused("belongs to another cluster", "join", machine.foreign_token)
    machine.assert_refused("cannot be changed to 127.0.0.2", "init", "--address=127.0.0.2")
    with pytest.raises(InvalidOptions, match=f"this member's port is {machine.port}"):
        machine.environment(CLUSTER_LISTEN_ADDR="/ip4/127.0.0.1/udp/7443/quic-v1")
    with pytest.raises(StorageError, match="List it first"):
        machine.environment(STORAGE_PATH=f"{tmp_path / 'other'},{machine.store}")
    machine.files.record.write_text('{"format": 2}')
    machine.assert_refused("has the format 2", "init")


def test_a_token_file_keeps_a_wiped_first_node_from_creating_a_second_cluster(machine: Machine, tmp_path: Path) -> None:
    file = tmp_path / "token"
    assert "anvil1-" not in machine.run("init", f"--token-file={file}")
    assert file.stat().st_mode & 0o777 == 0o600
    shutil.rmtree(machine.store)
    machine.assert_refused(
        f"token of the cluster {parse_token(file.read_text()).cluster_id}", "init", f"--token-file={file}"
    )
    file.write_text("notes")
    machine.assert_refused("holds no join token", "init", f"--token-file={file}")
    assert file.read_text() == "notes"


def test_a_machine_that_cannot_run_a_member_is_refused(
    machine: Machine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for port in (machine.port + 4, machine.port + 6):
        with socket.create_server(("127.0.0.1", port)):
            machine.assert_refused(f"127.0.0.1:{port}: Address already in use", "init")
    machine.assert_refused("the cluster needs the ports", "init", f"--admin-listen-addr=127.0.0.1:{machine.port + 1}")
    machine.assert_refused("is the loopback address", "init", "--address=192.0.2.7")
    machine.assert_refused("the port belongs in", "init", "--address=node1:7443")
    machine.assert_refused("absent", "init", f"--tls-directory={tmp_path / 'absent'}")
    machine.assert_refused("Use --embeddings-key-file", "init", "--embeddings-key=secret")
    monkeypatch.setenv("PATH", str(tmp_path))
    machine.assert_refused("install etcd-server", "init")


def test_join_needs_a_whole_token_a_running_cluster_and_empty_stores(machine: Machine, tmp_path: Path) -> None:
    machine.assert_refused("token is required", "join")
    machine.assert_refused("incomplete or mistyped", "join", machine.foreign_token[:-3])
    machine.assert_refused("missing or empty", "join", f"--token-file={tmp_path / 'absent'}", "--wait=0")
    machine.assert_refused("Connection refused", "join", machine.foreign_token, "--wait=0")
    prepare_store(machine.store)
    machine.assert_refused("already holds a node's data", "join", machine.foreign_token)
    machine.assert_refused("no embedded database", "init")


def test_a_copy_that_a_newer_generation_has_replaced_is_not_recovered(
    machine: Machine, monkeypatch: pytest.MonkeyPatch
) -> None:
    machine.run("init")
    layout = machine.files.layout
    record = require_membership(layout)
    save_membership(layout, replace(record, is_founder=False))
    give_database(machine.store)
    # The agent has learned of another node's recovery, and the node was killed before it could set its copy aside.
    state = DatabaseState(7, (Member("other", "127.0.0.1", machine.port + 9),), PendingStep.DISCARD)
    state.save(layout)
    monkeypatch.setenv("STORAGE_PATH", str(machine.store))

    with pytest.raises(CommandError, match="is outdated, because the database was restarted on other"):
        call_command("cluster_recover", "--accept-data-loss")

    assert DatabaseState.load(layout) == state


def test_an_address_is_detected_only_if_it_is_unambiguous() -> None:
    assert only_address(["127.0.0.1", "fd00::1", "10.0.0.1"]) == "10.0.0.1"
    assert only_address(["127.0.0.1", "fe80::1", "fd00::1"]) == "fd00::1"
    with pytest.raises(ClusterError, match="only loopback"):
        only_address(["127.0.0.1", "::1", "fe80::1"])
    with pytest.raises(ClusterError, match=r"several addresses: 10\.0\.0\.1, 172\.17\.0\.1"):
        only_address(["10.0.0.1", "172.17.0.1"])


def test_paths_that_the_shell_has_expanded_are_explained(machine: Machine) -> None:
    machine.assert_refused("with commas or with three dots", "init", f"{machine.store}2", f"{machine.store}3")
