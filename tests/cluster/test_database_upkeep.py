"""The database nodes adjust and repair themselves, and give up data only on evidence."""

from __future__ import annotations

import json
import os
import shutil
import socket
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import psutil
import pytest

from anvil_durability.cluster.database.copies import LocalCopies
from anvil_durability.cluster.database.requirements import missing_programs
from anvil_durability.drive_calls import free_bytes
from tests.support.cluster.database_nodes import DatabaseNode, eventually, running_nodes, settle

pytestmark = [
    pytest.mark.long,
    pytest.mark.timeout(900),
    pytest.mark.skipif(bool(missing_programs()), reason="etcd or Patroni is not installed"),
]
TIMELINE = "SELECT (pg_split_walfile_name(pg_walfile_name(pg_current_wal_lsn()))).timeline_id"


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[DatabaseNode]]:
    with running_nodes(tmp_path_factory.mktemp("upkeep")) as started:
        yield started


def test_the_connection_limit_grows_with_the_cluster(nodes: list[DatabaseNode]) -> None:
    primary, *standbys = settle(nodes)
    assert primary.query("SHOW max_connections") == "120"
    restarts = [node.log.read_text().count("Restarting the database server") + 1 for node in nodes]
    for node in nodes:
        node.change_record(member_count=16)
    eventually(lambda: all(int(node.query("SHOW max_connections")) >= 320 for node in nodes), "the limit is raised")
    assert settle(nodes)[0] in standbys
    assert [node.log.read_text().count("Restarting the database server") for node in nodes] == restarts
    for node in nodes:
        assert "insufficient parameter settings" not in (node.files.directory / "patroni.log").read_text()


def test_a_primary_that_fails_just_after_its_promotion_is_rewound(nodes: list[DatabaseNode]) -> None:
    """The next primary has not heard of that timeline, and must not begin another one with its number."""
    primary, *standbys = settle(nodes)
    agents = {node: psutil.Process(node.process.pid) for node in standbys if node.process is not None}
    with ExitStack() as paused:
        for agent in agents.values():  # Without its agent, the winner of the election waits before its promotion.
            agent.suspend()
            paused.callback(agent.resume)
        primary.stop()
        winner = eventually(lambda: next((n for n in standbys if n.files.promotion_request.exists()), None), "a winner")
        [other] = set(standbys) - {winner}
        for node in standbys:
            next(child for child in agents[node].children() if "patroni" in child.cmdline()).suspend()
        other.query("ALTER SYSTEM SET primary_conninfo = ''")
        other.query("SELECT pg_reload_conf()")
        eventually(lambda: not other.query("SELECT count(*) FROM pg_stat_wal_receiver"), "it cannot follow the winner")
    eventually(lambda: not winner.files.promotion_request.exists(), "the agent has allowed the promotion")
    assert winner.query("SELECT pg_promote()")
    abandoned = winner.query(TIMELINE)
    winner.query("SET synchronous_commit = local; CREATE TABLE unacknowledged ()")
    other.query("ALTER SYSTEM RESET primary_conninfo")
    for node in standbys:
        node.stop()

    for node in (primary, other):
        node.start()
    name = eventually(lambda: other.status.primary, "there is a primary")
    assert next(node for node in nodes if node.name == name).query(TIMELINE) > abandoned
    copies = (winner.files.directory / "patroni.log").read_text().count("replica has been created")
    winner.start()
    settle(nodes)
    assert winner.query("SELECT to_regclass('unacknowledged')") is None
    assert (winner.files.directory / "patroni.log").read_text().count("replica has been created") == copies


def replacements(node: DatabaseNode) -> int:
    return node.log.read_text().count("is copied again")


def allow_replication(primary: DatabaseNode, *, is_allowed: bool) -> None:
    """Admit or disconnect the standbys, while the agents' reports still pass."""
    (primary.files.data / "pg_hba.conf").write_text(
        "local all all trust\n" + "local replication all trust" * is_allowed
    )
    primary.query("SELECT pg_reload_conf()")
    disconnect = "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_replication"
    eventually(lambda: is_allowed or not primary.query(disconnect), "replication has ended")


