"""The decisions and the status that follow from the reports of the database agents."""

from __future__ import annotations

from dataclasses import replace

import pytest

from anvil_durability.cluster.database.configuration import shared_settings
from anvil_durability.cluster.database.report import AgentReport, find_primary, is_dispensable, next_hosts, summarize
from anvil_durability.cluster.database.upkeep.restarts import next_to_restart
from anvil_durability.cluster.membership import Member, MembershipRecord

A, B, C, D = (Member(name, f"{name}.example", 7443) for name in "abcd")
HEALTHY = AgentReport(
    hosts=(A, B, C),
    is_primary=True,
    is_strict=True,
    voters=["a", "b", "c"],
    lag_bytes={"b": 0, "c": 0},
    synchronous=["b", "c"],
)


def test_the_primary_of_an_older_generation_is_ignored() -> None:
    assert find_primary({A: HEALTHY}, 0) == A
    assert find_primary({A: HEALTHY}, 1) is None
    assert find_primary({A: HEALTHY, B: AgentReport(generation=1)}, 0) is None


def test_a_working_node_leaves_only_after_its_successor_votes_and_confirms_commits() -> None:
    wanted, everyone = (A, B, D), (A, B, C, D)
    voting = replace(HEALTHY, voters=list("abcd"))
    assert next_hosts(wanted, A, HEALTHY, everyone) == next_hosts(wanted, A, voting, everyone) == everyone
    assert next_hosts(wanted, A, replace(voting, synchronous=list("bcd")), everyone) == wanted


def test_an_unreachable_node_leaves_only_if_it_was_removed() -> None:
    assert next_hosts((A, B, C), A, HEALTHY, (A, B)) == (A, B, C)
    assert next_hosts((A, B), A, HEALTHY, (A, B)) == (A, B)


def test_a_failure_is_tolerated_only_with_three_synchronous_voters() -> None:
    def tolerated(primary: AgentReport, *others: Member) -> int:
        reports = {A: primary, **dict.fromkeys(others, AgentReport())}
        return summarize(primary.hosts, primary.hosts, reports, 0).tolerated_failures

    assert tolerated(HEALTHY, B, C) == 1
    assert tolerated(HEALTHY, B) == 0
    assert tolerated(replace(HEALTHY, voters=["a", "b"]), B, C) == 0
    assert tolerated(replace(HEALTHY, synchronous=["b"]), B, C) == 0


@pytest.mark.parametrize(("of_b", "of_c", "expected"), [("abc", "abc", 1), ("ab", "ac", 0), ("ab", "abc", 0)])
def test_no_failure_is_tolerated_while_the_standbys_cannot_reach_each_other(
    of_b: str, of_c: str, expected: int
) -> None:
    reports = {A: HEALTHY, B: AgentReport(reaches=list(of_b)), C: AgentReport(reaches=list(of_c))}
    assert summarize(HEALTHY.hosts, HEALTHY.hosts, reports, 0).tolerated_failures == expected


def test_strict_mode_starts_with_the_second_standby_and_outlasts_it() -> None:
    record = MembershipRecord("cluster", A, (A, B, C), "127.0.0.1")
    assert not shared_settings({}, record, 100, standbys=1)["synchronous_mode_strict"]
    strict = shared_settings({}, record, 100, standbys=2)
    assert shared_settings(strict, record, 100, standbys=0)["synchronous_mode_strict"]


def test_a_report_of_a_later_version_is_understood() -> None:
    assert AgentReport.decode(b'{"added": 1, ' + HEALTHY.encode()[1:]).hosts == (A, B, C)


def test_a_full_report_of_an_earlier_version_replaces_the_previous_one() -> None:
    assert AgentReport.decode(AgentReport().encode(), HEALTHY) == AgentReport.decode(AgentReport().encode())


