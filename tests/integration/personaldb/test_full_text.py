"""Full-text tables: every device has the text, builds its own index, and finds the same rows."""

from __future__ import annotations

import json
import random
import sqlite3
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

pytest.importorskip("apsw")

import apsw

from anvil.personaldb.engine import sync
from anvil.personaldb.engine.errors import SyncError
from anvil.personaldb.engine.sync import SharedFile
from anvil.personaldb.engine.verify import verify
from anvil.personaldb.format.entries import EntryKind, read_statement
from anvil.personaldb.format.errors import NotShareable
from anvil.personaldb.format.history import build_projection
from tests.support.doubles.memory_group import MemoryGroup

NOTES = """
    CREATE TABLE notes (id INTEGER PRIMARY KEY AUTOINCREMENT, owner TEXT, body TEXT);
    INSERT INTO notes VALUES (1, 'ann', 'apple'), (2, 'bob', 'banana');
"""
INSERT = "INSERT INTO search (rowid, body) VALUES (new.id, new.body);"
DELETE = "DELETE FROM search WHERE rowid = old.id;"


def indexed(arguments: str, delete: str = DELETE, insert: str = INSERT) -> str:
    """Return the script that adds a full-text table to `notes`, with the triggers that SQLite's manual describes."""
    return f"""
        CREATE VIRTUAL TABLE search USING {arguments};
        CREATE TRIGGER inserted AFTER INSERT ON notes BEGIN {insert} END;
        CREATE TRIGGER deleting BEFORE DELETE ON notes BEGIN {delete} END;
        CREATE TRIGGER updating BEFORE UPDATE ON notes BEGIN {delete} END;
        CREATE TRIGGER updated AFTER UPDATE ON notes BEGIN {insert} END;
        INSERT INTO search (rowid, body) SELECT id, body FROM notes;
    """


INDEXES = {
    "fts5-external": indexed(
        "fts5(body, content='notes', content_rowid=id, tokenize='porter unicode61')",
        "INSERT INTO search (search, rowid, body) VALUES ('delete', old.id, old.body);",
    ),
    "fts5-own": indexed("fts5(body, prefix='2,3')"),
    "fts4-external": indexed('fts4(content="notes", body)'),
    "fts4-own": indexed("fts4(body TEXT, tokenize=unicode61)"),
    "fts3-own": indexed("fts3(body, tokenize porter)"),
}
WORDS = ("apple", "banana", "cherry", "damson", "elder", "fig")
each_index = pytest.mark.parametrize("index", INDEXES.values(), ids=list(INDEXES))


def ask(path: Path, query: str, *values: Any) -> list[Any]:
    with closing(sqlite3.connect(path)) as database, database:
        return database.execute(query, values).fetchall()


def found(path: Path) -> dict[str, list[str]]:
    """Return the owners of the notes that the index finds for each word, after checking it against the notes."""
    ask(path, "INSERT INTO search (search) VALUES ('integrity-check')")
    result = {}
    for word in WORDS:
        hits = ask(path, "SELECT rowid FROM search WHERE search MATCH ? ORDER BY 1", word)
        notes = ask(path, "SELECT id, owner FROM notes WHERE body = ? ORDER BY 1", word)
        assert hits == [note[:1] for note in notes], word
        if notes:
            result[word] = [owner for _, owner in notes]
    return result


class Device:
    def __init__(self, folder: Path, group: MemoryGroup) -> None:
        folder.mkdir()
        self.path, self.group = folder / "notes.db", group
        self.file = SharedFile(self.path, group)

    def run(self, script: str) -> None:
        with closing(sqlite3.connect(self.path)) as database:
            database.executescript(script)

    def new_device(self, name: str) -> Device:
        device = Device(self.path.parent.with_name(name), self.group)
        device.file.sync()
        return device

    def project(self, wanted: dict[str, Any]) -> Path:
        entries = [(read_statement(entry.statement).kind, entry.payload) for entry in self.group.log]
        path = self.path.with_name("projection.db")
        path.write_bytes(build_projection(entries, wanted, {}))
        return path


