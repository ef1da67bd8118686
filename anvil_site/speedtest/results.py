"""The results of a speed test, and the conclusion about the slowest part."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

from control.sizes import in_units
from control.statistics.number_format import seconds_text

SATURATED_RATIO: Final = 0.5
"""The share of a part's sequential speed from which that part counts as the limit of uploads."""


@dataclass(frozen=True, slots=True)
class Measurement:
    part: str
    """`s3`, `drive` or `network`."""
    target: str
    test: str = ""
    bytes_per_second: float = 0.0
    latency_seconds: float = 0.0
    requests_per_second: float | None = None
    error: str | None = None

    @property
    def speed(self) -> str:
        return f"{in_units(round(self.bytes_per_second))}/s"

    def table_row(self) -> dict[str, Any]:
        return {
            "part": self.part,
            "target": self.target,
            "test": self.test or None,
            "throughput": "failed" if self.error else self.speed,
            "requests/s": self.requests_per_second and f"{self.requests_per_second:,.1f}",
            "latency": None if self.error else seconds_text(self.latency_seconds),
        }


def conclusions(results: Sequence[Measurement], *, nodes: int, expansion: float) -> list[str]:
    """Name the slowest drive and link, and what limits uploads. `expansion` is the bytes stored per byte uploaded.

    Shards are spread evenly, so the slowest drive or link sets the pace of all.
    """
    sentences, limits = [], {}
    for test, noun in (("write", "drive"), ("send", "link")):
        if found := [each for each in results if each.test == test and not each.error]:
            slowest = min(found, key=lambda each: each.bytes_per_second)
            if len(found) > 1:
                sentences.append(f"The slowest {noun} is {slowest.target}, which {test}s {slowest.speed}.")
            # The receiving node keeps its own share of the shards, and sends the rest.
            factor = len(found) if noun == "drive" else nodes / (nodes - 1)
            limits[f"the {noun} {slowest.target}"] = slowest.bytes_per_second * factor / expansion
    uploads = [each for each in results if each.test == "PUT" and not each.error]
    if not uploads or not limits or any(each.error for each in results):
        return sentences
    upload, part = max(uploads, key=lambda each: each.bytes_per_second), min(limits, key=limits.__getitem__)
    limit = limits[part]
    if upload.bytes_per_second < SATURATED_RATIO * limit:
        part = "request processing (the CPUs, the database or this client)"
    hardware = "The drives and the network" if nodes > 1 else "The drives"
    return [
        *sentences,
        f"{hardware} allow uploads of about {in_units(round(limit))}/s, and S3 reached {upload.speed}.",
        f"The slowest part is {part}.",
    ]
