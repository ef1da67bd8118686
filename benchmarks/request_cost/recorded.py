"""Reads and writes the baseline in `recorded.json`, and finds regressions against it."""

from __future__ import annotations

import json
import sys
from pathlib import Path

from benchmarks.request_cost.measure import Cost

FILE = Path(__file__).with_name("recorded.json")
PYTHON = f"{sys.version_info.major}.{sys.version_info.minor}"
"""The version is recorded because call counts differ between Python versions."""


def write(costs: dict[str, Cost], file: Path = FILE) -> None:
    requests = {name: {"statements": cost.statements, "calls": cost.calls} for name, cost in costs.items()}
    file.write_text(json.dumps({"python": PYTHON, "requests": requests}, indent=2, sort_keys=True) + "\n")


def read(file: Path = FILE) -> tuple[str, dict[str, Cost]]:
    """Return the baseline's Python version and costs."""
    document = json.loads(file.read_text())
    return document["python"], {name: Cost(**cost) for name, cost in document["requests"].items()}


def growth(before: dict[str, Cost], now: dict[str, Cost]) -> list[str]:
    """Return a line for each request that runs more SQL statements than before."""
    return [
        f"{name}: {now[name].statements} SQL statements, {old.statements} before"
        for name, old in before.items()
        if now[name].statements > old.statements
    ]
