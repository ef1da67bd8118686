"""`anvil.client.PersonalDB` against a node: installed without the server, and its errors."""

from __future__ import annotations

import json
import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from anvil.client import (
    AlreadyExists,
    AnvilError,
    ConfirmationNeeded,
    InvalidArgument,
    NotFound,
    PermissionDenied,
    PersonalDB,
    Unauthenticated,
    Unavailable,
)
from tests.support.ports import free_ports
from tests.support.programs.installed_client import InstalledClient
from tests.support.programs.personaldb import SCHEMA, Device, unprotected
from tests.support.s3_node import S3Node

pytest.importorskip("apsw")

CALL = """
import dataclasses, json, sys
from importlib.util import find_spec
from anvil.client import AnvilError, PersonalDB

path, group, method, arguments = json.loads(sys.argv[1])
try:
    result = getattr(PersonalDB(path, group), method)(**arguments)
except AnvilError as error:
    result = type(error).__name__
print(json.dumps(result, default=dataclasses.asdict))
assert "apsw" not in sys.modules
assert not any(map(find_spec, ("anvil_store", "anvil_site", "dataplane", "django", "psycopg")))
"""
SYNC_WITH_SNAPSHOT = """
import pathlib, sys
from anvil.personaldb.engine import arguments, sync
sync.SNAPSHOT_BYTES = 1
path = pathlib.Path(sys.argv[1])
sync.SharedFile(path, arguments.open_group(path, None)).sync()
"""
WRITE_AT_ONCE = "import sqlite3, sys; sqlite3.connect(sys.argv[1], timeout=0).execute('BEGIN EXCLUSIVE')"


