"""Rows that two devices add are two rows, unless a constraint or the user says that they are one."""

from __future__ import annotations

from pathlib import Path

import pytest

pytest.importorskip("apsw")

from anvil.personaldb.engine import sync
from anvil.personaldb.engine.errors import DeclarationNeededError, SyncError
from tests.support.doubles.memory_group import AnswerLost
from tests.support.programs.shared_files import Device, converged, share

SALES = "CREATE TABLE sales (id INTEGER PRIMARY KEY AUTOINCREMENT, item TEXT);"
SELL = "INSERT INTO sales (item) VALUES ('coffee');"
BLOG = """
    CREATE TABLE users (id INTEGER PRIMARY KEY, name TEXT, mail TEXT, created_at TEXT);
    CREATE UNIQUE INDEX names ON users (lower(name));
    CREATE TABLE posts (id INTEGER PRIMARY KEY, author INT {} REFERENCES users, title TEXT);
    CREATE TABLE likes (post INT NOT NULL REFERENCES posts, who TEXT);
"""
POSTS = "SELECT title, mail FROM posts LEFT JOIN users ON users.id = author"
COUNTED = f"""{SALES} CREATE TABLE total (name TEXT PRIMARY KEY, n INT);
    CREATE TRIGGER up AFTER INSERT ON sales BEGIN
        INSERT INTO total VALUES (new.item, 1) ON CONFLICT DO UPDATE SET n = total.n + 1; END;
    CREATE TRIGGER down AFTER DELETE ON sales BEGIN UPDATE "total" SET "n" = "n" - 1; END;
"""


def register(title: str, mail: str) -> str:
    return f"""
        INSERT INTO users VALUES (NULL, 'alex', '{mail}', 'before {title}');
        INSERT INTO posts VALUES (NULL, last_insert_rowid(), '{title}');
        INSERT INTO likes VALUES (last_insert_rowid(), 'fan of {title}');
    """


@pytest.mark.parametrize("key", ["id INTEGER PRIMARY KEY AUTOINCREMENT,", "saleId INTEGER PRIMARY KEY,", ""])
def test_equal_sales_of_three_devices_are_three(tmp_path: Path, key: str) -> None:
    devices = share(tmp_path, f"CREATE TABLE sales ({key} item TEXT)", 3)
    for device in devices:
        device.write(SELL)
    assert converged(devices, "SELECT item FROM sales") == [("coffee",)] * 3


def test_an_equal_entry_of_another_device_is_not_taken_for_a_lost_request(tmp_path: Path) -> None:
    ann, bob = devices = share(tmp_path, SALES)

    def lose(*_: object) -> None:
        raise AnswerLost

    with pytest.MonkeyPatch.context() as patch, pytest.raises(AnswerLost):
        patch.setattr(bob.group, "submit", lose)
        bob.send(SELL)
    ann.send(SELL)
    assert converged(devices, "SELECT * FROM sales") == [(1, "coffee"), (2, "coffee")]


@pytest.mark.parametrize(("answer", "copies"), [("same_rows", 1), ("distinct_rows", 2)])
@pytest.mark.parametrize(
    ("schema", "script", "count"),
    [
        ("CREATE TABLE sales (year INTEGER PRIMARY KEY)", "INSERT INTO sales VALUES (26)", 1),
        ("CREATE TABLE sales (id INTEGER PRIMARY KEY)", "INSERT INTO sales VALUES (918273)", 1),
        (SALES, f"BEGIN; {SELL * 100} COMMIT", 100),
        (
            f"{SALES} CREATE TABLE schema_migrations (version PRIMARY KEY)",
            f"{SELL} INSERT INTO schema_migrations VALUES (1)",
            1,
        ),
    ],
    ids=["natural key", "external id", "import", "data migration"],
)
def test_equal_rows_that_may_be_copies_need_a_declaration(
    tmp_path: Path, *, schema: str, script: str, count: int, answer: str, copies: int
) -> None:
    ann, bob = devices = share(tmp_path, schema)
    ann.send(script)
    with pytest.raises(DeclarationNeededError, match=r"--same-rows sales .* --distinct-rows sales"):
        bob.send(script)
    with pytest.raises(SyncError, match="rows sale: name one of the tables sales"):
        bob.send(**{answer: ["sale"]})
    bob.send(**{answer: ["sales"]})
    assert converged(devices, "SELECT count(*) FROM sales") == [(count * copies,)]


def test_a_table_that_allows_one_row_merges_its_values(tmp_path: Path) -> None:
    ann, bob = devices = share(tmp_path, "CREATE TABLE settings (id INTEGER PRIMARY KEY CHECK (id = 1), theme)")
    ann.send("INSERT INTO settings VALUES (1, 'dark')")
    assert [one.dropped for one in bob.send("INSERT INTO settings VALUES (1, 'light')").conflicts] == ["dark"]
    assert converged(devices, "SELECT * FROM settings") == [(1, "light")]


def test_rows_are_renumbered_although_the_highest_number_is_taken(tmp_path: Path) -> None:
    devices = share(tmp_path, f"CREATE TABLE t (id INTEGER PRIMARY KEY, v); INSERT INTO t VALUES ({2**63 - 1}, 0)")
    for value, device in enumerate(devices, 1):
        device.write(f"INSERT INTO t VALUES (1, {value})")
    assert converged(devices, "SELECT v FROM t") == [(0,), (1,), (2,)]


