"""ZIP downloads from the console that reach a damaged part of an object."""

from __future__ import annotations

from http.client import IncompleteRead
from pathlib import Path

import pytest

from benchmarks.limits.memory import NodeMemory
from tests.support.console_person import ConsolePerson
from tests.support.crashes.drive_node import flip_byte
from tests.support.node_process import running_node
from tests.support.s3_node import App

MIB = 1024 * 1024


def test_failed_downloads_name_the_object_and_do_not_accumulate_memory(tmp_path: Path) -> None:
    def download() -> bytes:
        with admin.download("control/bucket/objects/videos/zip/", items='[{"key": "large"}]') as response:
            return response.read()

    with running_node(tmp_path, workers=1) as node:
        s3 = App(node.url, node.region, node.access_key, node.secret_key).s3()
        s3.create_bucket(Bucket="videos")
        s3.put_object(Bucket="videos", Key="large", Body=bytes(16 * MIB))
        admin = ConsolePerson(node, node.credentials["ANVIL_ADMIN_USER"], node.credentials["ANVIL_ADMIN_PASSWORD"])
        assert len(download()) > 16 * MIB
        memory = NodeMemory(node.pid)
        before = memory.peaks_mib()["anvil-worker-1"]
        [shard] = node.storage[0].glob("shards/*/*/*")
        flip_byte(shard, 11 * MIB + MIB // 2)
        for _ in range(40):
            with pytest.raises((IncompleteRead, ConnectionResetError)):
                download()
        assert memory.peaks_mib()["anvil-worker-1"] < before + 80
    assert "Cannot read 'large' in videos" in node.log.read_text()
