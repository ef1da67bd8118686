"""A number that two devices have changed or chosen gets the right value, or the sync stops and asks."""

from __future__ import annotations

from pathlib import Path

import pytest

pytest.importorskip("apsw")

from anvil.personaldb.engine.errors import DeclarationNeededError, SyncError
from tests.support.programs.shared_files import converged, share

STOCK = "CREATE TABLE stock (item TEXT PRIMARY KEY, n, note); INSERT INTO stock VALUES ('tea', 10, '');"
SELL = "UPDATE stock SET n = n - 1;"


@pytest.mark.parametrize(("answer", "left"), [("counters", 8), ("same_values", 9)])
@pytest.mark.parametrize(
    "also",
    ["", "UPDATE stock SET n = n + 0.0, note = 'sold'", "ALTER TABLE stock ADD COLUMN shelf"],
    ids=["alone", "as a fraction", "with a migration"],
)
def test_equal_changes_of_a_number_stop_the_sync(tmp_path: Path, answer: str, left: int, also: str) -> None:
    ann, bob = devices = share(tmp_path, STOCK)
    ann.send(SELL + also)
    entries = len(ann.group.log)
    with pytest.raises(DeclarationNeededError, match=r"--counter stock\.n gives 8, --same-value stock\.n gives 9"):
        bob.send(SELL)
    assert (len(ann.group.log), bob.read("SELECT * FROM stock")) == (entries, [("tea", 9, "")])
    bob.send(**{answer: ["stock.n"]})
    assert converged(devices, "SELECT n FROM stock") == [(left,)]


def test_a_declared_counter_has_all_changes(tmp_path: Path) -> None:
    devices = share(tmp_path, STOCK, count=3)
    for sold, device in enumerate(devices, 1):
        device.write(f"UPDATE stock SET n = n - {sold}; INSERT INTO stock VALUES ('rice', 5, '')")
    for device in devices:
        device.send(counters=["stock.n"])
    assert converged(devices, "SELECT item, n FROM stock") == [("rice", 15), ("tea", 4)]


@pytest.mark.parametrize("order", [1, -1])
def test_the_program_may_change_a_counter_of_triggers_itself(tmp_path: Path, order: int) -> None:
    trigger = f"CREATE TABLE sales (item); CREATE TRIGGER sold AFTER INSERT ON sales BEGIN {SELL} END"
    ann, bob = share(tmp_path, STOCK + trigger)
    first, second = (SELL, "INSERT INTO sales VALUES ('tea')")[::order]
    ann.send(first)
    with pytest.raises(DeclarationNeededError, match=r"--counter stock\.n"):
        bob.send(second)


def test_equal_flags_times_and_texts_are_one_change(tmp_path: Path) -> None:
    tasks = "CREATE TABLE tasks (done INT, shown BOOL, updated_at INT, state); INSERT INTO tasks VALUES (0, 1, 5, '1')"
    devices = share(tmp_path, tasks)
    for device in devices:
        assert not device.send("UPDATE tasks SET done = 1, shown = 0, updated_at = 6, state = '2'").conflicts
    assert converged(devices, "SELECT * FROM tasks") == [(1, 0, 6, "2")]


@pytest.mark.parametrize("name", ["stock", "stock.m", "stock.item"])
def test_a_mistaken_counter_is_refused(tmp_path: Path, name: str) -> None:
    ann, _ = share(tmp_path, STOCK)
    with pytest.raises(SyncError, match=f"--counter {name}: write TABLE.COLUMN"):
        ann.send(counters=[name])


@pytest.mark.parametrize(
    ("answer", "rows"), [("same_rows", [(2024, "B")]), ("distinct_rows", [(2024, "A"), (2025, "B")])]
)
def test_a_key_that_is_data_changes_only_on_request(tmp_path: Path, answer: str, rows: list[tuple[int, str]]) -> None:
    ann, bob = devices = share(tmp_path, "CREATE TABLE plans (year INTEGER PRIMARY KEY, goal)")
    ann.send("INSERT INTO plans VALUES (2024, 'A')")
    with pytest.raises(DeclarationNeededError, match="different rows to plans with the year 2024"):
        bob.send("INSERT INTO plans VALUES (2024, 'B')")
    assert bob.send(**{answer: ["plans"]}).conflicts
    assert converged(devices, "SELECT * FROM plans") == rows
