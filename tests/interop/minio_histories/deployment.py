"""A MinIO of a random shape, whose drives go offline or are replaced, and whose pools come and go."""

from __future__ import annotations

import random
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from dataclasses import replace
from pathlib import Path

from tests.support.programs.minio_drives import decommission, drive_offline, replace_drive, wipe_drive
from tests.support.programs.minio_volumes import Volume
from tests.support.s3_node import App

_SHAPES = (
    ("data", {}),
    ("d{1...4}", {}),
    ("d{1...4}", {}),
    ("d{1...5}", {}),
    ("d{1...6}", {"MINIO_STORAGE_CLASS_STANDARD": "EC:2"}),
    ("d{1...8}", {"MINIO_ERASURE_SET_DRIVE_COUNT": "4"}),
)


class MinioDeployment:
    """At most one drive is outdated at a time, so that two parity shards also cover the loss of another."""

    def __init__(self, directory: Path, chance: random.Random) -> None:
        self._chance = chance
        drives, self.variables = chance.choice(_SHAPES)
        self.volume = Volume(directory, (drives,))
        self._outdated: Path | None = None
        self._is_offline = False
        self.has_had_faults = False

    @contextmanager
    def running(self, *, is_reference: bool = False) -> Iterator[App]:
        """Run MinIO. The reference runs without an outdated drive, whose old tags MinIO would serve at random."""
        offline = self._outdated if self._is_offline or is_reference else None
        with drive_offline(offline) if offline else nullcontext(), self.volume.minio(**self.variables) as root:
            yield root

    def change(self, *, may_change_pools: bool) -> str:
        """Change the drives while MinIO is stopped, and describe the change."""
        self._is_offline = False
        event = self._chance.choice(("offline", "offline", "replace", "pools", "pools", "none"))
        if len(self.volume.paths) == 1 or event == "none":
            return ""
        if event == "pools":
            return self._change_pools() if may_change_pools and not self._outdated else ""
        drive = self._outdated or self._chance.choice(self.volume.paths)
        if event == "replace":
            replace_drive(self.volume, drive, **self.variables)
            self._outdated = None
            return f"replace {drive.name}"
        self._outdated, self._is_offline, self.has_had_faults = drive, True, True
        return f"take {drive.name} offline"

    def maybe_lose_drive(self) -> str:
        """Empty a drive after MinIO's last run."""
        if len(self.volume.paths) == 1 or self._chance.random() < 0.6:
            return ""
        drive = self._chance.choice([each for each in self.volume.paths if each != self._outdated])
        wipe_drive(drive)
        return f"lose {drive.name}"

    def _change_pools(self) -> str:
        first, *others = self.volume.drives
        if not others:
            self.volume = replace(self.volume, drives=(first, f"n{first}"))
            return "add a pool"
        with self.running() as root:
            is_complete = decommission(root, self.volume.arguments[0])
        if is_complete:
            self.volume = replace(self.volume, drives=others)
        return f"decommission the first pool, which {'succeeds' if is_complete else 'fails'}"
