"""Migrations carry other devices' changes along, or stop the sync until their meaning is declared."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

pytest.importorskip("apsw")

from anvil.personaldb.engine.errors import DeclarationNeededError, SyncError
from anvil.personaldb.format.entries import EntryKind, read_statement
from anvil.personaldb.format.history import build_projection
from tests.support.programs.migrations import LocalDevice, converge, rebuild, share

KEY = "id INTEGER PRIMARY KEY AUTOINCREMENT"
NOTES = f"""
    CREATE TABLE n ({KEY}, title TEXT, body TEXT);
    CREATE INDEX by_title ON n (title);
    INSERT INTO n VALUES (1, 'milk', 'one'), (2, 'tea', 'two'), (3, 'jam', 'three');
"""
ADD_VIEWS = rebuild("n", f"{KEY}, title TEXT, body TEXT, views INT NOT NULL", "*, 0")
ADD_SLUG = rebuild("n", f"{KEY}, title TEXT, body TEXT, slug TEXT NOT NULL UNIQUE", "*, upper(title)")
RENAME_BODY = "ALTER TABLE n RENAME COLUMN body TO content;"
OFFLINE = """
    UPDATE n SET body = 'edited' WHERE id = 1; DELETE FROM n WHERE id = 2;
    INSERT INTO n (title, body) VALUES ('new', 'added');
