"""The structure of a schema's tables, independent of how their statements are spelled."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import closing
from dataclasses import dataclass
from functools import lru_cache
from typing import Final, NamedTuple

import apsw

from anvil.personaldb.format.errors import NotShareable
from anvil.personaldb.format.schema import ROW_NUMBER, SqliteSchema, SqliteTable, make_schema, tables_of
from anvil.personaldb.format.sql_text import split_list, tokenize
from anvil.personaldb.format.values import quote_identifier

_AFFINITIES: Final = (
    ("INT", ("INT",)),
    ("TEXT", ("CHAR", "CLOB", "TEXT")),
    ("BLOB", ("BLOB",)),
    ("REAL", ("REAL", "FLOA", "DOUB")),
)
"""SQLite's rules for the affinity of a declared type, in the order in which they apply."""


class ColumnLayout(NamedTuple):
    declared_type: str
    affinity: str
    """A type name that has the column's affinity."""
    not_null: bool
    default: str | None
    """The SQL of the DEFAULT clause."""

    @property
    def has_volatile_default(self) -> bool:
        """Whether the default may differ between evaluations, like CURRENT_TIMESTAMP or a function call."""
        tokens = [token.lower() for token in tokenize(self.default or "")]
        return "(" in tokens[1:] or any(token.startswith("current_") for token in tokens)


class ForeignKey(NamedTuple):
    columns: tuple[str, ...]
    parent: str
    targets: tuple[str, ...]
    """The referenced columns. Empty if the key refers to the parent's primary key."""
    on_update: str
    on_delete: str


@dataclass(frozen=True, slots=True)
class TableLayout:
    name: str
    sql: str
    table: SqliteTable
    columns: Mapping[str, ColumnLayout]
    """The columns that changesets have, in their order."""
    foreign_keys: tuple[ForeignKey, ...]
    unique_constraints: tuple[tuple[str, ...], ...]
    indexes: tuple[tuple[str, str, str], ...]
    """The schema's statements for the indexes of this table."""
    unique_indexes: tuple[tuple[str, ...], ...]
    """The columns of each unique index. An expression has the empty name."""
    without_rowid: bool
    autoincrement: bool

    @property
    def key(self) -> tuple[str, ...]:
        return tuple(self.table.columns[place] for place in self.table.key)

    @property
    def value_columns(self) -> tuple[str, ...]:
        """The columns outside the primary key."""
        return tuple(name for name in self.columns if name not in self.key)

    def relaxed_sql(self, *, volatile_defaults: bool = False) -> str:
        """Return a statement for this table without UNIQUE, CHECK and NOT NULL, and without generated columns.

        Such a table can hold rows that a data migration has yet to make valid.
        """
        lines = []
        for name, column in self.columns.items():
            if name == ROW_NUMBER:
                continue
            line = f"{quote_identifier(name)} {column.affinity}"
            if self.table.integer_key and (name,) == self.key:
                line = f"{quote_identifier(name)} INTEGER PRIMARY KEY" + " AUTOINCREMENT" * self.autoincrement
            elif column.default is not None and (volatile_defaults or not column.has_volatile_default):
                line += f" DEFAULT {column.default}"
            lines.append(line)
        if not self.table.integer_key:
            lines.append(f"PRIMARY KEY ({_column_list(self.key)})")
        for columns, parent, targets, on_update, on_delete in self.foreign_keys:
            if set(columns) <= self.columns.keys():
                target = quote_identifier(parent) + (f" ({_column_list(targets)})" if targets else "")
                actions = f"ON UPDATE {on_update} ON DELETE {on_delete}"
                lines.append(f"FOREIGN KEY ({_column_list(columns)}) REFERENCES {target} {actions}")
        return (
            f"CREATE TABLE {quote_identifier(self.name)} ({', '.join(lines)})" + " WITHOUT ROWID" * self.without_rowid
        )


SchemaLayout = Mapping[str, TableLayout]


def layout_of(schema: SqliteSchema) -> SchemaLayout:
    """Return the tables of a schema by name. Raise `NotShareable` if they cannot be created."""
    return _layout(tuple(statement for statement in schema.statements if statement[0] in ("table", "index")))


