"""Blobs without chunks stay readable beside those with chunks, and their release refuses to start."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.crashes.crash_load import content
from tests.support.crashes.drive_node import drive_node
from tests.support.metadata import rows
from tests.upgrade.checkout import only_for_release, software_or_skip

WITHOUT_CHUNKS = "63a1bf0a535670807a95f0ba054bfbe9e9799d75"

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800), only_for_release(WITHOUT_CHUNKS)]

BODIES = {key: content(key, (2 << 20) + 70_001) for key in ("released", "chunked")}


def test_blobs_with_and_without_chunks_are_read(tmp_path: Path) -> None:
    released = software_or_skip(WITHOUT_CHUNKS)
    with drive_node(tmp_path, 3, {"EMBEDDED_DATABASE_MIRRORS": "off"}) as node:
        node.start(software=released)
        s3 = node.app.s3()
        s3.create_bucket(Bucket="data")

        def add(key: str) -> None:
            s3.put_object(Bucket="data", Key=key, Body=BODIES[key])

        def check(*keys: str) -> None:
            for key in keys:
                assert s3.get_object(Bucket="data", Key=key)["Body"].read() == BODIES[key]
                found = s3.get_object(Bucket="data", Key=key, Range="bytes=1048000-1100000")["Body"].read()
                assert found == BODIES[key][1048000:1100001]

        add("released")
        node.stop()
        node.start()
        add("chunked")
        check(*BODIES)
        query = "SELECT key, chunk_bytes FROM object_version JOIN blob ON blob.id = blob_id"
        assert dict(rows(node.databases.regional_url, query)) == {"released": None, "chunked": 65536}
        node.stop()

        refused = node.launch(software=released)
        assert refused.process.wait(120) == 1
        assert "Install Anvil 0.5.0 or later" in refused.log_text()
