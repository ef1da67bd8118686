"""Chooses where the slow tests keep their files. Run as a module, it prints the value for `TMPDIR`.

Killing a process loses nothing that it has written, so most tests learn nothing from waiting for a drive. The tests of
power loss and failing drives mount their own ext4 file systems, wherever the images are kept.
"""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

MEMORY = Path("/dev/shm")
DRIVE = Path("/var/tmp")
REQUIRED_FREE_BYTES = 10 << 30


def fastest_directory() -> Path:
    """Return the directory in memory, unless the user has set `TMPDIR`, or it lacks room or forbids programs."""
    chosen = os.environ.get("TMPDIR")
    if chosen and not (Path(chosen).is_dir() and os.access(chosen, os.W_OK)):
        raise SystemExit(f"TMPDIR={chosen} is not a writable directory. Create it, or unset the variable.")
    if not chosen and os.access(MEMORY, os.W_OK):
        status = os.statvfs(MEMORY)
        if status.f_bavail * status.f_frsize >= REQUIRED_FREE_BYTES and not status.f_flag & os.ST_NOEXEC:
            return MEMORY
    return Path(tempfile.gettempdir())


@pytest.fixture(name="tmp_path")
def tmp_path_on_a_drive(tmp_path: Path, request: pytest.FixtureRequest) -> Iterator[Path]:
    """Keep `tmp_path` on a drive wherever this fixture is imported. The files of a failed test remain."""
    if not tmp_path.is_relative_to(MEMORY):
        yield tmp_path
        return
    path, failures = Path(tempfile.mkdtemp(prefix="anvil-test-", dir=DRIVE)), request.session.testsfailed
    yield path
    if request.session.testsfailed == failures:
        shutil.rmtree(path)


if __name__ == "__main__":
    print(fastest_directory())