def test_the_connection_limit_is_raised_only_when_the_cluster_needs_it() -> None:
    def limit(current: int, members: int, used: int = 0) -> int:
        record = MembershipRecord("cluster", A, (A, B, C), "127.0.0.1", member_count=members)
        before = {"postgresql": {"parameters": {"max_connections": current}}}
        after = shared_settings(before, record, 128, planned_nodes=16, used_connections=used)
        return int(after["postgresql"]["parameters"]["max_connections"])

    assert limit(768, 6) == 768
    assert limit(0, 2) == limit(768, 7) == limit(2048, 16) == limit(2048, 3) == 2048
    assert limit(2048, 16, used=2000) == limit(4096, 16, used=4096) == 4096


def test_servers_restart_in_turn_and_only_while_all_replicate() -> None:
    def turn(a: int, b: int, c: int, synchronous: str = "bc") -> Member | None:
        primary = replace(HEALTHY, connection_limit=a, wanted_connections=200, synchronous=list(synchronous))
        reports = {C: AgentReport(connection_limit=c), B: AgentReport(connection_limit=b), A: primary}
        return next_to_restart(reports, primary)

    assert [turn(100, 100, 100), turn(100, 200, 100), turn(100, 200, 200), turn(200, 200, 200)] == [B, C, A, None]
    assert turn(100, 200, 100, synchronous="c") is None
    assert turn(100, 200, 0) is None, "a node of an earlier version would stop replaying"
    assert turn(200, 200, 100, synchronous="c") == C


def test_a_damaged_primary_does_not_wait_for_a_node_that_needs_its_copy() -> None:
    primary = replace(HEALTHY, is_damaged=True, lag_bytes={"c": 0}, synchronous=["c"], position=9, recent_position=9)
    empty, intact = AgentReport(has_copy=False), AgentReport(has_copy=True)
    assert next_to_restart({A: primary, B: empty, C: intact}, primary) == A
    assert next_to_restart({A: primary, C: intact}, primary) is None
    assert next_to_restart({A: primary, B: empty, C: replace(intact, is_damaged=True)}, primary) is None
    for unready in (replace(primary, synchronous=[]), replace(primary, voters=["a"])):
        assert next_to_restart({A: unready, B: empty, C: intact}, unready) is None


def problems(reports: dict[Member, AgentReport], hosts: tuple[Member, ...] = (A, B, C)) -> str:
    decoded = {host: AgentReport.decode(report.encode()) for host, report in reports.items()}
    return " ".join(summarize(hosts, hosts, decoded, 0).problems)


def test_a_cut_link_is_not_taken_for_a_lost_node() -> None:
    cut_off, between = AgentReport(has_copy=True, reaches="bc"), AgentReport(has_copy=True, reaches="abc", follows="a")
    primary = replace(HEALTHY, lag_bytes={"c": 0}, synchronous=["c"], reaches="ac")
    at_standby, at_primary = problems({B: cut_off, C: between}), problems({A: primary, C: between})
    assert "cannot reach the database's primary a, but c can" in at_standby
    assert "b does not respond to this node, but c can reach it" in at_primary
    alone, beside_old_version = problems({B: cut_off}), problems({B: cut_off, C: AgentReport(has_copy=True)})
    for text in (at_standby, at_primary, alone, beside_old_version, problems({A: HEALTHY}), problems({})):
        assert "remove" not in text and "has no primary" not in text
    assert "has no primary" in problems({B: cut_off, C: cut_off})
    assert "anvil cluster remove b" in problems({A: primary, C: replace(between, reaches="ac")})


def test_the_voter_that_blocks_a_join_is_named() -> None:
    primary = replace(HEALTHY, voters=list("abd"))
    text = problems({A: primary, B: AgentReport(), C: AgentReport()}, (A, B, C, D))
    assert "c does not vote in etcd yet. It waits for d" in text and "anvil cluster remove d" in text


def test_a_copy_is_dispensable_only_beside_a_current_and_intact_majority() -> None:
    primary, intact = replace(HEALTHY, has_copy=True, position=100, recent_position=90), AgentReport(has_copy=True)
    assert is_dispensable(B, {A: primary, C: intact}, primary)
    assert not is_dispensable(B, {A: primary, B: intact}, primary)
    assert not is_dispensable(B, {A: primary, C: replace(intact, is_damaged=True)}, primary)
    assert not is_dispensable(B, {A: primary, C: intact}, replace(primary, lag_bytes={"b": 0, "c": 11}))