"""
Devices = tuple[LocalDevice, LocalDevice]


@pytest.fixture
def devices(tmp_path: Path) -> Devices:
    return share(tmp_path, NOTES)


@pytest.fixture(params=[1, -1], ids=["migration first", "migration last"])
def order(request: pytest.FixtureRequest) -> int:
    return int(request.param)


def stop_of(device: LocalDevice) -> DeclarationNeededError:
    """Return the error of a sync that must change neither the file nor the group."""
    before = device.content(), len(device.group.log)
    with pytest.raises(DeclarationNeededError) as caught:
        device.sync()
    assert (device.content(), len(device.group.log)) == before
    return caught.value


@pytest.mark.parametrize(
    ("migration", "query"),
    [
        (RENAME_BODY, "SELECT title, content FROM n"),
        ("ALTER TABLE n RENAME TO notes;", "SELECT title, body FROM notes"),
        (RENAME_BODY + "ALTER TABLE n RENAME id TO no; ALTER TABLE n RENAME TO m;", "SELECT title, content FROM m"),
        (ADD_VIEWS, "SELECT title, body FROM n WHERE views = 0"),
        (rebuild("n", f"text TEXT NOT NULL, {KEY}, title TEXT", "body, id, title"), "SELECT title, text FROM n"),
        (
            rebuild("n", f"{KEY}, title TEXT, body TEXT, mark NOT NULL DEFAULT (random())", "*, random()"),
            "SELECT title, body FROM n",
        ),
    ],
    ids=["column", "table", "table, key and column", "NOT NULL", "reordered", "volatile default"],
)
def test_a_migration_carries_offline_changes(devices: Devices, order: int, migration: str, query: str) -> None:
    laptop, phone = devices
    laptop.run("UPDATE n SET title = 'oat milk' WHERE id = 1; INSERT INTO n VALUES (4, 'own', 'four');" + migration)
    phone.run(OFFLINE)
    converge(*devices[::order])
    assert set(phone.request(query)) == {("oat milk", "edited"), ("jam", "three"), ("own", "four"), ("new", "added")}
    assert "random" in migration or laptop.dropped() == phone.dropped() == []


def test_both_devices_run_the_migration_and_edit_the_new_column(devices: Devices, order: int) -> None:
    laptop, phone = devices
    laptop.run(ADD_VIEWS + "UPDATE n SET views = 5 WHERE id = 1")
    respelled = '"views" integer not null, "id" integer NOT NULL PRIMARY KEY autoincrement, [title] text, body text'
    phone.run(rebuild("n", respelled, "0, *") + "UPDATE n SET views = 7 WHERE id = 2")
    converge(*devices[::order])
    assert phone.request("SELECT id, views FROM n") == [(1, 5), (2, 7), (3, 0)]
    assert laptop.dropped() == phone.dropped() == []
    assert [read_statement(entry.statement).kind for entry in phone.group.log].count(EntryKind.SCHEMA) == 2


def test_a_later_edit_of_a_computed_column_is_not_undone_by_the_same_migration(devices: Devices) -> None:
    laptop, phone = devices
    for script in (ADD_SLUG, "UPDATE n SET slug = 'edited' WHERE id = 1"):
        laptop.run(script)
        laptop.sync()
    phone.run(ADD_SLUG)
    converge(phone, laptop)
    assert phone.request("SELECT slug FROM n ORDER BY id") == [("edited",), ("TEA",), ("JAM",)]
    assert phone.dropped() == []


STEPS = (ADD_VIEWS, RENAME_BODY, "ALTER TABLE n RENAME TO notes; CREATE INDEX by_content ON notes (content);")


@pytest.mark.parametrize("in_one_entry", [False, True])
@pytest.mark.parametrize(("sent", "here"), [(3, 0), (3, 1), (3, 2), (1, 3), (2, 3), (3, 3)])
def test_a_device_is_ahead_or_behind(devices: Devices, sent: int, here: int, in_one_entry: bool) -> None:
    laptop, phone = devices
    laptop.run("UPDATE n SET body = 'by laptop' WHERE id = 3")
    for step in STEPS[:sent]:
        laptop.run(step)
        if not in_one_entry:
            laptop.sync()
    phone.run(OFFLINE + "".join(STEPS[:here]))
    converge(laptop, phone)
    assert laptop.request("SELECT * FROM notes") == [
        (1, "milk", "edited", 0),
        (3, "jam", "by laptop", 0),
        (4, "new", "added", 0),
    ]
    assert laptop.dropped() == phone.dropped() == []


def test_a_migration_and_its_rows_are_one_entry(devices: Devices) -> None:
    laptop, phone = devices
    laptop.run(ADD_SLUG)
    assert laptop.sync().index == 3
    assert json.loads(laptop.group.log[-1].payload)["format"] == 2
    converge(phone, laptop)
    assert phone.request("SELECT slug FROM n ORDER BY id") == [("MILK",), ("TEA",), ("JAM",)]


def test_a_change_that_earlier_releases_can_apply_keeps_their_format(devices: Devices) -> None:
    laptop, _ = devices
    laptop.run("ALTER TABLE n ADD COLUMN pinned INT NOT NULL DEFAULT 0; CREATE TABLE tags (name TEXT PRIMARY KEY)")
    laptop.sync()
    assert json.loads(laptop.group.log[-1].payload)["format"] == 1


def test_an_offline_row_without_a_computed_value_stops_until_the_migration_runs_here(devices: Devices) -> None:
    laptop, phone = devices
    laptop.run(ADD_SLUG)
    laptop.sync()
    phone.run(OFFLINE)
    assert "Run the migration here first, or sync with --fill n.slug=SQL" in str(stop_of(phone))
    phone.run(ADD_SLUG)
    converge(phone, laptop)
    assert laptop.request("SELECT slug FROM n ORDER BY id") == [("MILK",), ("JAM",), ("NEW",)]


def test_rows_of_others_get_a_declared_value(devices: Devices) -> None:
    laptop, phone = devices
    phone.run(OFFLINE)
    phone.sync()
    laptop.run(ADD_SLUG)
    assert stop_of(laptop).choices == [["--fill n.slug=SQL"]]
    with pytest.raises(SyncError, match="cannot be evaluated: no such column: nothing_"):
        laptop.sync(fills=["n.slug=nothing_"])
    laptop.sync(fills=["n.slug=upper(title)"])
    converge(phone, laptop)
    assert phone.request("SELECT slug FROM n ORDER BY id") == [("MILK",), ("JAM",), ("NEW",)]


def test_a_value_that_only_most_rows_have_is_listed(devices: Devices) -> None:
    laptop, phone = devices
    laptop.run(ADD_VIEWS + "UPDATE n SET views = 9 WHERE id = 1")
    laptop.sync()
    phone.run("INSERT INTO n (title) VALUES ('new')")
    assert [(one.key, one.column, one.kept) for one in phone.sync().conflicts] == [((4,), "views", 0)]


def test_a_column_that_becomes_required_gets_the_value_of_the_migration(devices: Devices, order: int) -> None:
    laptop, phone = devices
    laptop.run("UPDATE n SET body = NULL WHERE id > 1")
    converge(laptop, phone)
    laptop.run(rebuild("n", f"{KEY}, title TEXT, body TEXT NOT NULL", "id, title, coalesce(body, 'none')"))
    phone.run("INSERT INTO n (title) VALUES ('new')")
    converge(*devices[::order])
    assert phone.request("SELECT body FROM n") == [("one",), ("none",), ("none",), ("none",)]


@pytest.mark.parametrize(
    ("declaration", "expected", "dropped"),
    [({"renames": ["n.note=my remark"]}, "edited", []), ({"drops": ["n.note"]}, None, ["edited"])],
)
def test_an_ambiguous_column_must_be_declared(
    tmp_path: Path, order: int, declaration: dict[str, list[str]], expected: str | None, dropped: list[str]
) -> None:
    laptop, phone = share(tmp_path, f"CREATE TABLE n ({KEY}, note TEXT); INSERT INTO n VALUES (1, NULL)")
    laptop.run('ALTER TABLE n RENAME COLUMN note TO "my remark"')
    phone.run("UPDATE n SET note = 'edited'")
    if order < 0:
        phone.sync()
    assert "--rename 'n.note=my remark' or --drop n.note" in str(stop_of(laptop))
    with pytest.raises(SyncError, match=r"--rename n\.note=typo does not name"):
        laptop.sync(renames=["n.note=typo"])
    laptop.sync(**declaration)
    converge(phone, laptop)
    assert phone.request('SELECT "my remark" FROM n') == [(expected,)]
    assert laptop.dropped() + phone.dropped() == dropped


def test_an_ambiguous_table_is_declared_once_for_all_devices(tmp_path: Path) -> None:
    laptop, phone = share(tmp_path, f"CREATE TABLE cats ({KEY}, name TEXT)")
    for device in (laptop, phone):
        device.run("ALTER TABLE cats RENAME TO pets")
    phone.run("INSERT INTO pets (name) VALUES ('Tom')")
    assert stop_of(laptop).choices == [["--rename cats=pets", "--drop cats"]]
    laptop.sync(renames=["cats=pets"])
    converge(phone, laptop)
    assert laptop.request("SELECT name FROM pets") == [("Tom",)]


def test_swapped_column_names_are_not_taken_for_edits(devices: Devices) -> None:
    laptop, phone = devices
    laptop.run("ALTER TABLE n RENAME title TO t; ALTER TABLE n RENAME body TO title; ALTER TABLE n RENAME t TO body")
    phone.run(OFFLINE)
    assert [choice[0] for choice in stop_of(laptop).choices] == ["--rename n.title=body", "--rename n.body=title"]
    laptop.sync(renames=["n.body=title", "n.title=body"])
    converge(phone, laptop)
    assert laptop.request("SELECT title FROM n ORDER BY id") == [("edited",), ("three",), ("added",)]


def test_an_empty_many_to_many_table_follows_its_model(tmp_path: Path, order: int) -> None:
    laptop, phone = devices = share(
        tmp_path,
        f"""CREATE TABLE blog_post ({KEY}, title TEXT); INSERT INTO blog_post VALUES (1, 'first');
        CREATE TABLE blog_post_tags ({KEY}, post_id INT REFERENCES blog_post, tag_id INT)""",
    )
    laptop.run("""
        ALTER TABLE blog_post RENAME TO blog_article; ALTER TABLE blog_post_tags RENAME TO blog_article_tags;
        ALTER TABLE blog_article_tags RENAME post_id TO article_id; INSERT INTO blog_article VALUES (2, 'own')
    """)
    phone.run("INSERT INTO blog_post VALUES (2, 'tagged'); INSERT INTO blog_post_tags VALUES (1, 2, 9)")
    converge(*devices[::order])
    tagged = "SELECT title FROM blog_article a JOIN blog_article_tags ON article_id = a.id"
    assert laptop.request(tagged) == [("tagged",)]


@pytest.mark.parametrize(
    ("migration", "dropped"),
    [
        ("ALTER TABLE n DROP COLUMN body", ["edited", "added"]),
        ("DROP TABLE n; CREATE TABLE other (name TEXT PRIMARY KEY)", ["edited", "added"]),
        (rebuild("n", "title TEXT PRIMARY KEY, body TEXT", "title, body"), ["edited", "added"]),
    ],
    ids=["column", "table", "primary key"],
)
def test_changes_without_a_place_are_kept(devices: Devices, order: int, migration: str, dropped: list[str]) -> None:
    laptop, phone = devices
    laptop.run(migration)
    phone.run(OFFLINE)
    converge(*devices[::order])
    assert [one["body"] if isinstance(one, dict) else one for one in devices[::order][1].dropped()] == dropped


@pytest.mark.parametrize(
    "constraint",
    [
        "CREATE UNIQUE INDEX one_title ON n (title)",
        rebuild("n", f"{KEY}, title TEXT CHECK (title != 'tea' OR id = 2), body TEXT", "*"),
    ],
    ids=["UNIQUE", "CHECK"],
)
def test_a_new_constraint_needs_a_data_migration_and_meets_an_offline_row(
    devices: Devices, order: int, constraint: str
) -> None:
    laptop, phone = devices
    laptop.run(
        f"UPDATE n SET title = 'tea' WHERE id = 3; CREATE TABLE c ({KEY}, note INT NOT NULL REFERENCES n, text TEXT)"
    )
    converge(laptop, phone)
    laptop.run("UPDATE n SET title = 'green tea' WHERE id = 3;" + constraint)
    phone.run("INSERT INTO n VALUES (4, 'tea', 'misfit'), (5, 'rye', 'fits'); INSERT INTO c VALUES (1, 4, 'child')")
    converge(*devices[::order])
    assert phone.request("SELECT title FROM n ORDER BY id") == [("milk",), ("tea",), ("green tea",), ("rye",)]
    assert devices[::order][1].dropped() == [
        {"id": 4, "title": "tea", "body": "misfit"},
        {"id": 1, "note": 4, "text": "child"},
    ]


def test_rows_that_break_their_own_schema_are_not_sent(devices: Devices) -> None:
    laptop, _ = devices
    checked = rebuild("n", f"{KEY}, title TEXT CHECK (title != 'tea'), body TEXT", "*")
    laptop.run("PRAGMA ignore_check_constraints = ON;" + checked)
    with pytest.raises(SyncError, match="was not sent, because others could not apply it: rows of the table 'n'"):
        laptop.sync()
    assert len(laptop.group.log) == 2


@pytest.mark.parametrize(("whose", "column", "dropped"), [("mine", "colour", 1), ("theirs", "pinned", "red")])
def test_one_of_two_different_changes_can_be_chosen(devices: Devices, whose: str, column: str, dropped: object) -> None:
    laptop, phone = devices
    laptop.run("ALTER TABLE n ADD COLUMN pinned INT; UPDATE n SET pinned = 1 WHERE id = 1")
    laptop.sync()
    phone.run("ALTER TABLE n ADD COLUMN colour TEXT; UPDATE n SET colour = 'red' WHERE id = 1")
    assert stop_of(phone).choices == [["--schema mine", "--schema theirs"]]
    phone.sync(schema=whose)
    converge(laptop, phone)
    assert laptop.request("SELECT name FROM pragma_table_info('n') WHERE cid > 2") == [(column,)]
    assert phone.dropped() == [dropped]


def test_records_of_migrations_decide_who_is_ahead_and_stay_single(tmp_path: Path, order: int) -> None:
    records = f"CREATE TABLE django_migrations ({KEY}, app TEXT, name TEXT, applied TEXT);"
    laptop, phone = devices = share(tmp_path, NOTES + records)
    record = "INSERT INTO django_migrations VALUES (NULL, 'blog', '{}', random());"
    for device in devices:
        device.run(ADD_VIEWS + record.format("0002"))
    laptop.run(rebuild("n", f"{KEY}, title TEXT, body TEXT, views BIGINT NOT NULL", "*") + record.format("0003"))
    converge(*devices[::order])
    assert phone.request("SELECT name FROM django_migrations ORDER BY name") == [("0002",), ("0003",)]
    assert phone.request("SELECT type FROM pragma_table_info('n') WHERE name = 'views'") == [("BIGINT",)]


def test_alembic_has_only_the_newer_revision(tmp_path: Path, order: int) -> None:
    records = "CREATE TABLE alembic_version (version_num TEXT PRIMARY KEY); INSERT INTO alembic_version VALUES ('a');"
    laptop, phone = devices = share(tmp_path, NOTES + records)
    laptop.run(ADD_VIEWS + RENAME_BODY + "UPDATE alembic_version SET version_num = 'c'")
    phone.run(ADD_VIEWS + "UPDATE alembic_version SET version_num = 'b'")
    converge(*devices[::order])
    assert phone.request("SELECT * FROM alembic_version") == [("c",)]


def test_rows_that_both_migrations_create_are_kept_once(devices: Devices) -> None:
    for device in devices:
        device.run(f"CREATE TABLE kinds ({KEY}, name TEXT); INSERT INTO kinds (name) VALUES ('food'), ('drink')")
    devices[0].sync()
    assert stop_of(devices[1]).choices == [["--same-rows kinds", "--distinct-rows kinds"]]
    devices[1].sync(same_rows=["kinds"])
    converge(*devices)
    assert devices[0].request("SELECT * FROM kinds") == [(1, "food"), (2, "drink")]


def test_a_rebuilt_table_does_not_reuse_numbers(devices: Devices) -> None:
    laptop, phone = devices
    laptop.run("DELETE FROM n WHERE id = 3;" + RENAME_BODY + "ALTER TABLE n RENAME TO notes")
    converge(laptop, phone)
    phone.run("INSERT INTO notes (title) VALUES ('new')")
    assert phone.request("SELECT max(id) FROM notes") == [(4,)]


def test_a_restore_follows_renames(devices: Devices, tmp_path: Path) -> None:
    laptop, phone = devices
    laptop.run(ADD_VIEWS + RENAME_BODY + "ALTER TABLE n RENAME TO notes; UPDATE notes SET views = 4 WHERE id = 3")
    laptop.sync()
    laptop.run("DELETE FROM notes WHERE id = 2; UPDATE notes SET content = 'wrong'")
    laptop.sync()
    phone.file.restore(2)
    converge(laptop, phone)
    assert laptop.request("SELECT content, views FROM notes") == [("one", 0), ("two", 0), ("three", 4)]
    former = LocalDevice(tmp_path / "former", laptop.group)
    laptop.file.restore_to_file(2, former.path)
    assert former.request("SELECT body FROM n") == [("one",), ("two",), ("three",)]


def test_a_projection_keeps_its_names_across_renames(devices: Devices, tmp_path: Path) -> None:
    laptop, _ = devices
    for step in (*STEPS, "ALTER TABLE notes RENAME content TO text"):
        laptop.run(step)
        laptop.sync()
    entries = [(read_statement(entry.statement).kind, entry.payload) for entry in laptop.group.log]
    reader = LocalDevice(tmp_path / "reader", laptop.group)
    reader.path.write_bytes(build_projection(entries, {"n": {"columns": ["id", "body"], "where": {"body": "two"}}}, {}))
    assert reader.request("SELECT id, body FROM n") == [(2, "two")]
