"""No entry stops a group: the node refuses it, or every device gets past it."""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

pytest.importorskip("apsw")

import apsw

from anvil.personaldb.engine.base_copy import BaseCopy, base_copy_path, snapshot_of
from anvil.personaldb.engine.errors import SyncError
from anvil.personaldb.engine.http_group import HttpGroup
from anvil.personaldb.format.entries import EntryKind
from anvil.s3.connection import S3Connection
from anvil.s3.endpoints import endpoint_from_environment
from tests.support.bucket_policies import hold_policy, statement
from tests.support.identities import allow, document
from tests.support.programs.migrations import LocalDevice, converge
from tests.support.programs.personaldb import Device
from tests.support.s3_node import S3Node

TABLE = "CREATE TABLE n (id INTEGER PRIMARY KEY AUTOINCREMENT, title TEXT NOT NULL, size INT CHECK (size > 0){})"
INDEX = "CREATE UNIQUE INDEX one_title ON n (title)"
ROWS = "INSERT INTO n VALUES (1, 'milk', 1), (2, 'tea', 1), (3, 'jam', 1)"
SAME = {"n": {"from": "n", "columns": {"id": "id", "title": "title", "size": "size"}}}
Devices = tuple[LocalDevice, LocalDevice]


@pytest.fixture
def devices(s3_node: S3Node, bucket: str, tmp_path: Path) -> Iterator[Devices]:
    connection = S3Connection(
        endpoint_from_environment(Device(tmp_path / "user", s3_node.main).environment, instance_role=False)
    )
    laptop, phone = (LocalDevice(tmp_path / name, HttpGroup(connection, f"{bucket}/notes")) for name in "ab")
    laptop.run(f"{TABLE.format('')}; {INDEX}; {ROWS}")
    laptop.file.create()
    phone.sync()
    yield laptop, phone
    connection.close()


def schema(*others: tuple[str, str, str], column: str = "", **fields: Any) -> bytes:
    statements = [("table", "n", TABLE.format(column and f", {column}")), ("index", "one_title", INDEX), *others]
    return json.dumps({"format": 2, "statements": statements, "user_version": 0, "application_id": 0} | fields).encode()


def migration(**fields: Any) -> bytes:
    return schema(column="extra TEXT", migration={"tables": SAME, "fills": [], "changes": ""} | fields)


def changeset(script: str) -> bytes:
    """Return the changes of a client whose table has no constraints and an additional row."""
    with closing(apsw.Connection(":memory:")) as database:
        database.execute(f"CREATE TABLE n (id PRIMARY KEY, title, size); {ROWS}, (77, 'unknown', 1)")
        session = apsw.Session(database, "main")
        session.attach("n")
        database.execute(script)
        return bytes(session.changeset())


def submit(device: LocalDevice, kind: EntryKind, payload: bytes) -> None:
    head = device.group.head()
    assert device.group.submit(head.index + 1, head.hash, kind, payload) is not None


def check_group_works(laptop: LocalDevice, phone: LocalDevice) -> None:
    """Devices with and without unsent rows sync, migrate and restore, and a new device joins."""
    LocalDevice(laptop.path.parent.with_name("new"), laptop.group).sync()
    phone.run("INSERT INTO n (title, size) VALUES ('offline', 5)")
    converge(laptop, phone)
    laptop.run("ALTER TABLE n ADD COLUMN later TEXT; INSERT INTO n (id, title) VALUES (50, 'migrated')")
    phone.run("INSERT INTO n (id, title) VALUES (50, 'renumbered')")
    converge(laptop, phone)
    assert {("milk",), ("offline",), ("migrated",), ("renumbered",)} <= set(laptop.request("SELECT title FROM n"))
    laptop.file.restore(2)
    assert laptop.request("SELECT title FROM n ORDER BY id") == [("milk",), ("tea",), ("jam",)]


REFUSED_SCHEMAS = [
    (schema(column="views INT NOT NULL"), "rows of the table 'n' do not fit"),
    (schema(column="CHECK (title != 'tea')"), "rows of the table 'n' do not fit"),
    (schema(column="parsed AS (json(title)) STORED"), "rows of the table 'n' do not fit"),
    (schema(("index", "one_size", "CREATE UNIQUE INDEX one_size ON n (size)")), "'one_size' cannot be made"),
    (schema(column="name TEXT COLLATE private"), "no such collation"),
    (schema(column="token DEFAULT (random())"), "another value on each device"),
    (schema(("table", "t", "CREATE TABLE other (a)")), "not both listed and made"),
    (schema(("table", "t", "CREATE TEMP TABLE t (a)")), "not both listed and made"),
    (schema(("table", "_anvil_state", "CREATE TABLE _anvil_state (a)")), "reserved"),
    (schema(("table", "_ANVIL_STATE", "CREATE TABLE _ANVIL_STATE (a)")), "reserved"),
    (schema(("table", "t", "CREATE TABLE t (a); DELETE FROM n")), "single CREATE statement"),
    (schema(("table", "t", "CREATE TABLE t AS SELECT random()")), "single CREATE statement"),
    (schema(("table", "t", "CREATE TABLE u (a)"), ("table", "u", "CREATE TABLE t (b)")), "'t'"),
    (schema(former_names=[["n", "", "\ud800"]]), "cannot be read"),
    (schema(references=[["n", "size", "\ud800"]]), "cannot be read"),
    (schema(format=3), "format 3"),
    (migration(tables={"n": {"from": "missing", "columns": {}}}), "does not exist"),
    (migration(tables={"n": {"from": "n", "columns": {"title": "title", "size": "size"}}}), "primary key"),
    (migration(fills=[["n", "missing", 1, True]]), "missing"),
    (migration(changes="VAM="), "changeset"),
]


