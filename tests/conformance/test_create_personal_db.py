"""CreatePersonalDb, by `anvil personaldb create`: which files can be shared."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.programs.personaldb import Device
from tests.support.s3_node import S3Node

pytest.importorskip("apsw")


def test_what_cannot_be_synced_is_refused_by_name(s3_node: S3Node, bucket: str, tmp_path: Path) -> None:
    for number, (table, reason) in enumerate(
        (
            ("CREATE TABLE lines (text, _rowid_)", "'lines' has no PRIMARY KEY"),
            ("CREATE VIRTUAL TABLE places USING rtree(id, x, y)", "'places' is virtual and uses the module 'rtree'"),
            ("CREATE VIRTUAL TABLE words USING fts5(text, content=gone)", "'words' cannot be rebuilt (no such table"),
        )
    ):
        device = Device(tmp_path / str(number), s3_node.main)
        device.sql(table)
        assert reason in device.refusal("create", "notes.db", "--group", f"{bucket}/notes")
