"""Log lines on their way to the console: written by one process, read by another, never too many."""

from __future__ import annotations

import logging
from pathlib import Path

from anvil_site.node.features.monitoring.log_delivery import parse_log_line
from anvil_site.observability import log_files
from anvil_site.observability.log_files import LogFile, read_rotated_lines, rotate_files


def test_each_line_is_read_once_and_after_its_writer_is_done(tmp_path: Path) -> None:
    worker, steward = LogFile(tmp_path / "worker-1.jsonl"), LogFile(tmp_path / "steward.jsonl")
    worker.write("a\n")
    assert list(read_rotated_lines(tmp_path)) == []
    rotate_files(tmp_path)
    worker.write("b\n")
    steward.write("c\n")
    assert list(read_rotated_lines(tmp_path)) == [b"a"]
    rotate_files(tmp_path)
    assert sorted(read_rotated_lines(tmp_path)) == [b"b", b"c"]
    rotate_files(tmp_path)
    assert list(tmp_path.iterdir()) == []


def test_a_file_that_nobody_reads_stops_growing(tmp_path: Path) -> None:
    file = LogFile(tmp_path / "worker-1.jsonl")
    for _ in range(3):
        file.write("x" * (log_files.LIMIT_BYTES // 2 + 1))
    assert (tmp_path / "worker-1.jsonl").stat().st_size < log_files.LIMIT_BYTES * 1.1
    LogFile(tmp_path / "nowhere" / "x").write("no folder, no trouble\n")


def test_a_line_as_the_console_shows_it() -> None:
    line = parse_log_line(
        b'{"timestamp": "2026-01-31T09:30:00Z", "level": "warning", "logger": "a.b", "process": "steward", "pid": 7, '
        b'"message": "Store \\u0000 away", "store": 3}'
    )
    assert line is not None
    assert (line.level, line.process, line.message) == (logging.WARNING, "steward", "Store \ufffd away")
    assert line.fields == {"logger": "a.b", "store": 3}
    assert parse_log_line(b'{"timestamp": "2026-01-31T09:3') is None
    assert parse_log_line(b"[]") is None