def write_segments(primary: DatabaseNode, count: int) -> None:
    lagging = "SELECT count(*) FROM pg_stat_replication WHERE pg_current_wal_lsn() - flush_lsn > 16 << 20"
    for _ in range(count):
        primary.query("SELECT pg_logical_emit_message(false, 'test', ''), pg_switch_wal()")
        eventually(lambda: not primary.query(lagging), "the connected standbys keep up")
    primary.query("CHECKPOINT")


def test_standbys_keep_their_copies_until_the_wal_is_gone_and_then_take_turns(nodes: list[DatabaseNode]) -> None:
    primary, *standbys = settle(nodes)
    before = [replacements(node) for node in standbys]
    allow_replication(primary, is_allowed=False)
    eventually(lambda: primary.problems.count("keeps its copy") == 2, "both standbys report the stall")
    assert [replacements(node) for node in standbys] == before

    write_segments(primary, 20)
    allow_replication(primary, is_allowed=True)
    eventually(lambda: [replacements(node) - 1 for node in standbys] == before, "both standbys copy the database")
    settle(nodes)
    first, second = sorted(standbys, key=lambda node: (node.files.data / "backup_label.old").stat().st_mtime)
    log = (first.files.directory / "patroni.log").read_text().rpartition("replica has been created")[2]
    streams_at = next(line for line in log.splitlines() if "started streaming WAL" in line)[:19]
    assert streams_at <= (second.files.data / "backup_label.old").read_text().partition("START TIME: ")[2][:19]
    eventually(lambda: not any(node.files.outdated_data.exists() for node in nodes), "the old copies are deleted")


def test_a_standby_does_not_wait_for_one_that_has_no_room_for_a_copy(nodes: list[DatabaseNode]) -> None:
    primary, node, other = settle(nodes)
    before = replacements(node)
    other.stop()
    shutil.rmtree(other.files.data)
    other.start(min_free_bytes=free_bytes(other.layout.root) + (1 << 39))
    eventually(lambda: "does not fit" in other.problems, "the status asks for space")
    allow_replication(primary, is_allowed=False)
    write_segments(primary, 20)
    allow_replication(primary, is_allowed=True)
    eventually(lambda: replacements(node) > before, "the outdated standby copies the database")
    other.stop()
    other.start()
    settle(nodes)


def test_an_etcd_member_is_replaced_only_for_damage_and_only_once(nodes: list[DatabaseNode]) -> None:
    node = settle(nodes)[1]
    identity = node.files.etcd_identity.read_text()
    node.stop()
    starts = etcd_starts(node)
    with socket.create_server(("127.0.0.1", node.record.node.etcd_peer_port)):
        node.start()
        eventually(lambda: etcd_starts(node) > starts + 6, "etcd has failed often")
        assert "address already in use" in node.problems
        assert node.files.etcd_identity.read_text() == identity
        damage_etcd(node)
    eventually(lambda: "joins etcd again" in node.log.read_text(), "the member is replaced")
    eventually(lambda: "now votes" in node.log.read_text().partition("joins etcd again")[2], "the new member votes")
    assert identity != (identity := node.files.etcd_identity.read_text())

    assert node.process is not None
    starts = etcd_starts(node)
    damage_etcd(node)
    next(child for child in psutil.Process(node.process.pid).children() if child.name() == "etcd").kill()
    eventually(lambda: etcd_starts(node) > starts + 4, "etcd has failed again")
    assert "already replaced once" in node.problems
    assert node.files.etcd_identity.read_text() == identity
    node.stop()
    node.start()
    eventually(lambda: node.log.read_text().count("now votes") >= 2 + (node != nodes[0]), "a restart replaces it")


def etcd_starts(node: DatabaseNode) -> int:
    """The log has a line for each start, whereas it folds repeated exits."""
    return sum("Process started" in line and "child=etcd" in line for line in node.log.read_text().splitlines())


def damage_etcd(node: DatabaseNode) -> None:
    with min(node.files.etcd.glob("member/wal/*.wal")).open("r+b") as log:
        log.seek(36)
        log.write(b"damage")


