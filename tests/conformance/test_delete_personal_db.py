"""DeletePersonalDb: groups keep a bucket alive."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from tests.support.programs.personaldb import SCHEMA, Device
from tests.support.s3_node import S3Node

pytest.importorskip("apsw")


def test_a_bucket_with_a_group_is_not_empty(s3_node: S3Node, s3: Any, bucket: str, tmp_path: Path) -> None:
    laptop = Device(tmp_path / "laptop", s3_node.main)
    laptop.sql(SCHEMA)
    laptop.anvil("create", "notes.db", "--group", f"{bucket}/notes")
    app = s3_node.main
    assert app.raw("DELETE", f"/{bucket}").code == "BucketNotEmpty"
    assert app.raw("DELETE", f"/{bucket}/notes", "personaldb").status == 204
    assert app.raw("GET", f"/{bucket}/notes", "personaldb").status == 404
    s3.delete_bucket(Bucket=bucket)
    deleted, created = (row for row in s3_node.manage("audit_list") if row["target"] == f"{bucket}/notes")
    assert (created["action"], deleted["action"]) == ("personaldb.create", "personaldb.delete")
    assert deleted["actor"].startswith("app:default/")