def shared(folder: Path, script: str) -> tuple[Device, Device]:
    laptop = Device(folder / "laptop", MemoryGroup(random.Random(1)))
    laptop.run(script)
    laptop.file.create()
    return laptop, laptop.new_device("phone")


def sync_all(*devices: Device) -> None:
    for device in (*devices, *devices):
        device.file.sync()
    entries = len(devices[0].group.log)
    for device in devices:
        assert device.file.sync().index == entries
        checked = verify(device.path)
        assert (checked.faults, checked.unsent) == ((), 0)


@each_index
def test_the_index_follows_merged_and_renumbered_rows(tmp_path: Path, index: str) -> None:
    laptop, phone = shared(tmp_path, NOTES + index)
    assert found(phone.path) == {"apple": ["ann"], "banana": ["bob"]}
    laptop.run("INSERT INTO notes (owner, body) VALUES ('cy', 'cherry'); UPDATE notes SET body = 'fig' WHERE id = 1")
    # A note without a row in the index: the two tables would get different new numbers if they were not linked.
    laptop.run("INSERT INTO notes (owner) VALUES ('nobody'); DELETE FROM search WHERE rowid = 4")
    phone.run("INSERT INTO notes (owner, body) VALUES ('di', 'damson'); DELETE FROM notes WHERE id = 2")
    sync_all(laptop, phone)
    expected = {"fig": ["ann"], "cherry": ["cy"], "damson": ["di"]}
    assert [found(device.path) for device in (laptop, phone, laptop.new_device("tablet"))] == [expected] * 3
    phone.run("UPDATE notes SET body = 'elder' WHERE owner = 'cy'")
    assert found(phone.path) == {"fig": ["ann"], "elder": ["cy"], "damson": ["di"]}


@pytest.mark.parametrize("index", [INDEXES["fts5-external"], INDEXES["fts4-external"]], ids=["fts5", "fts4"])
@pytest.mark.parametrize("order", [1, -1], ids=["index-first", "rows-first"])
def test_an_index_is_added_and_dropped_later(tmp_path: Path, index: str, order: int) -> None:
    laptop, phone = shared(tmp_path, NOTES)
    laptop.run(index)
    phone.run("INSERT INTO notes (owner, body) VALUES ('cy', 'cherry'); DELETE FROM notes WHERE id = 2")
    sync_all(*(laptop, phone)[::order])
    assert found(laptop.path) == found(phone.path) == {"apple": ["ann"], "cherry": ["cy"]}
    phone.run("".join(f"DROP TRIGGER {name};" for name in ("inserted", "deleting", "updating", "updated")))
    phone.run("DROP TABLE search")
    sync_all(phone, laptop)
    assert ask(laptop.path, "SELECT name FROM sqlite_schema WHERE name LIKE 'search%'") == []
    assert ask(laptop.path, "SELECT body FROM notes") == [("apple",), ("cherry",)]


