"""Decides how many mirrors the embedded database has, and which stores hold them."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from anvil_durability.block_devices import drive_type_of
from dataplane.contracts.storage import DriveType
from dataplane.erasure.profile import choose_profile


def tolerated_losses(store_count: int) -> int:
    """Return how many of a node's stores may be lost, which is the parity count of its default erasure coding."""
    profile = choose_profile(store_count)
    return 0 if profile is None else profile.m


@dataclass(frozen=True, slots=True)
class MirrorPlacement:
    paths: Sequence[Path]
    """All storage paths of the node."""
    choice: Literal["auto", "off"] | Sequence[Path]
    """The value of EMBEDDED_DATABASE_MIRRORS."""
    is_replicated: bool = False
    """Whether other nodes also have copies, so that one mirror is enough."""

    @property
    def preferred(self) -> Sequence[Path]:
        return () if isinstance(self.choice, str) else self.choice

    def wanted_mirrors(self, primary: Path) -> int:
        if self.choice == "auto":
            count = tolerated_losses(len(self.paths))
            return min(count, 1) if self.is_replicated else count
        return len(set(self.preferred) - {primary})

    def choose(
        self, count: int, devices: Mapping[Path, int], occupied: Sequence[Path], used: Collection[int]
    ) -> list[Path]:
        """Return up to `count` of the candidate stores in `devices`, best first.

        The operator's preferred stores rank highest. Next come drives that hold no other copy (`used` lists the devices
        that do), and then those that are not HDDs, because commits wait for mirrors. The order of `occupied` breaks
        ties, so that mirrors do not move needlessly.
        """
        remaining, used = dict(devices), set(used)
        chosen: list[Path] = []

        def rank(path: Path) -> tuple[bool, bool, bool, int, int]:
            seniority = occupied.index(path) if path in occupied else len(occupied)
            is_hdd = drive_type_of(remaining[path]) == DriveType.HDD
            return path not in self.preferred, remaining[path] in used, is_hdd, seniority, self.paths.index(path)

        while remaining and len(chosen) < count:
            chosen.append(min(remaining, key=rank))
            used.add(remaining.pop(chosen[-1]))
        return chosen
