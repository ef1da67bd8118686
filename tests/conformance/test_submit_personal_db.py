"""SubmitPersonalDb: who may change what, and what is no change."""

from __future__ import annotations

import json
import os
from pathlib import Path
from typing import Any

import pytest

from tests.support.programs.personaldb import SCHEMA, Device
from tests.support.s3_node import S3Node
from tests.support.waiting import wait_until

pytest.importorskip("apsw")


@pytest.mark.slow
def test_who_may_only_read_sends_nothing(s3_node: S3Node, bucket: str, tmp_path: Path) -> None:
    laptop = Device(tmp_path / "laptop", s3_node.main)
    laptop.sql(SCHEMA)
    laptop.anvil("create", "notes.db", "--group", f"{bucket}/notes")
    reader = Device(tmp_path / "reader", s3_node.add_app("default", ("object:read", f"{bucket}/notes")))
    reader.anvil("sync", "notes.db", "--group", f"{bucket}/notes")
    reader.sql("INSERT INTO notes VALUES (1, 'mine', '')")
    assert "AccessDenied" in reader.refusal("sync", "notes.db")
    stranger = Device(tmp_path / "stranger", s3_node.other)
    assert "AccessDenied" in stranger.refusal("sync", "notes.db", "--group", f"{bucket}/notes")


def test_large_changes_are_objects(s3_node: S3Node, s3: Any, bucket: str, tmp_path: Path) -> None:
    laptop, phone = (Device(tmp_path / name, s3_node.main) for name in ("laptop", "phone"))
    laptop.sql(SCHEMA)
    laptop.sql("INSERT INTO notes VALUES (1, 'picture', hex(randomblob(1000000)))")
    laptop.anvil("create", "notes.db", "--group", f"{bucket}/notes")
    phone.anvil("sync", "notes.db", "--group", f"{bucket}/notes")
    assert phone.sql("SELECT * FROM notes") == laptop.sql("SELECT * FROM notes")
    [stored] = s3.list_objects_v2(Bucket=bucket)["Contents"]
    assert stored["Key"].startswith("notes/changeset-")


def test_a_damaged_changeset_changes_nothing(s3_node: S3Node, bucket: str, tmp_path: Path) -> None:
    laptop = Device(tmp_path / "laptop", s3_node.main)
    laptop.sql(SCHEMA)
    laptop.anvil("create", "notes.db", "--group", f"{bucket}/notes")
    app, place = s3_node.main, f"/{bucket}/notes"
    head = json.loads(app.raw("GET", place, "personaldb&after=1").body)
    for body in (b"", b"T", b"T\x02\x01\x00notes\x00\x12\x00\x05", os.urandom(500)):
        reply = app.raw("POST", place, f"personaldb&index=2&previous={head['hash']}", body=body)
        assert (reply.status, reply.code) == (400, "InvalidArgument")
    reply = app.raw("POST", place, f"personaldb&index=2&previous={'0' * 64}", body=b"T")
    assert reply.code == "PreconditionFailed"
    assert json.loads(app.raw("GET", place, "personaldb&after=1").body) == head


@pytest.mark.slow
def test_who_may_write_one_table_changes_only_that(s3_node: S3Node, bucket: str, tmp_path: Path) -> None:
    laptop = Device(tmp_path / "laptop", s3_node.main)
    laptop.sql(SCHEMA)
    laptop.sql("CREATE TABLE wages (name TEXT PRIMARY KEY, amount INTEGER)")
    laptop.anvil("create", "notes.db", "--group", f"{bucket}/notes")
    grants = (("object:read", f"{bucket}/notes"), ("object:write", f"{bucket}/notes/notes"))
    guest = Device(tmp_path / "guest", s3_node.add_app("default", *grants))
    guest.anvil("sync", "notes.db", "--group", f"{bucket}/notes")
    guest.sql("INSERT INTO notes VALUES (1, 'by a guest', '')")
    guest.anvil("sync", "notes.db")
    guest.sql("INSERT INTO notes VALUES (2, 'another', '')")
    guest.sql("INSERT INTO wages VALUES ('guest', 1000)")
    assert "you may not change the table 'wages'" in guest.refusal("sync", "notes.db")
    laptop.anvil("sync", "notes.db")
    assert laptop.sql("SELECT title FROM notes") == [("by a guest",)]
    assert laptop.sql("SELECT * FROM wages") == []


@pytest.mark.slow
def test_who_may_write_some_rows_changes_only_those(s3_node: S3Node, bucket: str, tmp_path: Path) -> None:
    laptop = Device(tmp_path / "laptop", s3_node.main)
    laptop.sql("CREATE TABLE notes (owner TEXT, id INTEGER, text TEXT, PRIMARY KEY (owner, id))")
    laptop.sql("INSERT INTO notes VALUES ('ann', 1, 'milk'), ('bob', 1, 'tea'), ('bob', 2, 'jam')")
    laptop.anvil("create", "notes.db", "--group", f"{bucket}/notes")
    app = s3_node.add_app(
        "default", ("object:read", f"{bucket}/notes"), ("object:write", f"{bucket}/notes/notes/ann/*")
    )
    ann = Device(tmp_path / "ann", app)
    ann.anvil("sync", "notes.db", "--group", f"{bucket}/notes")
    ann.sql("INSERT INTO notes VALUES ('ann', 2, 'bread')")
    ann.anvil("sync", "notes.db")
    ann.sql("UPDATE notes SET text = upper(text) WHERE id = 1")
    assert "nor its row 'notes/bob/1'. Nothing was accepted" in ann.refusal("sync", "notes.db")
    laptop.anvil("sync", "notes.db")
    assert laptop.sql("SELECT text FROM notes ORDER BY owner, id") == [("milk",), ("bread",), ("tea",), ("jam",)]

    name = next(row["app"] for row in s3_node.manage("credentials_list") if row["client_id"] == app.access_key)
    s3_node.manage("buckets_set_relations", "--bucket", bucket, "--allow", "true")
    s3_node.manage("relation_add", "--tenant-name", "default", f"object:{bucket}/notes/notes/bob/1#writer@user:{name}")
    ann.anvil("sync", "notes.db")
    ann.sql("DELETE FROM notes WHERE text = 'jam'")
    assert "'notes/bob/2'" in ann.refusal("sync", "notes.db")
    laptop.anvil("sync", "notes.db")
    assert laptop.sql("SELECT text FROM notes ORDER BY owner, id") == [("MILK",), ("bread",), ("TEA",), ("jam",)]


def test_entries_count_for_quotas(s3_node: S3Node, bucket: str, tmp_path: Path) -> None:
    app, laptop = s3_node.main, Device(tmp_path / "laptop", s3_node.main)
    laptop.sql(SCHEMA)
    laptop.sql("INSERT INTO notes VALUES (1, 'picture', zeroblob(6000))")
    laptop.anvil("create", "notes.db", "--group", f"{bucket}/notes")
    s3_node.manage("buckets_set_quota", "--bucket", bucket, "--bytes", "10000")

    def put() -> int:
        status = app.raw("PUT", f"/{bucket}/object", body=bytes(5000)).status
        app.raw("DELETE", f"/{bucket}/object")
        return status

    wait_until(lambda: put() == 403, "the entries leave no room for the object")
    laptop.sql("INSERT INTO notes VALUES (2, 'another', zeroblob(6000))")
    assert "is 9.8 KiB (10000 bytes)" in laptop.refusal("sync", "notes.db")
    assert app.raw("DELETE", f"/{bucket}/notes", "personaldb").status == 204
    assert put() == 200
