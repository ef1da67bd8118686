"""PutPersonalDbProjections: files with some tables, columns and rows of a group follow its changes."""

from __future__ import annotations

import json
import sqlite3
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from tests.support.identities import allow, document, new_user
from tests.support.programs.personaldb import SCHEMA, Device
from tests.support.s3_node import App, Reply, S3Node
from tests.support.waiting import wait_until
from tests.support.ways import way

pytest.importorskip("apsw")


@pytest.mark.long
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
    (laptop.folder / "projections.json").write_text(json.dumps({"other.db": {"notes": {"where": {"ownr": "ann"}}}}))
    told = laptop.refusal("project", "notes.db", "projections.json")
    assert "has no column 'ownr'" in told
    assert "of-ann.db is no longer updated" in told


@pytest.mark.slow
def test_a_file_follows_what_its_reader_may_read(s3_node: S3Node, s3: Any, bucket: str, tmp_path: Path) -> None:
    laptop = Device(tmp_path / "laptop", s3_node.main)
    laptop.sql(SCHEMA)
    laptop.sql("INSERT INTO notes VALUES (1, 'milk', ''), (2, 'tea', ''), (20, 'jam', '')")
    laptop.anvil("create", "notes.db", "--group", f"{bucket}/notes")
    (laptop.folder / "wanted.json").write_text(json.dumps({"ann.db": {"notes": {"where": {"$reader": "ann"}}}}))
    assert "set-relations" in laptop.refusal("project", "notes.db", "wanted.json")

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


def _define(app: App, bucket: str, *keys: str) -> Reply:
    body = json.dumps({key: {"notes": {}} for key in keys}).encode()
    return app.raw("PUT", f"/{bucket}/notes", "personaldb-projections", body=body)


def _settled(app: App, bucket: str) -> dict[str, Any]:
    def told() -> dict[str, Any] | None:
        found = json.loads(app.raw("GET", f"/{bucket}/notes", "personaldb-projections").body)
        return found if found["fault"] or found["index"] == found["head"] else None

    return wait_until(told, "the projections are written or refused")


def _add_row(app: App, bucket: str, group: Reply) -> None:
    query = f"personaldb&index=2&previous={json.loads(group.body)['hash']}"
    assert app.raw("POST", f"/{bucket}/notes", query, body=way.CHANGESET).status == 200


@pytest.mark.parametrize("key", ["_anvil/x.db", "k" * 2000, "", "nul\0"], ids=["reserved", "long", "empty", "nul"])
def test_keys_that_put_object_refuses_are_refused(s3_node: S3Node, bucket: str, key: str) -> None:
    s3_node.main.raw("PUT", f"/{bucket}/notes", "personaldb", body=way.SCHEMA)
    assert _define(s3_node.main, bucket, "good.db", key).status in (400, 403)
    assert json.loads(s3_node.main.raw("GET", f"/{bucket}/notes", "personaldb-projections").body)["projections"] == {}


def test_files_outlive_their_authors_key_but_not_their_author(s3_node: S3Node, s3: Any, bucket: str) -> None:
    owner, iam = s3_node.main, s3_node.main.client("iam")
    group = owner.raw("PUT", f"/{bucket}/notes", "personaldb", body=way.SCHEMA)
    user, author = new_user(s3_node, document(allow("s3:*")))
    assert _define(author, bucket, "copy.db").status == 200
    iam.delete_access_key(UserName=user, AccessKeyId=author.access_key)
    _add_row(owner, bucket, group)
    told = _settled(owner, bucket)
    assert (told["index"], told["fault"], told["author"]) == (2, None, f"app:default/{user}")

    author = owner.with_key(iam.create_access_key(UserName=user)["AccessKey"])
    assert _define(author, bucket, "copy.db").status == 200
    _settled(owner, bucket)
    iam.delete_access_key(UserName=user, AccessKeyId=author.access_key)
    iam.delete_user_policy(UserName=user, PolicyName="first")
    iam.delete_user(UserName=user)
    iam.create_user(UserName=user)
    iam.put_user_policy(UserName=user, PolicyName="first", PolicyDocument=document(allow("s3:*")))
    head = json.loads(owner.raw("GET", f"/{bucket}/notes", "personaldb&after=2").body)["hash"]
    second_row = way.CHANGESET[:-1] + b"\x02"
    assert owner.raw("POST", f"/{bucket}/notes", f"personaldb&index=3&previous={head}", body=second_row).status == 200
    told = _settled(owner, bucket)
    assert told["index"] == 2
    assert f"app:default/{user} ordered this work and has been deleted or disabled" in told["fault"]

    assert _define(owner, bucket, "copy.db").status == 200
    assert _settled(owner, bucket)["index"] == 3


