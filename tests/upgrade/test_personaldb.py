"""Groups and device files of the last release without migration entries, on an upgraded node."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

pytest.importorskip("apsw")

from tests.support.crashes.drive_node import DriveNode, drive_node
from tests.support.node_process import PRESENT, Software
from tests.support.programs.migrations import rebuild
from tests.support.programs.personaldb import SCHEMA, Device
from tests.upgrade.checkout import only_for_release, software_or_skip

WITHOUT_MIGRATIONS = "5d7618d7"
pytestmark = [pytest.mark.long, pytest.mark.timeout(1800), only_for_release(WITHOUT_MIGRATIONS)]

ADD_VIEWS = rebuild("notes", "id INTEGER PRIMARY KEY, title TEXT, body TEXT, views INT NOT NULL", "*, 0")
Groups = dict[str, tuple[Device, Device]]


def sync(*devices: Device) -> None:
    for device in devices:
        device.anvil("sync", "notes.db")


def add(device: Device, title: str) -> None:
    device.sql("INSERT INTO notes (title, body) VALUES (?, ?)", title, f"about {title}")


def titles(device: Device) -> list[str]:
    return sorted(title for (title,) in device.sql("SELECT title FROM notes"))


def add_views(device: Device) -> None:
    for statement in ADD_VIEWS.split(";"):
        device.sql(statement)


def share(node: DriveNode, folder: Path, name: str, software: Software) -> tuple[Device, Device]:
    laptop, phone = (Device(folder / f"{name}-{device}", node.app, software) for device in ("laptop", "phone"))
    laptop.sql(SCHEMA)
    add(laptop, "milk")
    add(laptop, "tea")
    laptop.anvil("create", "notes.db", "--group", f"team/{name}")
    phone.anvil("sync", "notes.db", "--group", f"team/{name}")
    add(phone, "offline")
    return laptop, phone


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DriveNode]:
    with drive_node(tmp_path_factory.mktemp("node"), 1) as created:
        yield created


@pytest.fixture(scope="module")
def groups(node: DriveNode, tmp_path_factory: pytest.TempPathFactory) -> Groups:
    """Let the release make the groups, and then upgrade only the node."""
    released, folder = software_or_skip(WITHOUT_MIGRATIONS), tmp_path_factory.mktemp("devices")
    node.start(software=released)
    node.app.s3().create_bucket(Bucket="team")
    result = {name: share(node, folder, name, released) for name in ("healthy", "stuck")}
    result["healthy"][0].sql("ALTER TABLE notes ADD COLUMN pinned INT DEFAULT 0")
    sync(result["healthy"][0])
    add_views(result["stuck"][0])
    for device in result["stuck"]:
        assert "do not fit its new schema" in device.refusal("sync", "notes.db")
    node.stop()
    node.start()
    return result


def test_an_old_device_works_beside_a_new_one_until_a_rename(groups: Groups) -> None:
    new, old = groups["healthy"]
    new.software = PRESENT
    add(new, "new")
    sync(new)
    new.sql("ALTER TABLE notes ADD COLUMN colour TEXT")
    sync(old, new, old)
    assert titles(old) == titles(new) == ["milk", "new", "offline", "tea"]

    new.sql("ALTER TABLE notes RENAME COLUMN body TO content")
    sync(new)
    old.sql("UPDATE notes SET body = 'edited' WHERE id = 1")
    assert "the schema has the format 2; this version knows 1" in old.refusal("sync", "notes.db")
    old.software = PRESENT
    sync(old, new)
    assert new.sql("SELECT content FROM notes WHERE id = 1") == [("edited",)]
    assert old.anvil("verify", "notes.db")[0]["unsent"] == 0


def test_a_stuck_group_is_repaired(groups: Groups, node: DriveNode, tmp_path: Path) -> None:
    author, phone = groups["stuck"]
    phone.software = PRESENT
    assert phone.anvil("repair", "notes.db")[-1]["repaired"] == [3]
    assert "do not fit its new schema" in author.refusal("sync", "notes.db")
    author.software = PRESENT
    author.sql("UPDATE notes SET body = 'edited' WHERE id = 1")
    sync(author, phone)
    late = Device(tmp_path / "late", node.app)
    late.anvil("sync", "notes.db", "--group", "team/stuck")
    for device in (author, phone, late):
        assert device.sql("SELECT body, views FROM notes") == [("edited", 0), ("about tea", 0), ("about offline", 0)]
    assert author.anvil("verify", "notes.db")[0]["unsent"] == 0


@pytest.mark.usefixtures("groups")
def test_an_old_device_cannot_push_a_change_that_blocks_its_group(node: DriveNode, tmp_path: Path) -> None:
    author, phone = share(node, tmp_path, "guarded", software_or_skip(WITHOUT_MIGRATIONS))
    add_views(author)
    assert "Update Anvil on this device" in author.refusal("sync", "notes.db")
    sync(phone)
    author.software = PRESENT
    sync(author)
    assert titles(author) == ["milk", "offline", "tea"]