@lru_cache(maxsize=16)
def _layout(statements: tuple[tuple[str, str, str], ...]) -> SchemaLayout:
    with closing(apsw.Connection(":memory:")) as database:
        make_schema(database, SqliteSchema(statements, 0, 0))
        tables = tables_of(database)
        texts = {name: sql for kind, name, sql in statements if kind == "table"}
        if texts.keys() != tables.keys():
            raise MisnamedTableError(
                f"the schema lists other tables than its statements create: {', '.join(sorted(texts.keys() ^ tables))}"
            )
        indexes = {statement[1]: statement for statement in statements if statement[0] == "index"}
        return {name: _table_layout(database, name, texts[name], table, indexes) for name, table in tables.items()}


class MisnamedTableError(NotShareable):
    """A schema lists a table under another name than its statement gives it."""


def _table_layout(
    database: apsw.Connection, name: str, sql: str, table: SqliteTable, indexes: Mapping[str, tuple[str, str, str]]
) -> TableLayout:
    ((without_rowid, is_strict),) = database.execute("SELECT wr, strict FROM pragma_table_list(?)", (name,))
    declared = {
        column: ColumnLayout(kind, _affinity(kind, is_strict=is_strict), bool(not_null), _default(default))
        for column, kind, not_null, default in database.execute(
            'SELECT name, type, "notnull", dflt_value FROM pragma_table_info(?)', (name,)
        )
    }
    listed = list(database.execute('SELECT name, "unique", origin FROM pragma_index_list(?) ORDER BY name', (name,)))

    def unique_columns(wanted_origin: str) -> tuple[tuple[str, ...], ...]:
        query = "SELECT coalesce(name, '') FROM pragma_index_info(?) ORDER BY seqno"
        names = [index for index, is_unique, origin in listed if is_unique and origin == wanted_origin]
        return tuple(tuple(column for (column,) in database.execute(query, (index,))) for index in names)

    return TableLayout(
        name,
        sql,
        table,
        {column: declared.get(column, ColumnLayout("INTEGER", "INT", True, None)) for column in table.columns},
        tuple(_foreign_keys(database, name)),
        unique_columns("u"),
        tuple(indexes[index] for index, _, _ in listed if index in indexes),
        unique_columns("c"),
        bool(without_rowid),
        any(token.lower() == "autoincrement" for token in tokenize(sql)),
    )


def _foreign_keys(database: apsw.Connection, name: str) -> Iterator[ForeignKey]:
    query = 'SELECT id, "from", "table", "to", on_update, on_delete FROM pragma_foreign_key_list(?) ORDER BY id, seq'
    grouped: dict[int, list[list[str]]] = {}
    for number, *row in database.execute(query, (name,)):
        grouped.setdefault(number, []).append(row)
    for rows in grouped.values():
        columns, parents, targets, on_update, on_delete = zip(*rows, strict=True)
        yield ForeignKey(columns, parents[0], tuple(filter(None, targets)), on_update[0], on_delete[0])


def _affinity(declared_type: str, *, is_strict: bool) -> str:
    upper = declared_type.upper()
    if not upper or (is_strict and upper == "ANY"):
        return "BLOB"
    return next((name for name, parts in _AFFINITIES if any(part in upper for part in parts)), "NUMERIC")


def _default(text: str | None) -> str | None:
    """Restore the parentheses that SQLite removes from an expression."""
    if text is None or text.upper() == "NULL":
        return None
    return text if len(tokenize(text)) == 1 or text[:2].lower() == "x'" else f"({text}\n)"


def definitions(sql: str) -> tuple[list[list[str]], list[str]]:
    """Return the tokens of each column and constraint of a CREATE TABLE statement, and those of its options."""
    tokens = tokenize(sql)
    if "(" not in tokens:
        return [], []
    items, end = split_list(tokens, tokens.index("(") + 1, ends=(")",))
    return items, tokens[end + 1 :]


def _column_list(columns: tuple[str, ...]) -> str:
    return ", ".join(map(quote_identifier, columns))


def same_key(table: TableLayout, one: str, other: str) -> str:
    """Return the SQL condition that two rows have the same primary key."""
    return " AND ".join(f"{one}.{column} = {other}.{column}" for column in map(quote_identifier, table.key))


def same_row(table: TableLayout, one: str, other: str) -> str:
    values = (
        f"{one}.{column} IS {other}.{column} COLLATE BINARY" for column in map(quote_identifier, table.value_columns)
    )
    return " AND ".join([same_key(table, one, other), *values])
