"""Ranks the results of a sweep by their ratio to MinIO's time."""

from __future__ import annotations

import statistics
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from benchmarks.sweep.servers import ANVIL
from benchmarks.sweep.timing import Timings

REFERENCE: Final = "minio-encrypted"
TOLERATED_RATIO: Final = 1.15


class Row(NamedTuple):
    case: str
    transport: str
    clients: int
    milliseconds: dict[str, float]

    @property
    def ratio(self) -> float:
        """Anvil's time divided by MinIO's, or 0 if MinIO has none."""
        return self.milliseconds[ANVIL] / self.milliseconds[REFERENCE] if REFERENCE in self.milliseconds else 0


def report(results: Sequence[Timings], peers: Sequence[str]) -> Iterator[str]:
    """Yield the lines of the report: the worst ratios first, then the slowest of the features without a ratio."""
    rows = [
        Row(result.case, result.transport, clients, times)
        for result in results
        for clients, times in result.milliseconds.items()
        if ANVIL in times
    ]
    rows.sort(key=lambda row: (row.ratio, row.milliseconds[ANVIL]), reverse=True)
    names = [ANVIL, *peers]
    yield f"| feature | transport | clients | ratio | {' | '.join(f'{name}, ms' for name in names)} |"
    yield "|---|---|--:|--:|" + "--:|" * len(names)
    for row in rows:
        times = " | ".join(_figure(row.milliseconds.get(name, 0)) for name in names)
        yield f"| {row.case} | {row.transport} | {row.clients} | {_figure(row.ratio)} | {times} |"
    yield ""
    yield from _summary([row for row in rows if row.ratio])
    for result in results:
        if ANVIL in result.failures:
            yield f"FAILED: {result.case} through {result.transport}: {result.failures[ANVIL]}"


def _summary(rows: Sequence[Row]) -> Iterator[str]:
    for transport, clients in sorted({(row.transport, row.clients) for row in rows}):
        ratios = [row.ratio for row in rows if (row.transport, row.clients) == (transport, clients)]
        yield (
            f"{transport}, {clients} client{'s' * (clients > 1)}: {sum(ratio > TOLERATED_RATIO for ratio in ratios)} "
            f"of {len(ratios)} features take over {TOLERATED_RATIO} times MinIO's time. "
            f"The geometric mean of MinIO's time over Anvil's is {1 / statistics.geometric_mean(ratios):.2f}."
        )


def _figure(value: float) -> str:
    return f"{value:.{2 if value < 10 else 1 if value < 100 else 0}f}" if value else ""
