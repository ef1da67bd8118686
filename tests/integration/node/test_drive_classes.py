"""Storage classes place and move data on the drives of their type."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.crashes.drive_node import destroy, drive_node
from tests.support.metadata import rows
from tests.support.packs import wait_until_packed
from tests.support.remote_tiers import BODIES, OPTIONS, fill, read_all, rest, transition
from tests.support.snapshots import object_files
from tests.support.waiting import wait_until


@pytest.mark.long
def test_objects_follow_their_class_from_ssds_to_hdds(tmp_path: Path) -> None:
    classes = {"STORAGE_CLASS_DRIVES": "STANDARD=ssd,GLACIER_IR=HDD", "STORAGE_CLASS_PROFILES": "GLACIER_IR=3+1"}
    with drive_node(tmp_path, 7, OPTIONS | classes) as node:
        node.start()
        ssds, hdds, s3 = node.paths[:3], node.paths[3:], node.app.s3()
        for store in rest(node, "GET", "stores/").json()["results"]:
            rest(node, "PATCH", f"stores/{store['store_id']}/", fixed_type="ssd" if store["number"] <= 2 else "hdd")
        node.command("admin", "stores", "set-type", "3", "--type", "SSD")
        node.stop()
        node.start()  # All processes now know the types.
        url = node.databases.regional_url
        assert "STANDARD objects are stored on 3 SSDs" in node.command("cluster_status", check=False).stdout
        s3.create_bucket(Bucket="data")
        fill(s3, "data", StorageClass="GLACIER_IR")
        wait_until_packed(url)
        assert object_files(hdds) and not object_files(ssds)
        fill(s3, "data")
        wait_until_packed(url)
        wait_until(lambda: not object_files(hdds), "the overwritten objects are gone")
        transition(s3, "data", "GLACIER_IR")
        wait_until(lambda: not object_files(ssds), "the objects have left the SSDs")
        assert rows(url, "SELECT DISTINCT k, m FROM blob WHERE refs > 0") == [(3, 1)]
        destroy(hdds[0])
        assert read_all(s3, "data") == BODIES
