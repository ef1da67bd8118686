"""Which copies of the cluster's database count, and when its drives are too full for writes."""

from __future__ import annotations

from dataclasses import replace

import pytest

from anvil_durability.cluster.database.copies import MAX_LAG_SECONDS, LagWindow
from anvil_durability.cluster.database.report import AgentReport, is_database_full, summarize
from anvil_durability.cluster.membership import Member

HOSTS = A, B, C = tuple(Member(name, "127.0.0.1", 7000) for name in "abc")
PRIMARY = AgentReport(is_primary=True, store="a1", voters=["a", "b", "c"], synchronous=["b", "c"])


@pytest.mark.parametrize("round_seconds", [1, 3, 20])
def test_a_copy_that_counts_has_every_commit_older_than_the_limit(round_seconds: int) -> None:
    """The primary writes one byte of WAL per second. One mirror and one standby stop at the position 100."""
    window = LagWindow()
    for now in range(100, 160, round_seconds):
        lags = {"b": 0, "c": now - 100}
        reports = {
            A: replace(PRIMARY, position=now, recent_position=window.advance(now, now), lag_bytes=lags),
            B: AgentReport(store="b1", mirror_store="b2", mirror_position=100),
            C: AgentReport(store="c1"),
        }
        stopped = ("b2", "c1") if now - 100 <= MAX_LAG_SECONDS else ()
        assert summarize(HOSTS, HOSTS, reports, 0).copy_stores == ("a1", "b1", *stopped)


@pytest.mark.parametrize(("full", "refuses"), [("", False), ("b", False), ("bc", True), ("a", True)])
def test_writes_need_room_on_the_primary_and_a_standby(full: str, refuses: bool) -> None:
    reports = {host: replace(PRIMARY if host == A else AgentReport(), is_full=host.name in full) for host in HOSTS}
    assert is_database_full(reports, reports[A]) == refuses
