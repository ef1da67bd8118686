"""The drives of the model test really lose, tear and refuse writes."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.crashes.crashable_drive import FILE_SYSTEMS
from tests.support.crashes.volatile_drive import SECTOR_BYTES, VolatileDrive, why_not_volatile

SIZE = 4 << 20


@pytest.fixture(params=FILE_SYSTEMS)
def drive(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[VolatileDrive]:
    """A drive with a durable file of the letter `a`."""
    if reason := why_not_volatile(tmp_path):
        pytest.skip(reason)
    drive = VolatileDrive(tmp_path, "drive", request.param)
    try:
        (drive.path / "file").write_bytes(b"a" * SIZE)
        drive.sync()
        yield drive
    finally:
        drive.remove()


def overwrite(drive: VolatileDrive, *, flush: bool) -> None:
    with (drive.path / "file").open("r+b", buffering=0) as file:
        file.write(b"b" * SIZE)
        if flush:
            os.fsync(file.fileno())


def letters_after_a_cut(drive: VolatileDrive, flushes: int | None) -> set[bytes]:
    drive.cut(flushes)
    drive.unmount()
    drive.mount()
    content = (drive.path / "file").read_bytes()
    assert len(content) == SIZE
    return {content[start : start + 1] for start in range(0, SIZE, SECTOR_BYTES)}


def test_a_flushed_write_survives(drive: VolatileDrive) -> None:
    overwrite(drive, flush=True)
    assert letters_after_a_cut(drive, 0) == {b"b"}


def test_a_write_in_progress_is_torn(drive: VolatileDrive) -> None:
    overwrite(drive, flush=False)
    assert letters_after_a_cut(drive, 0) == {b"a", b"b"}


def test_a_failed_flush_is_reported_and_keeps_nothing_safe(drive: VolatileDrive) -> None:
    drive.fail_flushes()
    with pytest.raises(OSError, match=r"Input/output|Read-only"):
        overwrite(drive, flush=True)
    assert b"a" in letters_after_a_cut(drive, None)
