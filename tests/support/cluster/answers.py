"""Summarizes the responses that clients received, by the time elapsed since a cluster event."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from tests.support.crashes.crash_load import LoadResponse

READS = frozenset({"read"})


@dataclass(frozen=True, slots=True)
class Rate:
    """Of some requests: how many there were, and how many of them were not served."""

    asked: int
    refused: int
    """503: to be tried again."""
    failed: int
    """Any other error, and no answer at all."""
    slowest_seconds: float

    @property
    def share(self) -> float:
        return (self.refused + self.failed) / max(1, self.asked)

    def __str__(self) -> str:
        return f"{self.asked} asked, {self.refused} 503, {self.failed} failed, slowest {self.slowest_seconds:.2f} s"


def rate(answers: Iterable[LoadResponse]) -> Rate:
    found = list(answers)
    refused = sum(answer.status == 503 for answer in found)
    failed = sum(answer.status == 0 or answer.status >= 500 for answer in found) - refused
    return Rate(len(found), refused, failed, max((answer.ended - answer.began for answer in found), default=0.0))


def between(answers: Iterable[LoadResponse], since: float, until: float, *, reads: bool) -> list[LoadResponse]:
    """Those that were begun in [since, until), or were under way at `since`: reads, or all else."""
    return [
        answer
        for answer in answers
        if (answer.what in READS) == reads and answer.began < until and answer.ended > since
    ]


def table(answers: Sequence[LoadResponse], since: float, *, seconds: int) -> str:
    """A line for each second after `since`, in which requests were answered."""
    of_second: defaultdict[int, list[LoadResponse]] = defaultdict(list)
    for answer in answers:
        if since <= answer.ended < since + seconds:
            of_second[int(answer.ended - since)].append(answer)
    lines = []
    for second in range(seconds):
        reads, writes = (
            rate(answer for answer in of_second[second] if (answer.what in READS) == wanted) for wanted in (True, False)
        )
        lines.append(f"{second:3} s  reads: {reads} | writes: {writes}")
    return "\n".join(lines)


def reasons(answers: Iterable[LoadResponse]) -> Counter[str]:
    """What errors said, the most frequent first."""
    return Counter(
        f"{answer.what} {answer.status} {answer.error.partition('<Resource>')[0]}" for answer in answers if answer.error
    )