def test_a_session_policy_keeps_limiting_the_files(s3_node: S3Node, s3: Any, bucket: str) -> None:
    owner = s3_node.main
    group = owner.raw("PUT", f"/{bucket}/notes", "personaldb", body=way.SCHEMA)
    # The session may put the definition from any program, but may not use the node's own user agent.
    limit = document(allow("s3:*", Condition={"StringNotLike": {"aws:UserAgent": "Anvil-*"}}))
    session = owner.with_key(owner.client("sts").get_federation_token(Name="ann", Policy=limit)["Credentials"])
    assert _define(session, bucket, "copy.db").status == 200
    _add_row(owner, bucket, group)
    assert "was refused GetObject" in _settled(owner, bucket)["fault"]
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 0


@pytest.mark.parametrize(("address", "is_written"), [("10.1.1.1", True), ("10.2.2.2", False)])
def test_conditions_see_where_the_files_were_ordered(
    s3_node: S3Node, s3: Any, bucket: str, address: str, is_written: bool
) -> None:
    owner, body = s3_node.main, json.dumps({"copy.db": {"notes": {}}}).encode()
    group = owner.raw("PUT", f"/{bucket}/notes", "personaldb", body=way.SCHEMA)
    origin = {"x-forwarded-for": address, "x-forwarded-proto": "https"}
    assert owner.raw("PUT", f"/{bucket}/notes", "personaldb-projections", body=body, headers=origin).status == 200
    _settled(owner, bucket)
    deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:PutObject", "Resource": f"arn:aws:s3:::{bucket}/copy.db"}
    conditions = ({"NotIpAddress": {"aws:SourceIp": "10.1.0.0/16"}}, {"Bool": {"aws:SecureTransport": "false"}})
    s3.put_bucket_policy(Bucket=bucket, Policy=document(*({**deny, "Condition": each} for each in conditions)))
    _add_row(owner, bucket, group)
    assert (_settled(owner, bucket)["fault"] is None) == is_written


def _put_own_file(s3: Any, bucket: str, key: str, folder: Path) -> bytes:
    with closing(sqlite3.connect(folder / "own.db")) as database:
        database.execute("CREATE TABLE notes (id INTEGER PRIMARY KEY)")
    body = (folder / "own.db").read_bytes()
    s3.put_object(Bucket=bucket, Key=key, Body=body, ContentType="application/vnd.sqlite3")
    return body


def test_only_the_groups_own_files_can_be_defined_again(s3_node: S3Node, s3: Any, bucket: str, tmp_path: Path) -> None:
    app = s3_node.main
    for group in ("notes", "other"):
        app.raw("PUT", f"/{bucket}/{group}", "personaldb", body=way.SCHEMA)
    _put_own_file(s3, bucket, "own.db", tmp_path)
    assert _define(app, bucket, "copy.db").status == 200
    _settled(app, bucket)
    assert _define(app, bucket).status == 200
    s3.copy_object(Bucket=bucket, Key="saved.db", CopySource=f"{bucket}/copy.db")
    for refused in (
        _define(app, bucket, "own.db"),
        _define(app, bucket, "saved.db"),
        app.raw("PUT", f"/{bucket}/other", "personaldb-projections", body=b'{"copy.db": {"notes": {}}}'),
    ):
        assert (refused.status, b"Another object has this key" in refused.body) == (400, True)
    assert _define(app, bucket, "copy.db").status == 200
    assert _settled(app, bucket)["fault"] is None


def test_an_object_that_replaced_a_file_is_kept(s3_node: S3Node, s3: Any, bucket: str, tmp_path: Path) -> None:
    app = s3_node.main
    group = app.raw("PUT", f"/{bucket}/notes", "personaldb", body=way.SCHEMA)
    assert _define(app, bucket, "taken.db", "unmarked.db").status == 200
    _settled(app, bucket)
    own = _put_own_file(s3, bucket, "taken.db", tmp_path)
    written = app.raw("GET", f"/{bucket}/unmarked.db").body  # Earlier releases wrote it without metadata.
    s3.put_object(
        Bucket=bucket,
        Key="unmarked.db",
        Body=written,
        ContentType="application/vnd.sqlite3",
        ServerSideEncryption="aws:kms",
    )
    _add_row(app, bucket, group)
    fault = _settled(app, bucket)["fault"]
    assert app.raw("GET", f"/{bucket}/taken.db").body == own
    assert "taken.db" in fault
    assert app.raw("GET", f"/{bucket}/unmarked.db").body != written

    s3.delete_object(Bucket=bucket, Key="taken.db")
    assert _define(app, bucket, "taken.db").status == 200
    assert _settled(app, bucket)["fault"] is None
