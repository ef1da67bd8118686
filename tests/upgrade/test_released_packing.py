"""Small objects of a released version are packed after an upgrade, and that version then refuses to start."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.crashes.crash_load import content
from tests.support.crashes.drive_node import drive_node
from tests.support.metadata import rows
from tests.support.packs import PACK_AT_ONCE, wait_until_packed
from tests.support.waiting import wait_until
from tests.upgrade.checkout import first_version_or_skip

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]

BODIES = {str(number): content(str(number), 30_000 if number % 10 else 300_000) for number in range(100)}
TOAST_BYTES = "SELECT pg_relation_size(reltoastrelid) FROM pg_class WHERE relname = 'object_version'"


def test_released_objects_are_packed_and_their_space_returns(tmp_path: Path) -> None:
    released = first_version_or_skip("INLINE_OBJECT_BYTES")
    with drive_node(tmp_path, 3, {"EMBEDDED_DATABASE_MIRRORS": "off"}) as node:
        node.start(software=released)
        s3 = node.app.s3()
        s3.create_bucket(Bucket="data")
        for key, body in BODIES.items():
            s3.put_object(Bucket="data", Key=key, Body=body)
        node.stop()

        node.start(**PACK_AT_ONCE)
        url = node.databases.regional_url
        wait_until_packed(url)
        wait_until(lambda: rows(url, TOAST_BYTES) == [(0,)], "the database has shrunk", pause_seconds=0.5)
        node.stop()

        refused = node.launch(software=released)
        assert refused.process.wait(120) == 1
        assert "Install Anvil 0.5.0 or later" in refused.log_text()

        node.start()
        assert {key: s3.get_object(Bucket="data", Key=key)["Body"].read() for key in BODIES} == BODIES
