"""The end of received WAL is told from damage, on the WAL of a real server."""

from __future__ import annotations

import random
import re
import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import psycopg
import pytest

from anvil_durability.databases import wal
from anvil_durability.databases.postgres import EmbeddedPostgres
from anvil_durability.databases.programs import capture_output
from tests.support.crashes.drive_node import flip_byte


@dataclass(frozen=True)
class Received:
    """The WAL from `start` to `end`, in the files that `pg_receivewal` would have written."""

    segments: dict[int, Path]
    start: int
    end: int
    records: list[tuple[int, int]]
    """The position and the length of each record."""

    def flip(self, position: int) -> None:
        flip_byte(self.segments[position // wal.SEGMENT_BYTES], position % wal.SEGMENT_BYTES)


def cut(segments: dict[int, Path], position: int) -> dict[int, Path]:
    """Return the segments as they are when the stream has stopped at `position`."""
    last, offset = divmod(position - 1, wal.SEGMENT_BYTES)
    with segments[last].open("r+b") as file:
        file.truncate(offset + 1)
        file.truncate(wal.SEGMENT_BYTES)
    return {number: path for number, path in segments.items() if number <= last}


@pytest.fixture(scope="module")
def written(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Path, int, int]]:
    server = EmbeddedPostgres(tmp_path_factory.mktemp("wal") / "pg", settings={"wal_keep_size": "128MB"})
    server.start()
    chance = random.Random(3)
    try:
        with psycopg.connect(server.url("postgres"), autocommit=True) as connection:

            def emit(size: int) -> int:
                connection.execute("SELECT pg_logical_emit_message(true, 't', %s)", [chance.randbytes(size)])
                [(position,)] = connection.execute("SELECT pg_current_wal_flush_lsn()::text")
                return wal.parse_position(position)

            connection.execute("SELECT pg_switch_wal()")
            start = end = emit(wal.SEGMENT_BYTES - 200_000)  # what follows crosses into the next segment
            for _ in range(100):
                end = emit(chance.choice([10, 300, 7000, 30_000]))
    finally:
        server.stop()
    yield server.directory / "data" / "pg_wal", start, end


@pytest.fixture
def received(written: tuple[Path, int, int], tmp_path: Path) -> Received:
    directory, start, end = written
    numbers = range(start // wal.SEGMENT_BYTES, end // wal.SEGMENT_BYTES + 1)
    assert len(numbers) == 2
    segments = cut(
        {number: Path(shutil.copy(directory / wal.segment_name(number), tmp_path)) for number in numbers}, end
    )
    dump = capture_output("pg_waldump", "--path", tmp_path, "--start", wal.format_position(start))
    found = re.findall(r"len \(rec/tot\): +\d+/ *(\d+), tx: +\d+, lsn: (\S+),", dump)
    return Received(segments, start, end, [(wal.parse_position(position), int(length)) for length, position in found])


@pytest.mark.long
def test_a_stream_that_stopped_at_any_page_has_a_clean_end(received: Received) -> None:
    assert wal.valid_end(received.segments, received.start) == received.end
    assert wal.is_clean_end(received.segments, received.end)
    boundary = received.end - received.end % wal.SEGMENT_BYTES
    pages = range(boundary - 10 * wal.PAGE_BYTES, boundary + 20 * wal.PAGE_BYTES, wal.PAGE_BYTES)
    for position in reversed(pages):
        segments = cut(received.segments, position)
        end = wal.valid_end(segments, received.start)
        assert position - 40_000 < end <= position
        assert wal.is_clean_end(segments, end), position


@pytest.mark.long
def test_a_flipped_byte_is_not_mistaken_for_the_end_of_the_wal(received: Received) -> None:
    chance = random.Random(4)
    assert len(received.records) >= 200
    # Every byte of the length in the headers of the last records, then any byte of any record.
    positions = [position + offset for position, _ in received.records[-4:-1] for offset in range(4)]
    positions += [received.end - 12]
    positions += [position + chance.randrange(length) for position, length in chance.sample(received.records, 60)]
    detected = 0
    for position in positions:
        received.flip(position)
        end = wal.valid_end(received.segments, received.start)
        if end != received.end:  # padding and some fields of page headers are not protected, and not needed
            assert not end or not wal.is_clean_end(received.segments, end), position
            detected += 1
        received.flip(position)
    assert detected > 60


def test_a_missing_segment_is_not_mistaken_for_the_end_of_the_wal(received: Received) -> None:
    first, second = sorted(received.segments)
    with_gap = {first: received.segments[first], second + 1: received.segments[second]}
    assert not wal.is_clean_end(with_gap, wal.valid_end(with_gap, received.start))
