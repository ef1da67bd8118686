"""PutPersonalDbProjections: files with some tables, columns and rows of a group follow its changes."""

from __future__ import annotations

import json
import sqlite3
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from tests.support.programs.personaldb import SCHEMA, Device
from tests.support.s3_node import S3Node
from tests.support.waiting import wait_until

pytest.importorskip("apsw")


@pytest.mark.slow
def test_a_file_with_some_rows_follows_the_group(s3_node: S3Node, s3: Any, bucket: str, tmp_path: Path) -> None:
    laptop = Device(tmp_path / "laptop", s3_node.main)
    laptop.sql(SCHEMA)
    laptop.sql("INSERT INTO notes VALUES (1, 'milk', 'ann'), (2, 'tea', 'bob')")
    laptop.anvil("create", "notes.db", "--group", f"{bucket}/notes")
    wanted = {"of-ann.db": {"notes": {"columns": ["id", "title"], "where": {"body": "ann"}}}}
    (laptop.folder / "projections.json").write_text(json.dumps(wanted))
    laptop.anvil("project", "notes.db", "projections.json")

    def reached() -> bool:
        [told] = laptop.anvil("project", "notes.db")
        return bool(told["index"] == told["head"])

    def rows() -> list[Any]:
        s3.download_file(bucket, "of-ann.db", str(tmp_path / "of-ann.db"))
        with closing(sqlite3.connect(tmp_path / "of-ann.db")) as database:
            return database.execute("SELECT * FROM notes ORDER BY id").fetchall()

    wait_until(reached, "the file is written")
    assert rows() == [(1, "milk")]
    laptop.sql("UPDATE notes SET body = 'ann' WHERE id = 2")
    laptop.sql("UPDATE notes SET body = 'bob' WHERE id = 1")
    laptop.anvil("sync", "notes.db")
    wait_until(reached, "the file has the change")
    assert rows() == [(2, "tea")]


@pytest.mark.slow
def test_a_file_follows_what_its_reader_may_read(s3_node: S3Node, s3: Any, bucket: str, tmp_path: Path) -> None:
    laptop = Device(tmp_path / "laptop", s3_node.main)
    laptop.sql(SCHEMA)
    laptop.sql("INSERT INTO notes VALUES (1, 'milk', ''), (2, 'tea', ''), (20, 'jam', '')")
    laptop.anvil("create", "notes.db", "--group", f"{bucket}/notes")
    (laptop.folder / "wanted.json").write_text(json.dumps({"ann.db": {"notes": {"where": {"$reader": "ann"}}}}))
    laptop.anvil("project", "notes.db", "wanted.json")

    def fault() -> str:
        return json.loads(s3_node.main.raw("GET", f"/{bucket}/notes", "personaldb-projections").body)["fault"] or ""

    def titles() -> list[str]:
        with closing(sqlite3.connect(":memory:")) as database:
            database.deserialize(s3.get_object(Bucket=bucket, Key="ann.db")["Body"].read())
            return [title for (title,) in database.execute("SELECT title FROM notes ORDER BY id")]

    wait_until(lambda: "set-relations" in fault(), "it is told that relationships are off")
    assert titles() == []
    s3_node.manage("buckets_set_relations", "--bucket", bucket, "--allow", "true")
    tenant, member = ("--tenant-name", "default"), f"group:{bucket}#member@user:ann"
    shares = (f"object:{bucket}/notes/notes/2#reader@user:ann", f"folder:{bucket}/notes#reader@group:{bucket}#member")
    s3_node.manage("relation_add", *tenant, *shares)
    wait_until(lambda: titles() == ["tea"] and not fault(), "the shared row arrives")
    s3_node.manage("relation_add", *tenant, member)
    wait_until(lambda: titles() == ["milk", "tea", "jam"], "the members of the group read all")
    s3_node.manage("relation_remove", *tenant, member)
    wait_until(lambda: titles() == ["tea"], "who has left it does not")