def test_an_etcd_that_skips_a_version_is_not_started(nodes: list[DatabaseNode], tmp_path: Path) -> None:
    node = settle(nodes)[1]
    eventually(node.files.etcd_versions.exists, "the versions are recorded")
    identity = node.files.etcd_identity.read_text()
    node.stop()
    node.files.etcd_versions.unlink()  # Version 0.3 has recorded nothing.
    (tmp_path / "etcd").write_text("#!/bin/sh\necho etcd Version: 3.99.0\n")
    (tmp_path / "etcd").chmod(0o755)
    node.environment["PATH"] = f"{tmp_path}:{os.environ['PATH']}"
    node.start()
    eventually(lambda: "etcd 3.99.0 is not started, because it skips" in node.problems, "the status names the version")
    (tmp_path / "etcd").unlink()
    settle(nodes)
    assert node.files.etcd_identity.read_text() == identity


def test_a_copy_waits_for_room_and_then_takes_that_of_the_old_one(nodes: list[DatabaseNode]) -> None:
    node = settle(nodes)[1]
    before = replacements(node)
    node.stop()
    with node.files.control_file.open("r+b") as control:
        control.write(b"damage")
    node.start(min_free_bytes=free_bytes(node.layout.root) + (1 << 39))
    eventually(lambda: "does not fit" in node.problems, "the status asks for space")
    assert replacements(node) == before
    with (node.files.data / "sparse").open("wb") as sparse:
        sparse.truncate(1 << 40)  # The old copy now seems to occupy the missing space.
    eventually(lambda: "Deleting the outdated copy" in node.log.read_text(), "the old copy makes room")
    node.stop()
    node.start()
    settle(nodes)


def test_a_damaged_primary_hands_over_and_replaces_its_copy(nodes: list[DatabaseNode]) -> None:
    primary = settle(nodes)[0]
    before = replacements(primary)
    LocalCopies(damage="checksum verification failed").write(primary.layout)
    eventually(lambda: replacements(primary) > before, "the former primary copies the database")
    assert settle(nodes)[0] != primary
    LocalCopies().write(primary.layout)
    assert replacements(primary) == before + 1


def test_the_wal_for_an_absent_standby_grows_with_the_database(nodes: list[DatabaseNode]) -> None:
    primary, node, _ = settle(nodes)
    before = replacements(node)
    assert json.loads((primary.files.data / "patroni.dynamic.json").read_text())["member_slots_ttl"] >= 86400
    node.stop()
    with (large := primary.files.data / "base" / "sparse").open("wb") as sparse:
        sparse.truncate(256 << 20)
    eventually(lambda: primary.query("SHOW max_slot_wal_keep_size") == "512MB", "the limit follows the size")
    write_segments(primary, 20)
    node.start()
    settle(nodes)
    large.unlink()
    eventually(lambda: primary.query("SHOW max_slot_wal_keep_size") == "64MB", "the limit shrinks again")
    assert replacements(node) == before


def test_the_old_copy_returns_if_the_primary_is_lost_during_the_copying(nodes: list[DatabaseNode]) -> None:
    primary, node, other = settle(nodes)
    for each in nodes:
        each.stop()
    shutil.rmtree(node.files.outdated_data, ignore_errors=True)
    node.files.data.rename(node.files.outdated_data)
    (node.files.data / "base").mkdir(parents=True)
    node.start()
    other.start()
    eventually(lambda: node.status.standbys, "the two nodes have a primary and a standby")
    assert "Returning to the outdated copy" in node.log.read_text()
    primary.start()
    settle(nodes)


def test_an_outdated_standby_is_copied_from_a_primary_that_cannot_serve_without_it(nodes: list[DatabaseNode]) -> None:
    primary, node, other = settle(nodes)
    before = replacements(node)
    node.stop()
    write_segments(primary, 20)
    position = primary.query("SELECT pg_current_wal_flush_lsn()")
    eventually(lambda: other.query(f"SELECT pg_last_wal_replay_lsn() >= '{position}'"), "the other standby is current")
    other.query("CHECKPOINT")
    primary.stop()
    node.start()
    eventually(lambda: node.status.primary == other.name and node.status.standbys, "the two nodes serve")
    assert replacements(node) == before + 1
    primary.start()
    settle(nodes)