def test_a_post_is_not_given_to_another_user_of_the_same_name(tmp_path: Path) -> None:
    ann, bob = devices = share(tmp_path, BLOG.format(""))
    ann.send(register("A", "a@example.org"))
    user, author = (one for one in bob.send(register("B", "b@example.org")).conflicts if one.dropped)
    assert (user.dropped["mail"], author.column, author.dropped) == ("b@example.org", "author", user.dropped["id"])
    assert converged(devices, POSTS) == [("A", "a@example.org"), ("B", None)]


def test_rows_that_require_a_user_who_is_left_out_are_listed_with_that_user(tmp_path: Path) -> None:
    ann, bob = devices = share(tmp_path, BLOG.format("NOT NULL"))
    ann.send(register("A", "a@example.org"))
    user, post, like = (one.dropped for one in bob.send(register("B", "b@example.org")).conflicts if one.dropped)
    assert (post["title"], post["author"], like["post"]) == ("B", user["id"], post["id"])
    assert converged(devices, POSTS) == [("A", "a@example.org")]
    assert converged(devices, "PRAGMA foreign_key_check") == []


def test_a_reference_by_name_is_not_given_to_another_user(tmp_path: Path) -> None:
    devices = share(
        tmp_path,
        "CREATE TABLE users (id INTEGER PRIMARY KEY, name UNIQUE, mail);"
        "CREATE TABLE posts (title PRIMARY KEY, author REFERENCES users (NAME))",
    )
    for name, device in zip("AB", devices, strict=True):
        device.write(f"INSERT INTO users VALUES (1, 'alex', '{name}'); INSERT INTO posts VALUES ('{name}', 'alex')")
    assert converged(devices, "SELECT * FROM posts") == [("A", "alex"), ("B", None)]


@pytest.mark.parametrize("migration", ["", "ALTER TABLE users ADD COLUMN bio"])
@pytest.mark.parametrize(("mail", "same_rows"), [("a@example.org", []), ("b@example.org", ["users"])])
def test_the_same_user_of_two_devices_has_both_posts(
    tmp_path: Path, mail: str, same_rows: list[str], migration: str
) -> None:
    ann, bob = devices = share(tmp_path, BLOG.format("NOT NULL"))
    cy = "INSERT INTO users (name) VALUES ('cy');"
    ann.send(register("A", "a@example.org") + cy + migration)
    conflicts = bob.send(cy + register("B", mail), same_rows=same_rows).conflicts
    assert {one.key: one.new_key for one in conflicts if "same row" in one.what} == {(1,): (2,), (2,): (1,)}
    assert converged(devices, POSTS) == [("A", mail), ("B", mail)]


def test_equal_rows_outside_a_partial_unique_index_are_two(tmp_path: Path) -> None:
    devices = share(tmp_path, f"{SALES} CREATE UNIQUE INDEX once ON sales (item) WHERE item != 'coffee'")
    for device in devices:
        device.write(f"{SELL} INSERT INTO sales (item) VALUES ('the shop')")
    assert converged(devices, "SELECT item FROM sales") == [("coffee",), ("coffee",), ("the shop",)]


def test_a_counter_of_triggers_has_the_changes_of_all_devices(tmp_path: Path) -> None:
    devices = share(tmp_path, COUNTED, 3)
    for script, total in ((SELL, 3), (SELL * 2, 9), ("DELETE FROM sales WHERE id = 1", 8)):
        for device in devices:
            device.write(script)
        assert converged(devices, "SELECT n, (SELECT count(*) FROM sales) FROM total") == [(total, total)]


def test_an_aggregate_that_triggers_computed_on_both_sides_is_listed(tmp_path: Path) -> None:
    ann, bob = share(
        tmp_path,
        f"{SALES} CREATE TABLE total (n); INSERT INTO total VALUES (0);"
        "CREATE TRIGGER up AFTER INSERT ON sales BEGIN UPDATE total SET n = (SELECT count(*) FROM sales); END",
    )
    ann.send(SELL)
    assert [one.column for one in bob.send(SELL).conflicts if "check it" in one.what] == ["n"]


@pytest.mark.parametrize("snapshot_entries", [1, 1000])
def test_autoincrement_gives_no_number_twice(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, snapshot_entries: int
) -> None:
    monkeypatch.setattr(sync, "SNAPSHOT_ENTRIES", snapshot_entries)
    ann, bob = share(tmp_path, f"{SALES} {SELL} DELETE FROM sales")
    bob.send(SELL)
    bob.send("DELETE FROM sales")
    for device in (ann, Device(tmp_path / "new", ann.group)):
        device.file.sync()
        device.write(SELL)
        assert device.read("SELECT id FROM sales") == [(3,)]


@pytest.mark.parametrize("order", [1, -1])
@pytest.mark.parametrize(
    ("script", "expected"),
    [
        ("UPDATE log SET done = 1 WHERE t = 'b'", "b1 c0 d0"),
        ("UPDATE log SET done = 1 WHERE t = 'a'", "a1 b0 c0 d0"),
        ("DELETE FROM log WHERE t = 'c'; VACUUM", "b0 d0"),
        ("INSERT INTO log VALUES ('d', 0)", "b0 c0 d0 d0"),
    ],
)
def test_a_vacuum_does_not_move_changes_to_other_rows(tmp_path: Path, order: int, script: str, expected: str) -> None:
    ann, bob = devices = share(
        tmp_path, "CREATE TABLE log (t, done); INSERT INTO log VALUES ('a', 0), ('b', 0), ('c', 0), ('d', 0)"
    )
    ann.write("DELETE FROM log WHERE t = 'a'; VACUUM")
    bob.write(script)
    assert [row for (row,) in converged(devices[::order], "SELECT t || done FROM log")] == expected.split()
