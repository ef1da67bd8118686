"""Brings a file with its rows to another schema, in the same way on every device.

Columns keep their values by their names; new ones get their defaults. Must not know: groups.
"""

from __future__ import annotations

import apsw

from anvil.personaldb.format.full_text import detach_full_text
from anvil.personaldb.format.schema import NotShareable, Schema, make_schema, set_numbers, tables_of
from anvil.personaldb.format.values import name_of

_FORMER = "_anvil_former"


def convert(database: apsw.Connection, old: Schema, new: Schema, *, only_tables: bool = False) -> None:
    """The main file, in a transaction of the caller's. Raises `NotShareable`."""
    gone = set(old.statements) - set(new.statements)
    coming = set(new.statements) - set(old.statements)
    rebuilt = {name for kind, name, _ in gone | coming if kind == "table"}
    detach_full_text(database)
    database.execute("PRAGMA legacy_alter_table = ON")  # others that name a table go on meaning the new one
    try:
        for kind in () if only_tables else ("trigger", "view", "index"):
            for found, name, _ in old.statements:
                if found == kind:
                    database.execute(f"DROP {kind} IF EXISTS main.{name_of(name)}")
        former = tables_of(database)
        for name in sorted(rebuilt):
            statement = next((one for one in new.statements if one[:2] == ("table", name)), None)
            if name not in former:
                _make(database, new, statement)
            elif statement is None:
                database.execute(f"DROP TABLE main.{name_of(name)}")
            else:
                database.execute(f"ALTER TABLE main.{name_of(name)} RENAME TO {_FORMER}")
                _make(database, new, statement)
                _move(database, name, former[name].columns)
        if not only_tables:
            make_schema(database, new, ("index", "view", "trigger"))
        set_numbers(database, new)
    finally:
        database.execute("PRAGMA legacy_alter_table = OFF")


def _make(database: apsw.Connection, new: Schema, statement: tuple[str, str, str] | None) -> None:
    assert statement is not None, "it is in one of the two"
    make_schema(database, Schema((statement,), new.user_version, new.application_id), ("table",))


def _move(database: apsw.Connection, name: str, former: tuple[str, ...]) -> None:
    columns = [column for column in tables_of(database)[name].columns if column in former]
    names = ", ".join(map(name_of, columns))
    try:
        database.execute(f"INSERT OR ABORT INTO main.{name_of(name)} ({names}) SELECT {names} FROM main.{_FORMER}")
    except apsw.ConstraintError as error:
        raise NotShareable(
            f"rows of the table {name!r} do not fit its new schema ({error}): give new columns a DEFAULT"
        ) from error
    database.execute(f"DROP TABLE main.{_FORMER}")
