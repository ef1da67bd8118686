"""What the sampler reads of processes and directories is what is there."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from pathlib import Path

import pytest

from benchmarks.soak.run import alarms, has_short_periods, log_problems
from benchmarks.soak.sampling import (
    COUNTERS,
    FALSE_ALARMS,
    SCRUBBED,
    DatabaseSampler,
    counters,
    process_sample,
    processes,
    store_sample,
)

CHILD = "import sys; held = bytearray(50_000_000); print('up', flush=True); sys.stdin.read()"


def test_processes_are_found_with_their_children() -> None:
    before = process_sample(os.getpid())
    with tempfile.TemporaryFile(), tempfile.TemporaryFile():
        child = subprocess.Popen([sys.executable, "-c", CHILD], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        try:
            assert child.stdout is not None
            assert child.stdout.readline() == b"up\n"
            found = dict(processes(os.getpid()))
            after = process_sample(os.getpid())
        finally:
            child.communicate()
    assert found[child.pid].resident_bytes > 50_000_000
    assert found[child.pid].resident_bytes > found[child.pid].shared_bytes
    assert after["descriptors/supervisor"] >= before["descriptors/supervisor"] + 4  # two files, two pipes
    assert after["memory/all"] >= after["memory/supervisor"] + 50_000_000
    assert child.pid not in dict(processes(os.getpid()))
    assert list(processes(child.pid)) == []


def test_files_and_bytes_of_all_stores_are_counted(tmp_path: Path) -> None:
    stores = [tmp_path / "d1", tmp_path / "d2"]
    for number, store in enumerate(stores, 1):
        (store / "shards" / "aa" / "bb").mkdir(parents=True)
        (store / "tmp" / "00").mkdir(parents=True)
        for shard in range(number):
            (store / "shards" / "aa" / "bb" / f"blob.{shard}").write_bytes(bytes(1000))
    (stores[0] / "tmp" / "00" / "unfinished").write_bytes(bytes(7))
    sample = store_sample([*stores, tmp_path / "away"])
    assert (sample["files/shards"], sample["bytes/shards"], sample["directories/shards"]) == (3, 3000, 4)
    assert (sample["files/tmp"], sample["bytes/tmp"]) == (1, 7)


def test_no_database_is_said(tmp_path: Path) -> None:
    with pytest.raises(LookupError, match="no PostgreSQL answers"):
        DatabaseSampler(tmp_path)


def test_errors_in_the_log_are_found(tmp_path: Path) -> None:
    log = tmp_path / "node.log"
    log.write_text('{"level": "info", "message": "an \\"error\\""}\nnot json\n')
    assert log_problems(log) == []
    log.write_text('{"level": "error", "message": "Periodic job failed"}\n' * 5)
    problems = log_problems(log)
    assert len(problems) == 3
    assert problems[0].startswith("the node logged 5 errors, such as: {")


def test_the_journal_is_kept_by_the_minute() -> None:
    assert has_short_periods(["journal_rest", "journal_20261120_1400_1", "journal_20261120_1401_1"])
    assert not has_short_periods(["journal_rest", "journal_20261120_1400_60", "journal_20261120_1500_1"])
    assert not has_short_periods(["journal_rest", "journal_20261120"])


def test_metrics_are_summed_over_their_labels() -> None:
    page = """# TYPE anvil_x_total counter
anvil_x_total{kind="a"} 2.0
anvil_x_total{kind="b c"} 3.0
anvil_x_total_more 9.0
anvil_y 7.5
"""
    assert counters(page, ["anvil_x_total", "anvil_y", "anvil_z"]) == {
        "anvil_x_total": 5.0,
        "anvil_y": 7.5,
        "anvil_z": 0.0,
    }


def test_a_false_alarm_is_a_problem_and_so_is_a_scrub_that_did_not_run() -> None:
    quiet = {f"counter/{name}": 0.0 for name in COUNTERS} | {f"counter/{SCRUBBED}": 100.0}
    assert alarms(quiet, scrubs=True) == []
    assert alarms(quiet | {f"counter/{FALSE_ALARMS[1]}": 2.0}, scrubs=True) == [f"{FALSE_ALARMS[1]} is 2"]
    unseen = quiet | {f"counter/{SCRUBBED}": 0.0}
    assert alarms(unseen, scrubs=True) == [f"nothing was scrubbed: {SCRUBBED} is 0"]
    assert alarms(unseen, scrubs=False) == []
