"""Every set of drives that a profile promises to survive is destroyed in turn under load: `make proof NAME=drive`."""

from __future__ import annotations

import itertools
from pathlib import Path

import pytest

from tests.support.crashes.drive_load import DriveLoad
from tests.support.crashes.drive_losses import lose, replace_and_heal
from tests.support.crashes.drive_node import drive_node

pytestmark = pytest.mark.timeout(3600)

PROFILES = {"4+2": (6, 2), "2+2": (4, 2), "2+1": (3, 1), "1+1": (2, 1)}
MAX_OUTAGE_SECONDS = 60


@pytest.mark.parametrize("how", ["running", "killed"])
@pytest.mark.parametrize("profile", ["4+2", "2+2", "2+1", pytest.param("1+1", marks=pytest.mark.long)])
def test_losing_any_drives_within_the_parity_loses_no_write(profile: str, how: str, tmp_path: Path) -> None:
    stores, parity = PROFILES[profile]
    with drive_node(tmp_path, stores, {"DELETE_GRACE_SECONDS": "1"}) as node:
        node.start()
        load = DriveLoad(node.app)
        remaining = list(itertools.combinations(node.paths, parity))
        while remaining:
            # The sets with the most copies of the database come first, because they are the hard ones.
            primary, mirrors = node.primary, node.wait_mirrored(parity)
            lost = max(remaining, key=lambda paths: (primary in paths, len(set(mirrors) & set(paths))))
            remaining.remove(lost)
            seconds = lose(node, load, lost, killed=how == "killed")
            roles = ["primary" if path == primary else "mirror" if path in mirrors else "shards" for path in lost]
            print(f"{profile} {how}: lost {[path.name for path in lost]} {roles}, writes after {seconds:.1f} s")
            assert seconds < MAX_OUTAGE_SECONDS
            replace_and_heal(node, lost, parity)
        print(f"{profile} {how}: acknowledged {dict(load.acknowledged)}")
