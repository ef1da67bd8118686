"""Decides which machines and links are impaired. Every node applies `decide` to the same reports.

Something is impaired only if it is slow in absolute terms, and several times slower than the rest of the cluster.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from itertools import combinations
from statistics import median_high

from gossip.health.impairment import Cause, Impairment
from gossip.health.report import (
    FULL_BYTES_PER_SECOND,
    PROBE_BYTES,
    SLOW_SECONDS,
    Delay,
    HealthReport,
    PathQuality,
    probe_interval_factor,
)

MIN_NODES = 3
SLOWER_FACTOR = 4
CONFIRM_SECONDS = 2.0
"""The time for the other nodes to report that they are just as slow."""
CONFIRM_SLOW_LINK_SECONDS = 6.0
"""Packet loss at a machine may show on one of its links first."""
CONFIRM_CPU_SECONDS = 6.0
"""A short burst of work costs less than a failover."""
FIRST_RECOVERY_SECONDS = 10.0
MAX_RECOVERY_SECONDS = 600.0
FORGET_SECONDS = 600.0
"""The time after a recovery from which a fault no longer counts as a relapse."""
ACCEPT_DISTANCE_SECONDS = 600.0
FIRST_PROBES_SECONDS = 20.0
"""A distance that shows this soon after a node has appeared is part of the topology, and is accepted at once."""

Subject = tuple[str, ...]
"""The ID of a node, or the sorted IDs at the ends of a link."""


@dataclass(frozen=True, slots=True)
class _History:
    cause: Cause
    last_bad_at: float
    bad_since: float | None = None
    impaired_since: float | None = None
    recovery_seconds: float = 0.0
    is_distance_intended: bool = False


@dataclass(frozen=True, slots=True)
class Verdict:
    impairments: tuple[Impairment, ...] = ()
    histories: Mapping[Subject, _History] = field(default_factory=dict)
    measured_since: Mapping[str, float] = field(default_factory=dict)


def decide(previous: Verdict, reports: Mapping[str, HealthReport], now: float) -> Verdict:
    """Return the next verdict from the reports of a region's present nodes.

    The impaired machines always remain a minority of those, not counting the ones whose distance is accepted.
    """
    faults = _find_faults(reports) if len(reports) >= MIN_NODES else {}
    known = {subject: each for subject, each in previous.histories.items() if reports.keys() >= set(subject)}
    measured_since = {node: previous.measured_since.get(node, now) for node in reports if len(reports) >= MIN_NODES}
    current = {each.nodes for each in previous.impairments}
    room = (len(reports) - 1) // 2
    histories: dict[Subject, _History] = {}
    impairments: dict[Subject, Impairment] = {}

    def precedence(subject: Subject) -> tuple[object, ...]:
        return len(subject), subject not in faults, subject not in current, subject

    for subject in sorted(known.keys() | faults.keys(), key=precedence):
        is_link, cause = len(subject) > 1, faults.get(subject)
        history = known.get(subject) or _History(faults[subject], now)
        needed_seconds = _confirm_seconds(subject, cause or history.cause, len(reports))
        history = _advance(history, cause, now, needed_seconds)
        if cause is Cause.DISTANT and _is_intended(history, max(measured_since[node] for node in subject), now):
            history = replace(history, is_distance_intended=True)
        if now - history.last_bad_at < history.recovery_seconds + FORGET_SECONDS:
            histories[subject] = history
        is_accepted = history.cause is Cause.DISTANT and history.is_distance_intended
        has_room = is_link or is_accepted or sum(not each.is_accepted for each in impairments.values()) < room
        if history.impaired_since is None or not has_room:
            continue
        if cause is None and any((node,) in impairments for node in subject):
            continue
        is_recovering = not (is_accepted or _is_confirmed(history, now, needed_seconds))
        # The cause names only one of a machine's faults.
        is_hung = not is_link and (reports[subject[0]].flush or Delay()).is_hung
        impairments[subject] = Impairment(subject, history.cause, is_recovering, is_accepted, is_hung=is_hung)
    return Verdict(tuple(impairments.values()), histories, measured_since)


def _is_intended(history: _History, measured_since: float, now: float) -> bool:
    has_lasted = history.impaired_since is not None and now - history.impaired_since >= ACCEPT_DISTANCE_SECONDS
    return has_lasted or now - measured_since < FIRST_PROBES_SECONDS


def _advance(history: _History, cause: Cause | None, now: float, needed_seconds: float) -> _History:
    if cause is None:
        has_recovered = now - history.last_bad_at >= history.recovery_seconds
        return replace(history, bad_since=None, impaired_since=None if has_recovered else history.impaired_since)
    since = now if history.bad_since is None else history.bad_since
    history = replace(history, cause=cause, last_bad_at=now, bad_since=since)
    if history.impaired_since is not None or not _is_confirmed(history, now, needed_seconds):
        return history
    recovery_seconds = min(2 * history.recovery_seconds or FIRST_RECOVERY_SECONDS, MAX_RECOVERY_SECONDS)
    return replace(history, impaired_since=now, recovery_seconds=recovery_seconds)


def _confirm_seconds(subject: Subject, cause: Cause, nodes: int) -> float:
    if len(subject) == 1:
        return CONFIRM_CPU_SECONDS if cause is Cause.CPU else CONFIRM_SECONDS
    # The other nodes must have had time to probe both ends, or a sick machine would discredit a healthy one.
    seconds = CONFIRM_SECONDS if cause is Cause.BLOCKED else CONFIRM_SLOW_LINK_SECONDS
    return seconds * probe_interval_factor(nodes - 1)


def _is_confirmed(history: _History, now: float, needed_seconds: float) -> bool:
    return history.bad_since is not None and now - history.bad_since >= needed_seconds


def _find_faults(reports: Mapping[str, HealthReport]) -> dict[Subject, Cause]:
    flushes = {node: report.flush for node, report in reports.items() if report.flush is not None}
    delays = {node: report.scheduling for node, report in reports.items()}
    faults: dict[Subject, Cause] = {(node,): Cause.DRIVE for node in _delayed(flushes)}
    faults |= {(node,): Cause.CPU for node in _delayed(delays)}
    if any(path.seconds >= SLOW_SECONDS for report in reports.values() for path in report.paths.values()):
        for subject, cause in _network_faults(reports):
            if cause is not Cause.DISTANT or subject not in faults:  # A distance may be accepted, and hide the rest.
                faults[subject] = cause
    return faults


def _delayed(delays: Mapping[str, Delay]) -> Iterator[str]:
    """Yield the nodes with an outlying delay. A shared drive or processor must be slow for all of its users."""
    for node, delay in delays.items():
        if delay.seconds >= SLOW_SECONDS:
            own = min(each.seconds for each in delays.values() if each.resource == delay.resource)
            others = [each.seconds for other, each in delays.items() if other != node]
            if len(others) >= MIN_NODES - 1 and _stands_out(own, median_high(others)):
                yield node


def _network_faults(reports: Mapping[str, HealthReport]) -> Iterator[tuple[Subject, Cause]]:
    links = {
        (one, other): _both_directions(reports[one].path_to(other), reports[other].path_to(one))
        for one, other in combinations(sorted(reports), 2)
    }
    slow = {ends: link for ends, link in links.items() if link.seconds >= SLOW_SECONDS}
    machines = set()
    for node in reports:
        own = [link for ends, link in slow.items() if node in ends]
        if 2 * len(own) >= len(reports):
            # The other links count with their worst probe, so that chance singles out none of equally lossy ones.
            usual = median_high(link.worst_seconds for ends, link in links.items() if node not in ends)
            if 2 * len(bad := [link for link in own if _is_bad(link, usual)]) >= len(reports):
                machines.add(node)
                yield (node,), _cause(bad)
    usual = median_high(link.worst_seconds for link in links.values())
    for ends, link in slow.items():
        if machines.isdisjoint(ends) and _is_bad(link, usual):
            yield ends, _cause([link])


def _both_directions(one: PathQuality, other: PathQuality) -> PathQuality:
    link = max(one, other)._replace(worst_seconds=max(one.worst_seconds, other.worst_seconds))
    if link.seconds == math.inf:
        return link
    return link._replace(bytes_per_second=max(one.bytes_per_second, other.bytes_per_second))


def _is_bad(link: PathQuality, usual_seconds: float) -> bool:
    is_full = link.bytes_per_second >= FULL_BYTES_PER_SECOND or link.bytes_per_second * usual_seconds >= PROBE_BYTES / 2
    return _stands_out(link.seconds, usual_seconds) and not is_full


def _stands_out(seconds: float, usual_seconds: float) -> bool:
    return usual_seconds < math.inf and seconds >= max(SLOW_SECONDS, SLOWER_FACTOR * usual_seconds)


def _cause(links: Collection[PathQuality]) -> Cause:
    if all(link.seconds == math.inf for link in links):
        return Cause.BLOCKED
    return Cause.DISTANT if all(link.is_distant for link in links) else Cause.SLOW
