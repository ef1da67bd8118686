"""Three devices share a file while syncs and parts of the node are killed: nothing that was written is lost."""

from __future__ import annotations

import random
import subprocess
from collections import Counter
from contextlib import suppress
from pathlib import Path

import pytest

from tests.faults.crash_targets import Target
from tests.faults.mortal_node import MortalNode
from tests.support.programs.personaldb import SCHEMA, Device

pytest.importorskip("apsw")
pytestmark = [pytest.mark.long, pytest.mark.slow, pytest.mark.timeout(900)]

TARGETS = (Target.WORKER, Target.POSTGRES, Target.SUPERVISOR, Target.BACKEND)


class SharedFiles(MortalNode):
    def __init__(self, folder: Path, seed: str) -> None:
        super().__init__([folder / "d1"])
        self._chance = random.Random(seed)
        self._written: set[str] = set()
        self._app.s3().create_bucket(Bucket="team")
        self.devices = [Device(folder / name, self._app) for name in ("laptop", "phone", "tablet")]
        first, *others = self.devices
        first.sql(SCHEMA)
        first.anvil("create", "notes.db", "--group", "team/notes")
        for device in others:
            device.anvil("sync", "notes.db", "--group", "team/notes")

    def round(self, target: Target) -> None:
        for device in self.devices:
            title = f"{device.folder.name} {len(self._written)}"
            device.sql("INSERT INTO notes (title) VALUES (?)", title)
            device.sql("UPDATE notes SET body = ? WHERE id = 1", title)
            self._written.add(title)
        syncs = [device.start("sync", "notes.db") for device in self.devices]
        with suppress(subprocess.TimeoutExpired):  # the kill comes at any moment of theirs
            syncs[0].wait(self._chance.uniform(0.3, 2))
        self._kill(target, self._chance)
        self._chance.choice(syncs).kill()
        for sync in syncs:
            sync.communicate()
        self._wait_recovered()

    def check(self) -> None:
        for device in (*self.devices, *self.devices):
            device.anvil("sync", "notes.db")
        found = {device.folder.name: device.sql("SELECT * FROM notes ORDER BY id") for device in self.devices}
        assert len(set(map(str, found.values()))) == 1, f"the files differ: {found}"
        titles = Counter(title for _, title, _ in found["laptop"])
        assert titles == Counter(self._written), (
            f"lost: {sorted(self._written - titles.keys())}, "
            f"more than once or by nobody: {titles - Counter(self._written)}; {found['laptop']}"
        )
        for device in self.devices:
            [checked] = device.anvil("verify", "notes.db")
            assert checked["unsent"] == 0, f"{device.folder.name}: {checked}"

    def close(self) -> None:
        self._node.kill()


def test_no_edit_is_lost_when_processes_are_killed(tmp_path: Path, seed: str) -> None:
    files = SharedFiles(tmp_path, seed)
    try:
        for target in TARGETS:
            files.round(target)
        files.check()
    finally:
        files.close()
