"""A node goes back to an older copy of its database, within the recovery window and beyond it."""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path

import pytest

from dataplane.metadata.redundancy.removal_rows import KNOWN_RELEASES
from dataplane.shards.store.sweep_mark import REMOVAL_MARK_FILE
from tests.faults.test_packs import read_all
from tests.support import snapshots
from tests.support.crashes.crash_load import content
from tests.support.crashes.drive_node import DriveNode, drive_node
from tests.support.metadata import rows
from tests.support.packs import PACK_AT_ONCE, wait_until_packed
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

OPTIONS = PACK_AT_ONCE | {"METADATA_SNAPSHOT_INTERVAL_SECONDS": "0", "RECOVERY_WINDOW_SECONDS": "86400"}
BODIES = {key: content(key, size) for key, size in (("packed", 200_000), ("deleted", 1 << 21), ("replaced", 1 << 21))}
_KEPT = "SELECT FROM task WHERE kind = 'DeleteObject' AND last_error LIKE '%recovery window%'"


def go_back(node: DriveNode, copy: Path) -> None:
    node.stop()
    shutil.rmtree(node.primary / "postgres")
    subprocess.run(["cp", "-a", copy, node.primary / "postgres"], check=True)


def change_everything(node: DriveNode) -> None:
    s3, url = node.app.s3(), node.databases.regional_url
    s3.delete_object(Bucket="data", Key="deleted")
    s3.put_object(Bucket="data", Key="replaced", Body=b"new")
    wait_until_packed(url)
    wait_until(lambda: len(rows(url, _KEPT)) == len(BODIES), "all three previous locations wait for the window")


def test_a_copy_within_the_window_finds_everything_and_an_older_one_is_refused(tmp_path: Path) -> None:
    copy = tmp_path / "copy"
    with drive_node(tmp_path, 1, OPTIONS) as node:
        node.start(PACK_AFTER_SECONDS="0")
        node.app.s3().create_bucket(Bucket="data")
        for key, body in BODIES.items():
            node.app.s3().put_object(Bucket="data", Key=key, Body=body)
        files = snapshots.object_files(node.paths)
        wait_until(lambda: rows(node.databases.regional_url, KNOWN_RELEASES), "the steward has dated the database")
        node.stop()
        subprocess.run(["cp", "-a", node.primary / "postgres", copy], check=True)
        node.start()
        change_everything(node)

        go_back(node, copy)
        node.start()
        assert read_all(node.app.s3()) == BODIES
        change_everything(node)
        node.stop()
        node.start(RECOVERY_WINDOW_SECONDS="0")
        wait_until(lambda: not files & snapshots.object_files(node.paths), "a shorter window returns the space")
        wait_until((node.primary / REMOVAL_MARK_FILE).exists, "the store records the removals")

        go_back(node, copy)
        assert "The regional database is an older copy" in node.refusal()
        node.start("--accept-data-loss")
        assert node.app.raw("GET", "/data/packed").status == 503
        node.stop()
        node.start()