def test_the_node_refuses_schemas_that_others_could_not_apply(devices: Devices) -> None:
    for payload, reason in REFUSED_SCHEMAS:
        with pytest.raises(SyncError, match=f"InvalidArgument.*{reason}"):
            submit(devices[0], EntryKind.SCHEMA, payload)
    check_group_works(*devices)


def test_the_node_refuses_snapshots_that_differ_from_the_history(devices: Devices) -> None:
    with closing(BaseCopy(base_copy_path(devices[0].path))) as base:
        snapshot = snapshot_of(base)
    for script in (
        "DELETE FROM n WHERE id = 1",
        "CREATE TABLE _anvil_state (a)",
        "CREATE TRIGGER t BEFORE INSERT ON n BEGIN SELECT raise(FAIL, 'no'); END",
        "UPDATE _anvil_schema SET document = '{}'",
    ):
        with closing(apsw.Connection(":memory:")) as database:
            database.deserialize("main", snapshot)
            database.execute(script)
            with pytest.raises(SyncError, match="InvalidArgument"):
                submit(devices[0], EntryKind.SNAPSHOT, database.serialize("main"))
    with pytest.raises(SyncError, match="InvalidArgument"):  # SQLite opens this file format read-only
        submit(devices[0], EntryKind.SNAPSHOT, snapshot[:18] + b"\3" + snapshot[19:])
    submit(devices[0], EntryKind.SNAPSHOT, snapshot)
    check_group_works(*devices)


ODD_SCHEMAS = {
    "foreign key to a missing column": schema(column="FOREIGN KEY (size) REFERENCES n (missing)"),
    "foreign key to a missing table": schema(column="FOREIGN KEY (size) REFERENCES missing"),
    "generated foreign key": schema(column="parent AS (size) REFERENCES N (ID)"),
    "view of a missing table": schema(("view", "v", "CREATE VIEW v AS SELECT * FROM missing")),
    "spelled unlike SQLite": schema(("table", "a", "create table if not exists main.a (b);"), user_version=1 << 40),
    "unknown names": schema(references=[["n", "x", "n"], ["n", "size", "y"], ["z", "", ""]], former_names=[["q"] * 3]),
}


@pytest.mark.slow
@pytest.mark.parametrize("name", ODD_SCHEMAS)
def test_devices_get_past_an_odd_schema(devices: Devices, name: str) -> None:
    submit(devices[0], EntryKind.SCHEMA, ODD_SCHEMAS[name])
    check_group_works(*devices)


@pytest.mark.slow
@pytest.mark.parametrize(
    "script",
    [
        "INSERT INTO n VALUES (4, NULL, 1), (5, 'negative', -1)",
        "INSERT INTO n VALUES (4, 'tea', 1)",
        "INSERT INTO n VALUES ('text', 'a', 1), (x'00', 'b', 1), (4.5, 'c', 1), ('4', 'd', 1), (6, 'e', 1)",
        "UPDATE n SET size = -1 WHERE id = 2; UPDATE n SET title = 'milk' WHERE id = 3",
        "UPDATE n SET size = 2 WHERE id = 77",
        "DELETE FROM n WHERE id = 77",
    ],
)
def test_devices_get_past_a_changeset_that_does_not_fit(devices: Devices, script: str) -> None:
    for _ in range(2):
        submit(devices[0], EntryKind.CHANGESET, changeset(script))
    check_group_works(*devices)


def test_a_row_that_a_faulty_client_sent_is_kept_as_a_conflict(devices: Devices) -> None:
    submit(devices[0], EntryKind.CHANGESET, changeset("UPDATE n SET title = 'milk' WHERE id = 3"))
    devices[1].sync()
    assert devices[1].dropped() == [{"id": 3, "title": "milk", "size": 1}]


@pytest.mark.parametrize("holder", ["bucket", "session"])
@pytest.mark.parametrize("denied", ["n", "n/*", "n/2"])
def test_a_deny_for_a_table_or_row_overrides_the_right_to_the_group(
    devices: Devices, s3_node: S3Node, bucket: str, denied: str, holder: str
) -> None:
    laptop, phone = devices
    laptop.run("CREATE TABLE notes (id INTEGER PRIMARY KEY)")
    laptop.sync()
    app, deny = s3_node.main, statement(bucket, "s3:PutObject", f"/notes/{denied}", Effect="Deny")
    if holder == "bucket":
        hold_policy(s3_node, bucket, deny)
    else:
        del deny["Principal"]
        issued = app.client("sts").get_federation_token(Name="ann", Policy=document(allow("s3:*"), deny))
        app = app.with_key(issued["Credentials"])
    environment = Device(laptop.path.parent / "ann", app).environment
    environment |= {"AWS_SESSION_TOKEN": issued["Credentials"]["SessionToken"]} if holder == "session" else {}
    with closing(S3Connection(endpoint_from_environment(environment, instance_role=False))) as connection:
        laptop.group = HttpGroup(connection, f"{bucket}/notes")
        laptop.run("INSERT INTO notes VALUES (1);" + "UPDATE n SET title = 'cream' WHERE id = 1" * (denied == "n/2"))
        assert laptop.sync().sent_bytes
        for script, reason in (("UPDATE n SET size = 9", "a policy denies"), ("DROP TABLE n", "a Deny statement")):
            laptop.run(script)
            with pytest.raises(SyncError, match=reason):
                laptop.sync()
    phone.sync()
    assert phone.request("SELECT sum(size) FROM n") == [(3,)]
