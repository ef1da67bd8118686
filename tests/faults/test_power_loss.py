"""The power goes: everything that was not synced is lost, on every drive, the database's too.

What was acknowledged by then is read back from what is left. That the proof can fail is shown by a node that does not
sync: it loses acknowledged writes, and the judge says so.
"""

from __future__ import annotations

import os
import random
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

import pytest

from tests.faults.crash_rounds import CrashRounds, run
from tests.support.crashes.crashable_drive import CrashableDrive, why_not

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]

STORES = 6
ROUNDS = int(os.environ.get("POWER_LOSS_ROUNDS", "1"))
FORGETFUL = """
import os, sys
os.fsync = os.fdatasync = lambda descriptor: None
sys.modules["dataplane.shards._publish"] = None  # it syncs by itself
"""


class PowerCuts(CrashRounds):
    """Rounds that end in a power loss. What is to survive it must have been written by the node itself."""

    from_nothing = True

    def __init__(
        self, drives: Sequence[CrashableDrive], *, seed: str, environ: Mapping[str, str] | None = None
    ) -> None:
        self._drives = drives
        super().__init__([drive.path for drive in drives], seed=seed, environ=environ)

    def _strike(self, chance: random.Random) -> str:
        family = self._node.descendants()
        for drive in chance.sample(self._drives, len(self._drives)):
            drive.cut()
        self._node.process.kill()
        self._wait_dead(family)
        for drive in self._drives:
            drive.unmount()
            drive.mount()
        self._node = self._start()
        return "the power"


@pytest.fixture
def drives(tmp_path: Path) -> Iterator[list[CrashableDrive]]:
    if reason := why_not(tmp_path):
        pytest.skip(reason)
    made: list[CrashableDrive] = []
    try:
        made.extend(CrashableDrive(tmp_path, f"drive{number}") for number in range(1, STORES + 1))
        yield made
    finally:
        for drive in made:
            drive.remove()


def test_the_simulated_power_cut_discards_unsynced_writes(tmp_path: Path) -> None:
    if reason := why_not(tmp_path):
        pytest.skip(reason)
    drive = CrashableDrive(tmp_path, "drive")
    try:
        for name in ("kept", "lost"):
            (drive.path / name).write_bytes(b"x" * 100_000)
            if name == "kept":
                for path in (drive.path / name, drive.path):
                    descriptor = os.open(path, os.O_RDONLY)
                    os.fsync(descriptor)
                    os.close(descriptor)
        drive.cut()
        with pytest.raises(OSError, match="Input/output"):
            (drive.path / "late").write_bytes(b"x")
        drive.unmount()
        drive.mount()
        assert {file.name: file.stat().st_size for file in drive.path.iterdir() if file.is_file()} == {"kept": 100_000}
    finally:
        drive.remove()


@pytest.mark.long
def test_acknowledged_writes_survive_power_losses(drives: list[CrashableDrive], seed: str) -> None:
    report = run(PowerCuts(drives, seed=seed), ROUNDS)
    assert not report.problems, "\n".join(report.problems)
    assert report.kills == {"the power": ROUNDS}
    assert report.acknowledged() > 0


@pytest.mark.long
def test_a_node_that_does_not_sync_fails_the_proof(drives: list[CrashableDrive], tmp_path: Path) -> None:
    forgetful = tmp_path / "forgetful"
    forgetful.mkdir()
    (forgetful / "sitecustomize.py").write_text(FORGETFUL)
    with PowerCuts(drives, seed="forgetful", environ={"PYTHONPATH": str(forgetful)}) as proof:
        for drive in drives:
            drive.sync()  # what it needs to come up again is there
        proof.round(1)
        signs = ("cannot be read", "is unreadable", "holds")
        assert any(sign in problem for problem in proof.report.problems for sign in signs), proof.report
