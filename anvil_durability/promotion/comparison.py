"""Finds the rows that a superseded database has changed since a promotion. The work is done in the global database."""

# ruff: noqa: S608 - the statements are built from constants

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, Final, NamedTuple

from django.db import connection
from django.db.models import Model
from psycopg import sql
from psycopg.types.json import Jsonb, JsonbLoader

from anvil_durability.backup.rows.snapshot import Connection
from anvil_durability.backup.rows.tables import dump_query, load
from anvil_durability.promotion.subjects import SUBJECTS, Subject
from anvil_durability.snapshots.introspection import has_table
from control.models import DeletedName, EncryptionKeyVersion

Row = dict[str, Any]

_ALL: Final = (*SUBJECTS, Subject(DeletedName), Subject(EncryptionKeyVersion))
_CREATE: Final = """
    CREATE TEMPORARY TABLE former_row (table_name text, key jsonb, state jsonb) ON COMMIT DROP;
    CREATE TEMPORARY TABLE base_row (table_name text, key jsonb, digests jsonb) ON COMMIT DROP
    """
_HASH: Final = "left(encode(sha256(convert_to(value::text, 'UTF8')), 'hex'), 16)"
_BASE: Final = "SELECT table_name, key, digests FROM control_promotedrow WHERE generation = {}"
_GIVEN_ROWS: Final = "jsonb_array_elements(%(rows)s) AS given"
_CHANGES: Final = """
    SELECT key, base.digests, theirs.state, theirs.digests, ours.state, ours.digests
    FROM (SELECT key, digests FROM base_row WHERE table_name = '{table}') base
        FULL JOIN (SELECT key, state, {digests} AS digests FROM former_row WHERE table_name = '{table}') theirs
            USING (key)
        LEFT JOIN (SELECT key, state, {digests} AS digests FROM ({rows}) AS r) ours USING (key)
    WHERE (theirs.digests @> base.digests) IS NOT TRUE AND coalesce(theirs.state, ours.state) IS NOT NULL
    ORDER BY key
    """


class Change(NamedTuple):
    subject: Subject
    theirs: Row | None
    """The row of the superseded database, or None if that has deleted it."""
    ours: Row | None
    key: list[Any]
    base: Row | None
    """The hashes of the row's columns at the promotion, or None if it did not exist."""
    changed_there: frozenset[str]
    changed_here: frozenset[str]

    @property
    def is_new(self) -> bool:
        return self.base is None

    @property
    def row(self) -> Row:
        return self.ours or self.theirs or {}


def record_base(generation: int) -> None:
    """Record the present rows of the global database as those of a promotion."""
    for subject in SUBJECTS:
        _run(
            "INSERT INTO control_promotedrow (generation, table_name, key, digests) "
            f"SELECT {generation:d}, '{subject.table}', key, {_digests(subject)} FROM ({_rows(subject)}) AS r"
        )


def replace_base_rows(generation: int, rows: Sequence[tuple[str, list[Any], Row | None]]) -> None:
    """Replace the hashes of some rows, each given with its table and key. None stands for a row that did not exist."""
    parameters = {"generation": generation, "rows": Jsonb(rows)}
    _run(
        f"DELETE FROM control_promotedrow USING {_GIVEN_ROWS} "
        "WHERE (generation, table_name, key) = (%(generation)s, given ->> 0, given -> 1)",
        parameters,
    )
    _run(
        "INSERT INTO control_promotedrow (generation, table_name, key, digests) "
        f"SELECT %(generation)s, given ->> 0, given -> 1, given -> 2 FROM {_GIVEN_ROWS} WHERE given -> 2 <> 'null'",
        parameters,
    )