@pytest.fixture
def laptop(s3_node: S3Node, bucket: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Device:
    """A device with one row in the group `notes`. Its variables are those of this process."""
    device = Device(tmp_path / "laptop", s3_node.main)
    for name, value in device.environment.items():
        monkeypatch.setenv(name, value)
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")
    device.sql(SCHEMA)
    device.sql("INSERT INTO notes VALUES (1, 'milk', '')")
    PersonalDB(device.file, f"{bucket}/notes").create()
    return device


@pytest.mark.long
def test_the_client_wheel_works_without_the_server_package(
    s3_node: S3Node, s3: Any, bucket: str, tmp_path: Path
) -> None:
    installed, app = InstalledClient(tmp_path, "personaldb"), s3_node.main
    laptop, phone = (Device(tmp_path / name, app) for name in ("laptop", "phone"))
    variables = {name: value for name, value in laptop.environment.items() if name.startswith("AWS_")}
    (tmp_path / ".aws").mkdir()
    (tmp_path / ".aws" / "config").write_text(
        f"[profile phone]\nendpoint_url = {app.url}\nregion = {app.region}\n"
        f"aws_access_key_id = {app.access_key}\naws_secret_access_key = {app.secret_key}\n"
    )

    def call(device: Device, method: str, **arguments: Any) -> Any:
        request = json.dumps([str(device.file), f"{bucket}/{bucket}", method, arguments])
        environment = variables if device is laptop else {"AWS_PROFILE": "phone"}
        return json.loads(installed.run(CALL, request, environment=environment))

    laptop.sql(SCHEMA)
    laptop.sql("INSERT INTO notes VALUES (1, 'picture', randomblob(1100000))")
    assert call(laptop, "create")["sent_bytes"] > 1 << 20
    laptop.sql("INSERT INTO notes VALUES (2, 'milk', '')")
    installed.run(SYNC_WITH_SNAPSHOT, str(laptop.file), environment=variables)
    _, snapshot = (each["Key"] for each in s3.list_objects_v2(Bucket=bucket)["Contents"])
    with unprotected(s3_node, bucket):
        s3.put_object(Bucket=bucket, Key=snapshot, Body=b"junk")
    assert call(phone, "sync") == "DataLoss"
    assert call(laptop, "repair") == {"checked": 2, "repaired": [4], "conflicts": []}

    call(phone, "sync")
    assert phone.sql("SELECT * FROM notes") == laptop.sql("SELECT * FROM notes")
    phone.sql("UPDATE notes SET body = randomblob(1100000) WHERE id = 2")
    last = call(phone, "sync")["index"]
    assert call(laptop, "sync")["received"] == 1
    assert laptop.sql("SELECT * FROM notes") == phone.sql("SELECT * FROM notes")
    assert call(laptop, "restore", at=last - 1) == last + 1
    assert laptop.sql("SELECT body FROM notes WHERE id = 2") == [("",)]
    assert [entry["kind"] for entry in call(phone, "log")] == ["snapshot", "changeset"]
    assert call(phone, "verify") == []


def test_a_call_does_not_release_the_callers_sqlite_locks(laptop: Device) -> None:
    with closing(sqlite3.connect(laptop.file)) as reader:
        reader.execute("BEGIN")
        reader.execute("SELECT * FROM notes").fetchall()
        assert PersonalDB(laptop.file).verify() == []
        other = subprocess.run([sys.executable, "-c", WRITE_AT_ONCE, laptop.file], capture_output=True, check=False)
    assert b"database is locked" in other.stderr


@pytest.mark.slow
def test_conflicts_stay_until_they_are_cleared(laptop: Device, s3_node: S3Node, bucket: str, tmp_path: Path) -> None:
    phone = Device(tmp_path / "phone", s3_node.main)
    notes = PersonalDB(phone.file, f"{bucket}/notes")
    notes.sync()
    laptop.sql("UPDATE notes SET title = 'tea'")
    PersonalDB(laptop.file).sync()
    phone.sql("UPDATE notes SET title = 'coffee'")
    synced = notes.sync(keep="theirs", edited_rows=["notes"])
    [listed] = notes.conflicts()
    assert (listed["kept"], listed["dropped"], synced.kept_conflicts) == ("tea", "coffee", 1)
    assert synced.conflicts[0].items() <= listed.items()
    assert notes.clear_conflicts([listed["id"]]) == [listed]
    assert notes.conflicts() == []


@pytest.mark.slow
def test_each_failure_raises_its_own_exception_class(
    laptop: Device, s3_node: S3Node, bucket: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    new = tmp_path / "new.db"
    with pytest.raises(NotFound) as raised:
        PersonalDB(new, f"{bucket}/no:such").sync()
    assert raised.value.reason == "NoSuchKey"
    with pytest.raises(InvalidArgument, match="names no group"):
        PersonalDB(new, bucket).sync()
    with pytest.raises(InvalidArgument, match="there is no alias"):
        PersonalDB(new, f"elsewhere:{bucket}/notes").sync()
    new.write_bytes(b"not a database, but long enough for SQLite to read a header" * 4)
    with pytest.raises(AnvilError, match="not a database") as other:
        PersonalDB(new, f"{bucket}/new").create()
    assert "Traceback" not in str(other.value)
    new.unlink()
    with closing(sqlite3.connect(new)) as database:
        database.execute("CREATE TABLE other (id INTEGER PRIMARY KEY)")
    with pytest.raises(AlreadyExists):
        PersonalDB(new, f"{bucket}/notes").create()

    notes, stranger = PersonalDB(laptop.file), s3_node.add_app("default")
    monkeypatch.setenv("AWS_ACCESS_KEY_ID", stranger.access_key)
    with pytest.raises(Unauthenticated):
        notes.sync()
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", stranger.secret_key)
    with pytest.raises(PermissionDenied):
        notes.sync()
    monkeypatch.setenv("AWS_ENDPOINT_URL", f"http://127.0.0.1:{free_ports(1)[0]}")
    monkeypatch.setenv("AWS_MAX_ATTEMPTS", "1")
    with pytest.raises(Unavailable, match="does not answer"):
        notes.sync()


@pytest.mark.slow
def test_sync_accepts_declared_references_and_confirmed_deletions(laptop: Device) -> None:
    shared = PersonalDB(laptop.file)
    laptop.sql("INSERT INTO notes (title) SELECT value FROM json_each('[1, 2, 3, 4, 5, 6, 7, 8, 9]')")
    shared.sync(reference={"notes.body": "notes"})
    assert [(one["column"], one["basis"]) for one in shared.references()] == [("body", "declared")]
    assert laptop.anvil("references", "notes.db") == shared.references()
    laptop.sql("DELETE FROM notes")
    assert "--allow-deletions" in laptop.refusal("sync", "notes.db")
    with pytest.raises(ConfirmationNeeded, match="10 of 10 rows of notes"):
        shared.sync()
    assert shared.sync(allow_deletions=True).sent_bytes
