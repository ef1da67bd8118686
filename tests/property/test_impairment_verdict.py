"""The verdict on impaired machines and links: exhaustively for three nodes, and with random histories for more."""

from __future__ import annotations

import itertools
import math
from collections.abc import Callable, Mapping
from dataclasses import replace
from random import Random

import pytest
from hypothesis import given
from hypothesis import strategies as st

from gossip.core.metadata import MAX_EXTENSION_BYTES
from gossip.health.impairment import Cause
from gossip.health.report import (
    Delay,
    HealthReport,
    PathQuality,
    pack_report,
    path_key,
    unpack_report,
    with_shared_traffic,
)
from gossip.health.verdict import Verdict, decide

Reports = Mapping[str, HealthReport]
GOOD, SLOW, BLOCKED = PathQuality(), PathQuality(0.5, 0.5), PathQuality(math.inf, math.inf)


def reports_of(
    nodes: str, path: Callable[[str], PathQuality] = lambda _: GOOD, delay: Callable[[str], float] = lambda _: 0.0
) -> Reports:
    """Return the reports as gossip delivers them. Each node is a letter, and each path a pair of letters."""
    reports = {}
    for node in nodes:
        paths = {path_key(other): path(node + other) for other in nodes if other != node}
        packed = pack_report(
            HealthReport(with_shared_traffic(paths), Delay(delay(node), ord(node)), Delay(delay(node), ord(node)))
        )
        assert len(packed) <= MAX_EXTENSION_BYTES
        report = unpack_report(packed)
        assert report is not None
        reports[node] = report
    return reports


def only_at(node: str, quality: PathQuality, nodes: str = "abc") -> Reports:
    return reports_of(nodes, lambda ends: quality if node in ends else GOOD)


def lasting(reports: Reports) -> dict[str, Cause]:
    verdict = decide(decide(Verdict(), reports, 0), reports, 10)
    return {"".join(each.nodes): each.cause for each in verdict.impairments}


def test_all_states_of_three_nodes() -> None:
    paths = ["".join(ends) for ends in itertools.permutations("abc", 2)]
    for qualities in itertools.product((GOOD, SLOW, BLOCKED), repeat=len(paths)):
        state = dict(zip(paths, qualities, strict=True))
        best, middle, worst = sorted((max(state[ends], state[ends[::-1]]), ends) for ends in ("ab", "ac", "bc"))
        expected = set("abc") - set(best[1]) if middle[0] > best[0] else {worst[1]} if worst[0] > best[0] else set()
        assert lasting(reports_of("abc", state.__getitem__)).keys() == expected, state


@given(st.integers(1, 12), st.floats(0, 100) | st.just(math.inf), st.randoms(use_true_random=True))
def test_nothing_is_impaired_if_all_are_about_equally_slow(count: int, seconds: float, chance: Random) -> None:
    def draw(_: str) -> float:
        return seconds * chance.uniform(1, 2.5)

    assert not lasting(reports_of("abcdefghijkl"[:count], lambda ends: PathQuality(each := draw(ends), each), draw))


@given(st.integers(2, 7), st.lists(st.tuples(st.sets(st.sampled_from("abcdefg")), st.booleans())))
def test_the_impaired_stay_a_minority(count: int, steps: list[tuple[set[str], bool]]) -> None:
    verdict, nodes, clock = Verdict(), "abcdefg"[:count], itertools.count(0, 6)
    for sick, is_network in steps:
        delays = {node: float(node in sick and not is_network) for node in nodes}
        paths = {a + b: BLOCKED if is_network and sick & {a, b} else GOOD for a in nodes for b in nodes}
        for _ in range(2):
            verdict = decide(verdict, reports_of(nodes, paths.__getitem__, delays.__getitem__), next(clock))
            assert 2 * sum(not each.is_link for each in verdict.impairments) < count


@pytest.mark.parametrize(("bad_seconds", "good_seconds"), list(itertools.product((4, 30), (2, 12, 50, 150))))
def test_a_fault_that_comes_and_goes_ends_in_a_steady_verdict(bad_seconds: int, good_seconds: int) -> None:
    bad, good, verdict = only_at("a", BLOCKED), reports_of("abc"), Verdict()
    period = bad_seconds + good_seconds
    for now in range(0, 10 * period, 2):
        verdict = decide(verdict, bad if now % period < bad_seconds else good, now)
        assert verdict.impairments or now < 5 * period
    assert not decide(verdict, good, 10 * period + 600).impairments


def test_brief_faults_are_ignored() -> None:
    verdict = Verdict()
    for now in range(20):
        verdict = decide(verdict, only_at("a", BLOCKED if now % 3 else GOOD), now)
        assert not verdict.impairments


def test_one_machine_is_found_among_more_than_a_report_can_list() -> None:
    assert lasting(only_at("k", SLOW, "abcdefghijklmnopqrst")) == {"k": Cause.SLOW}


