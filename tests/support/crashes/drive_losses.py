"""Runs one round of the drive failure test: destroy drives under load, verify the data, and replace the drives."""

from __future__ import annotations

import time
from collections.abc import Sequence
from pathlib import Path

from tests.support.crashes.drive_load import DriveLoad
from tests.support.crashes.drive_node import DriveNode, destroy
from tests.support.metadata import rows
from tests.support.waiting import wait_until


def lose(node: DriveNode, load: DriveLoad, lost: Sequence[Path], *, killed: bool) -> float:
    """Destroy the stores and check all data. Return the seconds until every kind of write succeeded again."""
    with load.running():
        began = time.monotonic()
        if killed:
            node.kill()
        destroy(*lost)
        if killed:
            # A start on half of the stores cannot know that the other half has not run meanwhile.
            node.launch(*["--accept-data-loss"] * (2 * len(lost) == len(node.paths)))
        node.wait_ready(without=lost)
        load.wait_for_writes(1)
        seconds = time.monotonic() - began
        load.wait_for_writes()
    load.check()
    assert node.console_login_works()
    return seconds


def replace_and_heal(node: DriveNode, lost: Sequence[Path], parity: int) -> None:
    """Put empty drives in, and wait until the database and all objects have their full redundancy again."""
    for path in lost:
        node.replace_drive(path)
    node.wait_mirrored(parity)
    weaker = (node.databases.regional_url, "SELECT FROM blob WHERE m < %s", [parity])
    wait_until(lambda: not rows(*weaker), "objects are re-encoded", 300, pause_seconds=1)
    wait_until(lambda: node.command("verify", check=False).returncode == 0, "all shards are back", pause_seconds=1)