@each_index
def test_the_index_survives_a_schema_change_a_restore_and_a_snapshot(
    tmp_path: Path, index: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    laptop, phone = shared(tmp_path, NOTES + index)
    before, original = len(laptop.group.log), found(laptop.path)
    monkeypatch.setattr(sync, "SNAPSHOT_ENTRIES", 1)
    laptop.run("ALTER TABLE notes ADD COLUMN colour TEXT; UPDATE notes SET body = 'fig' WHERE id = 1")
    sync_all(laptop, phone)
    assert EntryKind.SNAPSHOT in {read_statement(entry.statement).kind for entry in laptop.group.log}
    assert found(phone.path) == found(laptop.new_device("tablet").path) == {"fig": ["ann"], "banana": ["bob"]}
    phone.file.restore_to_file(before, tmp_path / "old.db")
    phone.file.restore(before)
    laptop.file.sync()
    assert [found(path) for path in (tmp_path / "old.db", phone.path, laptop.path)] == [original] * 3


@each_index
def test_index_data_is_never_sent(tmp_path: Path, index: str) -> None:
    laptop, _ = shared(tmp_path, NOTES + index)
    changes = [
        entry.payload for entry in laptop.group.log if read_statement(entry.statement).kind is EntryKind.CHANGESET
    ]
    assert {change.name for change in apsw.Changeset.iter(changes[0])} <= {"notes", "search_content"}
    laptop.run("INSERT INTO search (search) VALUES ('optimize')")
    assert laptop.file.sync().index == len(changes) + 1


@pytest.mark.parametrize("module", ["fts3", "fts4", "fts5"])
def test_text_that_only_the_full_text_table_has_is_shared(tmp_path: Path, module: str) -> None:
    laptop, phone = shared(tmp_path, f'CREATE VIRTUAL TABLE "it\'s ""mail""" USING {module}(subject, [the body])')
    mail = '"it\'s ""mail"""'
    laptop.run(f"INSERT INTO {mail} VALUES ('lunch', 'at noon')")
    phone.run(f"INSERT INTO {mail} VALUES ('dinner', 'at eight')")
    sync_all(laptop, phone)
    laptop.run(f"ALTER TABLE {mail} RENAME TO mail")
    sync_all(laptop, phone)
    for device in (laptop, phone):
        subjects = ask(device.path, "SELECT subject FROM mail WHERE mail MATCH 'at' ORDER BY 1")
        assert subjects == [("dinner",), ("lunch",)]


@pytest.mark.parametrize(
    ("columns", "link", "trigger"),
    [
        ("body", "rowid", ""),
        (
            "body, note UNINDEXED",
            "note",
            "CREATE TRIGGER t AFTER INSERT ON notes BEGIN INSERT INTO search VALUES (new.body, new.id); END",
        ),
    ],
    ids=["filled-by-the-program", "number-in-a-column"],
)
def test_a_copy_of_the_text_stays_with_its_renumbered_row(
    tmp_path: Path, columns: str, link: str, trigger: str
) -> None:
    laptop, phone = shared(tmp_path, f"{NOTES} CREATE VIRTUAL TABLE search USING fts5({columns}); {trigger}")
    for device, word in ((laptop, "cherry"), (phone, "damson")):
        device.run(f"INSERT INTO notes (body) VALUES ('{word}')")
        device.run("" if trigger else f"INSERT INTO search (rowid, body) VALUES (3, '{word}')")
    laptop.run("INSERT INTO notes (body) VALUES (NULL)")
    sync_all(laptop, phone)
    query = f"SELECT notes.body FROM search JOIN notes ON id = search.{link} WHERE search MATCH 'damson'"
    assert ask(laptop.path, query) == [("damson",)]


def test_a_view_a_text_key_the_ranking_and_a_vocabulary_work_on_other_devices(tmp_path: Path) -> None:
    laptop, phone = shared(
        tmp_path,
        """
        CREATE TABLE pages (path TEXT PRIMARY KEY, title TEXT, body TEXT);
        CREATE VIEW texts AS SELECT rowid AS number, title, body FROM pages;
        CREATE VIRTUAL TABLE search USING fts5(title, body, content=texts, content_rowid=number);
        CREATE VIRTUAL TABLE terms USING fts5vocab(search, row);
        INSERT INTO search (search, rank) VALUES ('rank', 'bm25(0.1, 10.0)');
        """,
    )
    laptop.run("INSERT INTO pages VALUES ('/title', 'fig', 'elder')")
    phone.run("INSERT INTO pages VALUES ('/body', 'elder', 'fig')")
    sync_all(laptop, phone)
    for device in (laptop, phone):
        query = "SELECT path FROM search JOIN pages ON pages.rowid = search.rowid WHERE search MATCH ? ORDER BY rank"
        assert ask(device.path, query, "fig") == [("/body",), ("/title",)]
        assert ask(device.path, query, "elder") == [("/title",), ("/body",)]
        assert ask(device.path, "SELECT term, doc FROM terms") == [("elder", 2), ("fig", 2)]


def declared(arguments: str) -> str:
    """Return a script for a table whose module or tokenizer this process does not have."""
    statement = f"CREATE VIRTUAL TABLE search USING {arguments}"
    return (
        f"PRAGMA writable_schema = ON; INSERT INTO sqlite_schema VALUES ('table', 'search', 'search', 0, '{statement}')"
    )


REFUSED = {
    "CREATE VIRTUAL TABLE search USING fts5(body, content='')": "'search' is contentless",
    'CREATE VIRTUAL TABLE search USING fts4(content="", body)': "'search' is contentless",
    "CREATE VIRTUAL TABLE search USING rtree(id, x, y)": "'search' is virtual and uses the module 'rtree'",
    declared("vec0(embedding float[4])"): "'search' is virtual and uses the module 'vec0'",
    declared('fts5(body, tokenize = "porter jieba")'): "'search' uses the tokenizer 'jieba'",
    declared("fts4(body, tokenize=icu en_US)"): "'search' uses the tokenizer 'icu'",
    declared("fts4(body, compress=zip, uncompress=unzip)"): "'search' compresses its text with the function 'zip'",
    "CREATE TABLE pages (path TEXT PRIMARY KEY, body); CREATE VIRTUAL TABLE search USING fts5(body); CREATE TRIGGER t "
    "AFTER INSERT ON pages BEGIN INSERT INTO search (rowid, body) VALUES (new.rowid, ''); END": "rowids of 'pages'",
}


@pytest.mark.parametrize(("script", "message"), REFUSED.items(), ids=range(len(REFUSED)))
def test_a_table_that_others_cannot_rebuild_is_refused_with_the_cause(
    tmp_path: Path, script: str, message: str
) -> None:
    laptop, _ = shared(tmp_path, NOTES)
    entries = len(laptop.group.log)
    laptop.run(script)
    with pytest.raises(SyncError, match=message):
        laptop.file.sync()
    assert len(laptop.group.log) == entries


def test_released_clients_refuse_the_schema_by_its_format(tmp_path: Path) -> None:
    laptop, _ = shared(tmp_path, NOTES + INDEXES["fts5-external"])
    assert json.loads(laptop.group.log[0].payload)["format"] > 1


@each_index
def test_the_index_of_a_projection_has_only_its_rows(tmp_path: Path, index: str) -> None:
    laptop, _ = shared(tmp_path, NOTES + index)
    anns = {"notes": {"where": {"owner": "ann"}}}
    assert ask(laptop.project(anns), "SELECT name FROM sqlite_schema") == [("notes",)]
    projection = laptop.project({**anns, "search": {}})
    assert b"banan" not in projection.read_bytes()
    assert found(projection) == {"apple": ["ann"]}
    with pytest.raises(NotShareable, match="the full-text table 'search'"):
        laptop.project({"notes": {"columns": ["id", "owner"]}, "search": {}})


def test_a_projection_must_select_the_rows_of_an_unrelated_full_text_table(tmp_path: Path) -> None:
    mail = "CREATE VIRTUAL TABLE mail USING fts5(who, text); INSERT INTO mail VALUES ('ann', 'fig'), ('bob', 'elder')"
    laptop, _ = shared(tmp_path, NOTES + mail)
    anns = {"notes": {"where": {"owner": "ann"}}}
    with pytest.raises(NotShareable, match="'mail' may have text of rows or columns that this projection leaves out"):
        laptop.project({**anns, "mail": {}})
    projection = laptop.project({**anns, "mail": {"where": {"who": "ann"}}})
    assert b"elder" not in projection.read_bytes()
    assert ask(projection, "SELECT who FROM mail WHERE mail MATCH 'fig OR elder'") == [("ann",)]
