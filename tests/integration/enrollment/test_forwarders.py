"""Forwarders share the connections of a node, and keep the guarantees of the gate."""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import ExitStack, suppress

import psycopg
import pytest

from anvil.s3.backoff import Backoff
from anvil_durability.cluster.database.routing import forwarders
from anvil_durability.cluster.membership import ClusterFiles
from anvil_durability.cluster.revocations import RemovedMember, Revocations
from anvil_durability.storage_layout import StorageLayout
from tests.support.cluster.tunnel import TunnelEnd, forwarded_tunnel
from tests.support.waiting import wait_until

Ends = tuple[TunnelEnd, TunnelEnd]
pytestmark = pytest.mark.filterwarnings("ignore::ResourceWarning")


@pytest.fixture(scope="module")
def running() -> Iterator[Ends]:
    with forwarded_tunnel(2, 2) as ends:
        yield ends


@pytest.fixture
def ends(running: Ends) -> Ends:
    running[0].open_gate()
    return running


def test_every_forwarder_carries_some_of_the_data(ends: Ends) -> None:
    processes, value = [*ends[0].processes(), *ends[1].processes()], os.urandom(2 << 20)
    before = [process.io_counters().write_chars for process in processes]
    with ExitStack() as stack:
        for _ in range(4):
            connection = stack.enter_context(psycopg.connect(ends[1].url))
            assert connection.execute("SELECT %b", [value], binary=True).fetchone() == (value,)
    carried = [process.io_counters().write_chars - count for process, count in zip(processes, before, strict=True)]
    assert len(carried) == 4 and min(carried) > len(value)


def test_a_killed_forwarder_ends_only_its_sessions_and_is_replaced(ends: Ends) -> None:
    node, answers = ends[1], []
    victim = node.processes()[0]
    with psycopg.connect(node.url) as first, psycopg.connect(node.url) as second:
        victim.kill()
        wait_until(lambda: not victim.is_running(), "the forwarder is gone")
        with psycopg.connect(node.url) as third:
            for connection in (first, second, third):
                with suppress(psycopg.OperationalError):
                    answers += connection.execute("SELECT 1")
    assert (len(answers), len(node.processes())) == (2, 2)


def test_earlier_exits_do_not_delay_the_replacement_of_a_healthy_forwarder(
    ends: Ends, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(forwarders, "_BACKOFF", Backoff(first_seconds=0.1, factor=10_000))
    monkeypatch.setattr(forwarders, "_HEALTHY_AFTER_SECONDS", 0)
    for _ in range(2):
        victim = max(ends[1].processes(), key=lambda process: process.create_time())
        victim.kill()
        wait_until(lambda gone=victim: not gone.is_running(), "the forwarder is gone")
        assert len(ends[1].processes()) == 2


@pytest.mark.parametrize("node", [0, 1], ids=["on the primary", "on another node"])
@pytest.mark.parametrize(("field", "value"), [("is_suspended", True), ("open_until", 0.0)])
def test_no_statement_passes_once_the_agent_has_closed_the_gate(
    ends: Ends, node: int, field: str, value: object
) -> None:
    with psycopg.connect(ends[node].url, autocommit=True) as connection:
        setattr(ends[0].gate, field, value)
        with pytest.raises(psycopg.OperationalError):
            connection.execute("SELECT 1")


def test_a_change_of_the_primary_ends_idle_sessions(ends: Ends) -> None:
    with psycopg.connect(ends[1].url, autocommit=True) as connection:
        ends[0].gate.is_suspended = True
        with pytest.raises(psycopg.OperationalError):
            list(connection.notifies(timeout=60))


def test_a_forwarder_ends_the_sessions_of_a_removed_member(ends: Ends) -> None:
    """Both ends share one store and certificate. Their routers never reload it, so only a forwarder can refuse."""
    files = ClusterFiles(StorageLayout(ends[1].sockets))
    with psycopg.connect(ends[1].url, autocommit=True) as connection, ExitStack() as stack:
        Revocations({"primary": RemovedMember("", [])}).save(files)
        stack.callback(files.revocations.unlink)
        with pytest.raises(psycopg.OperationalError):
            list(connection.notifies(timeout=60))
