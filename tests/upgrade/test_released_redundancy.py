"""This version recovers a lost database from the mirrors and the metadata snapshots that a release wrote."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support import snapshots
from tests.support.crashes.drive_load import DriveLoad
from tests.support.crashes.drive_losses import lose
from tests.support.crashes.drive_node import destroy, drive_node
from tests.upgrade.checkout import only_for_last_release, release_with_or_skip

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]


def test_a_mirror_of_the_release_replaces_the_lost_database(tmp_path: Path) -> None:
    released = release_with_or_skip("EMBEDDED_DATABASE_MIRRORS")
    with drive_node(tmp_path, 6) as node:
        node.start(software=released)
        node.wait_mirrored(2)
        load = DriveLoad(node.app)
        load.write_some()
        node.kill()
        destroy(node.primary)

        node.start()
        assert node.logged("The embedded database was rebuilt from a mirror")
        load.check()
        assert node.console_login_works()


@only_for_last_release()
def test_mirrors_stay_current_through_an_upgrade_and_a_rollback(tmp_path: Path) -> None:
    released = release_with_or_skip("EMBEDDED_DATABASE_MIRRORS")
    with drive_node(tmp_path, 6) as node:
        node.start(software=released)
        mirrors = node.wait_mirrored(2)
        load = DriveLoad(node.app)
        load.write_some()
        node.stop()

        node.start()
        assert set(node.wait_mirrored(2)) == set(mirrors)
        load.write_some()
        node.stop()

        node.start(software=released)
        node.wait_mirrored(2)
        lose(node, load, [node.primary], killed=False)


def test_a_snapshot_of_the_release_is_recovered(tmp_path: Path) -> None:
    released = release_with_or_skip("METADATA_SNAPSHOT_INTERVAL_SECONDS")
    options = snapshots.snapshot_options() | {"EMBEDDED_DATABASE_MIRRORS": "off"}
    with drive_node(tmp_path, 3, options) as node:
        node.start(software=released)
        load = DriveLoad(node.app)
        load.write_some()
        snapshots.wait_for_snapshot(node.databases)
        node.stop()
        destroy(node.primary / "postgres")

        snapshots.recover(options | {"STORAGE_PATH": ",".join(map(str, node.paths))}, status=0)
        node.start()
        load.check()
        assert node.console_login_works()
        node.command("verify", "--read")