def fetch(former: Connection) -> None:
    """Copy the former database's rows into temporary tables of the running transaction."""
    _run(_CREATE)
    former.execute("SET LOCAL TIME ZONE 'UTC'")  # Django's sessions, in which the hashes were made, have this one.
    selections = [
        f"SELECT '{each.table}', * FROM ({_rows(each)}) AS r" for each in _ALL if has_table(former, each.table)
    ]
    rows = dump_query(former, sql.SQL(" UNION ALL ".join(selections)))
    load(connection.connection, "former_row", ("table_name", "key", "state"), rows)
    _run("CREATE INDEX ON former_row (table_name, (state -> 'id')); ANALYZE former_row")


def fetch_base(generation: int, source: Connection | None) -> bool:
    """Compare with the rows of a promotion of `source`, or else of the global database. Return whether any are left."""
    query = _BASE.format(int(generation))
    if source is None:
        _run(f"INSERT INTO base_row {query}")
    else:
        load(connection.connection, "base_row", ("table_name", "key", "digests"), dump_query(source, sql.SQL(query)))
    _run("ANALYZE base_row")
    return bool(_run("SELECT FROM base_row LIMIT 1").rowcount)


def expect_rows(generation: int | None) -> None:
    """Without a base, make `changes` yield what the former database lacks of a promotion's rows, or else of ours."""
    query = "INSERT INTO base_row SELECT table_name, key FROM control_promotedrow WHERE generation = %s"
    if not _run(query, [generation]).rowcount:
        for subject in SUBJECTS:
            _run(f"INSERT INTO base_row SELECT '{subject.table}', key FROM ({_rows(subject)}) AS r")
    _run("ANALYZE base_row")


def changes(subject: Subject) -> Iterator[Change]:
    query = _CHANGES.format(table=subject.table, digests=_digests(subject), rows=_rows(subject))
    for key, base, theirs, their_digests, ours, our_digests in _run(query):
        changed = (_differing(base, their_digests), _differing(base, our_digests))
        yield Change(subject, theirs, ours, key, base, *changed)


def former_rows(model: type[Model], **values: object) -> list[Row]:
    """Return those rows of the former database that have the values."""
    query = "SELECT state FROM former_row WHERE table_name = %(table)s AND state @> %(values)s"
    parameters = {"table": model._meta.db_table, "values": Jsonb(values), "id": Jsonb(values.get("id"))}
    return [row for (row,) in _run(query + (" AND state -> 'id' = %(id)s" if "id" in values else ""), parameters)]


def base_ids(model: type[Model]) -> set[Any]:
    return {pk for (pk,) in _run("SELECT key -> 0 FROM base_row WHERE table_name = %s", [model._meta.db_table])}


def _differing(base: Row | None, digests: Row | None) -> frozenset[str]:
    """Return the changed columns. One that a later version has added counts as unchanged."""
    if base is None or digests is None:
        return frozenset(digests or ())
    return frozenset(name for name, digest in digests.items() if base.get(name, digest) != digest)


def _rows(subject: Subject) -> str:
    key = ", ".join(f't."{name}"' for name in subject.key)
    return f"SELECT jsonb_build_array({key}) AS key, to_jsonb(t) || {subject.extra} AS state FROM {subject.table} t"


def _digests(subject: Subject) -> str:
    compared = {name for aspect in subject.aspects for name in aspect.columns}
    companions = {name for aspect in subject.aspects for name in aspect.companions} - compared
    names = compared if subject.is_topology else {"id", "created_at", *subject.key, *subject.ignored, *companions}
    return f"""(
        SELECT coalesce(jsonb_object_agg(name, {_HASH}), '{{}}')
        FROM jsonb_each(state) AS field (name, value)
        WHERE {"" if subject.is_topology else "NOT"} name = ANY ('{{{",".join(sorted(names))}}}'))"""


def _run(statement: str, parameters: Any = None) -> Any:
    """Run a statement in Django's transaction. Its cursors would leave JSON undecoded."""
    cursor = connection.connection.cursor()
    cursor.adapters.register_loader("jsonb", JsonbLoader)
    with connection.wrap_database_errors:
        return cursor.execute(statement, parameters)
