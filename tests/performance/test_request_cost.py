"""No request runs more SQL statements than it did when `recorded.json` was written.

Function calls are not limited. `make bench NAME=request-cost` reports them.
"""

from __future__ import annotations

from pathlib import Path

from benchmarks.request_cost import recorded
from benchmarks.request_cost.measure import Cost, measure
from tests.support.postgres import Databases


async def test_requests_cost_no_more_than_before(databases: Databases, tmp_path: Path) -> None:
    _, before = recorded.read()
    now = await measure(databases.regional_url, tmp_path)
    grown = recorded.growth(before, now)
    assert not grown, (
        "\n".join(grown)
        + "\nMake it cheaper, or, where it is worth that, run make bench NAME=request-cost ARGS=--update"
    )


def test_only_additional_statements_count_as_growth() -> None:
    before = {"GET": Cost(1, {"s3gateway": 100}), "PUT": Cost(1, {"s3gateway": 100})}
    now = {"GET": Cost(1, {"s3gateway": 500}), "PUT": Cost(2, {"s3gateway": 100})}
    assert recorded.growth(before, now) == ["PUT: 2 SQL statements, 1 before"]


def test_the_file_holds_what_was_measured(tmp_path: Path) -> None:
    costs = {"GET": Cost(1, {"s3gateway": 3})}
    recorded.write(costs, tmp_path / "recorded.json")
    assert recorded.read(tmp_path / "recorded.json") == (recorded.PYTHON, costs)
