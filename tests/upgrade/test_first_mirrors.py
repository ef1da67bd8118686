"""A database of the last release without mirrors gets them at the first start, also if that start is killed."""

from __future__ import annotations

import signal
from pathlib import Path

import pytest

from tests.support.crashes.drive_load import DriveLoad
from tests.support.crashes.drive_losses import lose
from tests.support.crashes.drive_node import drive_node
from tests.support.waiting import PATIENCE_SECONDS
from tests.upgrade.checkout import only_for_release, software_or_skip

WITHOUT_MIRRORS = "5d7618d7"
pytestmark = [pytest.mark.timeout(1800), only_for_release(WITHOUT_MIRRORS)]


@pytest.mark.long
def test_released_data_is_mirrored_after_kills(tmp_path: Path) -> None:
    released = software_or_skip(WITHOUT_MIRRORS)
    with drive_node(tmp_path, 6) as node:
        node.start(software=released)
        load = DriveLoad(node.app)
        load.write_some()
        node.stop()
        for point in ("node.record_written", "mirror.base_backup_writing", "mirror.caught_up"):
            life = node.launch(ANVIL_FAILPOINTS=f"{point}=kill")
            assert life.process.wait(PATIENCE_SECONDS) == -signal.SIGKILL, life.log_text()
        node.start()
        node.wait_mirrored(2)
        load.write_some()
        lose(node, load, [node.primary, node.wait_mirrored(2)[0]], killed=True)
