"""Acknowledged writes keep their redundancy when a drive is full or only one is left."""

from __future__ import annotations

import os
from functools import partial
from pathlib import Path
from uuid import uuid4

import pytest

from tests.support.crashes.damaged_node import MIB, can_mount, small_drive
from tests.support.crashes.drive_node import destroy, drive_node
from tests.support.waiting import wait_until

pytestmark = pytest.mark.slow

BODY = os.urandom(4 * MIB)


@pytest.mark.skipif(not can_mount(), reason="needs to mount file systems: run as root")
def test_objects_written_until_one_of_four_drives_is_full_survive_the_loss_of_two(tmp_path: Path) -> None:
    with small_drive(tmp_path / "d4", mib=84), drive_node(tmp_path, 4) as node:
        node.start()
        node.app.s3().create_bucket(Bucket="bucket")
        statuses = [node.app.raw("PUT", f"/bucket/{number}", body=BODY).status for number in range(16)]
        stored = statuses.count(200)
        assert statuses == [200] * stored + [507] * (16 - stored)
        assert 4 <= stored < 16
        while (status := node.app.raw("PUT", f"/bucket/{uuid4()}", body=BODY[: MIB // 2]).status) == 200:
            pass
        assert status == 507
        to_be_packed = partial(node.app.raw, "PUT", "/bucket/small", body=BODY[:2000])
        wait_until(lambda: to_be_packed().status == 507, "bodies no longer pile up in the database")
        destroy(*(path / "shards" for path in node.paths[1:3]))
        assert all(node.app.raw("GET", f"/bucket/{number}").body == BODY for number in range(stored))


@pytest.mark.long
def test_the_last_of_two_drives_serves_reads_and_deletes_until_the_other_is_replaced(tmp_path: Path) -> None:
    with drive_node(tmp_path, 2) as node:
        node.start()
        app = node.app
        app.s3().create_bucket(Bucket="bucket")
        assert app.raw("PUT", "/bucket/old", body=BODY).status == 200
        destroy(node.paths[1])
        wait_until(lambda: app.raw("PUT", "/bucket/new", body=b"tiny").status == 503, "the loss is noticed")
        assert app.raw("PUT", "/bucket/new", body=BODY).status == 503
        assert app.raw("GET", "/bucket/old").body == BODY
        assert app.raw("DELETE", "/bucket/old").status == 204
        node.replace_drive(node.paths[1])
        wait_until(lambda: app.raw("PUT", "/bucket/new", body=BODY).status == 200, "writes continue", pause_seconds=1)
