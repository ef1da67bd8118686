"""Some seconds of the soak, in every run of the tests: too short for trends, long enough for what must be exact."""

from __future__ import annotations

from pathlib import Path

import pytest

from benchmarks.soak.judge import judge_all
from benchmarks.soak.recording import load, series_of
from benchmarks.soak.report import RULES, Result, totals
from benchmarks.soak.run import Plan, soak

USERS, PER_SECOND = 4, 25.0


@pytest.mark.long
def test_no_answer_is_wrong_and_nothing_is_left_behind(tmp_path: Path) -> None:
    """Shard files are exactly those that rows name after the load, and none once everything is deleted."""
    record = tmp_path / "samples.jsonl"
    records, problems = soak(Plan(20.0, USERS, PER_SECOND), tmp_path / "node", record)
    assert problems == []
    assert load(record) == records
    done, _, _ = totals(records)
    assert {"put", "get", "delete", "put version"} <= set(done)
    unmeasured = [verdict for verdict in judge_all(series_of(records), RULES) if "not measured" in verdict.reason]
    assert unmeasured == []
    assert records[-1]["sample"]["files/shards"] > 0
    Result.of(records).write(tmp_path / "soak")