def test_a_full_link_is_not_impaired() -> None:
    assert lasting(only_at("a", SLOW._replace(bytes_per_second=2.5e5))) == {"a": Cause.SLOW}
    assert not lasting(only_at("a", SLOW._replace(bytes_per_second=6e6)))


def test_nodes_that_share_their_hardware_are_not_compared() -> None:
    reports = reports_of("abc", delay=lambda node: 3.0 * (node == "a"))
    assert lasting(reports) == {"a": Cause.CPU}
    reports = {node: replace(each, scheduling=Delay(each.scheduling.seconds)) for node, each in reports.items()}
    assert lasting(reports) == {"a": Cause.DRIVE}
    assert not lasting({node: replace(each, flush=each.scheduling) for node, each in reports.items()})


@pytest.mark.parametrize("is_distant", [False, True])
def test_only_a_lasting_distance_is_accepted(is_distant: bool) -> None:
    verdict = decide(Verdict(), reports_of("abc"), -60)
    reports = only_at("a", SLOW._replace(is_distant=is_distant))
    for now, expected in ((0, []), (5, [False]), (500, [False]), (700, [is_distant])):
        verdict = decide(verdict, reports, now)
        assert [each.is_accepted for each in verdict.impairments] == expected


@given(st.binary(max_size=MAX_EXTENSION_BYTES - 1))
def test_any_extension_is_read_or_ignored(data: bytes) -> None:
    assert unpack_report(b"\2" + data) is None
    if (report := unpack_report(b"\1" + data)) is not None:
        assert all("a" in subject for subject in lasting({**reports_of("abc"), "a": report}))


def test_a_restart_does_not_make_a_distant_site_a_problem() -> None:
    distant, verdict = only_at("a", SLOW._replace(is_distant=True)), Verdict()
    for start in (0, 100):
        verdict = decide(verdict, reports_of("bc"), start)
        for now in (50, 55):
            verdict = decide(verdict, distant, start + now)
        assert [each.is_accepted for each in verdict.impairments] == [True]


def test_an_uplink_that_many_peers_fill_is_not_impaired() -> None:
    assert not lasting(only_at("a", SLOW._replace(bytes_per_second=8e5), "abcdefghijklmnop"))


@pytest.mark.parametrize(("bytes_per_second", "expected"), [(2e6, {}), (2.5e5, {"a": Cause.SLOW})])
def test_clients_help_to_fill_an_uplink_but_excuse_no_narrow_one(
    bytes_per_second: float, expected: dict[str, Cause]
) -> None:
    reports = only_at("a", SLOW._replace(bytes_per_second=bytes_per_second))
    paths = with_shared_traffic(reports["a"].paths, client_bytes_per_second=8e6)
    assert lasting({**reports, "a": replace(reports["a"], paths=paths)}) == expected


def test_a_burst_of_work_is_no_lack_of_cpu_time() -> None:
    reports = reports_of("abc", delay=lambda node: 0.5 * (node == "a"))
    assert not decide(decide(Verdict(), reports, 0), reports, 5).impairments


@pytest.mark.parametrize(("sick", "expected"), [("a", {"a": False}), ("b", {"a": True, "b": False})])
def test_an_accepted_distance_hides_no_other_fault(sick: str, expected: dict[str, bool]) -> None:
    distant, verdict = only_at("a", SLOW._replace(is_distant=True)), Verdict()
    hanging = {**distant, sick: replace(distant[sick], flush=Delay(30, ord(sick)))}
    for now, reports in ((0, distant), (5, distant), (100, hanging), (105, hanging)):
        verdict = decide(verdict, reports, now)
    assert {each.nodes[0]: each.is_accepted for each in verdict.impairments} == expected


def test_a_link_in_a_large_cluster_is_not_blamed_before_all_have_probed_its_ends() -> None:
    reports = reports_of("abcdefghijklmnop", lambda ends: BLOCKED if ends == "ab" else GOOD)
    verdict = decide(decide(Verdict(), reports, 0), reports, 7)
    assert not verdict.impairments
    assert [each.nodes for each in decide(verdict, reports, 8).impairments] == [("a", "b")]


@pytest.mark.parametrize("is_hung", [False, True])
@pytest.mark.parametrize(("delay", "cause"), [(0.0, Cause.DRIVE), (1.0, Cause.CPU)])
def test_a_hung_drive_is_named_whatever_the_cause(is_hung: bool, delay: float, cause: Cause) -> None:
    report = unpack_report(pack_report(HealthReport(flush=Delay(15, is_hung=is_hung), scheduling=Delay(delay))))
    assert 10 < report.flush.seconds <= 15
    reports = {**reports_of("abc"), "a": report}
    [impairment] = decide(decide(Verdict(), reports, 0), reports, 10).impairments
    assert (impairment.cause, impairment.is_hung) == (cause, is_hung)
