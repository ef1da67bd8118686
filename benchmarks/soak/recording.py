"""Writes and reads samples as JSON Lines, and converts them to time series."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from benchmarks.soak.judge import Point

Record = Mapping[str, Any]


class Recording:
    """Writes each sample immediately, so that an interrupted run keeps its data."""

    def __init__(self, path: Path) -> None:
        path.parent.mkdir(parents=True, exist_ok=True)
        self._file = path.open("w")
        self.records: list[Record] = []

    def add(self, record: Record) -> None:
        self.records.append(record)
        self._file.write(json.dumps(record) + "\n")
        self._file.flush()

    def close(self) -> None:
        self._file.close()


def load(path: Path) -> list[Record]:
    return [json.loads(line) for line in path.read_text().splitlines()]


def series_of(records: Sequence[Record]) -> dict[str, list[Point]]:
    """Group the sampled values into time series by name. A series starts at the first record that contains it."""
    series: dict[str, list[Point]] = defaultdict(list)
    for record in records:
        for name, value in record["sample"].items():
            series[name].append(Point(record["seconds"], value))
    return dict(series)
