"""Parse the statements that create virtual tables and the triggers that fill them. Does not use SQLite."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from functools import lru_cache
from typing import Final, NamedTuple

from anvil.personaldb.format.errors import NotShareable
from anvil.personaldb.format.sql_text import split_list, tokenize, unquoted

ROWID_NAMES: Final = frozenset(("rowid", "_rowid_", "oid", "docid"))

_FTS3_INDEX: Final = ("segments", "segdir", "docsize", "stat")
_INDEX_SUFFIXES: Final = {"fts3": _FTS3_INDEX, "fts4": _FTS3_INDEX, "fts5": ("data", "idx", "docsize", "config")}
_FTS3_TOKENIZERS: Final = ("simple", "porter", "unicode61")
_TOKENIZERS: Final = {
    "fts3": _FTS3_TOKENIZERS,
    "fts4": _FTS3_TOKENIZERS,
    "fts5": ("unicode61", "ascii", "porter", "trigram"),
}
_STATELESS_MODULES: Final = ("fts5vocab", "fts4aux", "fts3tokenize")


@dataclass(frozen=True, slots=True)
class VirtualTable:
    """A full-text table, or a table without data of its own that reads one (such as `fts5vocab`)."""

    name: str
    module: str
    sql: str
    columns: tuple[str, ...] = ()
    external_content: str | None = None
    """The table or view that has the text, if the full-text table does not store it."""
    content_rowid: str = "rowid"

    @property
    def has_index(self) -> bool:
        return self.module in _INDEX_SUFFIXES

    @property
    def own_content(self) -> str | None:
        """The shadow table in which the full-text table stores its text. It is synced like an ordinary table."""
        return f"{self.name}_content" if self.has_index and self.external_content is None else None

    @property
    def index_tables(self) -> tuple[str, ...]:
        """The shadow tables that hold the index. They are never synced."""
        return tuple(f"{self.name}_{suffix}" for suffix in _INDEX_SUFFIXES.get(self.module, ()))

    def stored_column(self, column: str) -> str | None:
        """Return the name that a column has in `own_content`, or None if there is no such column."""
        is_fts5 = self.module == "fts5"
        for index, name in enumerate(self.columns):
            if name.lower() == column.lower():
                return f"c{index}" if is_fts5 else f"c{index}{name}"
        if column.lower() in ROWID_NAMES:
            return "id" if is_fts5 else "docid"
        return None


class CopiedColumn(NamedTuple):
    """A column of an ordinary table that a trigger copies to a column of a full-text table."""

    table: str
    source: str
    target: str


def is_virtual(sql: str) -> bool:
    """Return whether a statement from `sqlite_schema`, where SQLite normalises the first words, is a virtual table."""
    return sql.startswith("CREATE VIRTUAL TABLE ")


@lru_cache(maxsize=256)
def parse_virtual_table(name: str, sql: str) -> VirtualTable:
    """Parse a `CREATE VIRTUAL TABLE` statement. Raise `NotShareable` unless every device can rebuild the table."""
    module, arguments = _module_and_arguments(name, sql)
    if module in _STATELESS_MODULES:
        return VirtualTable(name, module, sql)
    if module not in _INDEX_SUFFIXES:
        raise NotShareable(
            f"the table {name!r} is virtual and uses the module {module!r}. Only full-text tables (fts3, fts4, fts5) "
            "can be rebuilt on other devices: move this table to a file that is not shared"
        )
    columns: list[str] = []
    options: dict[str, str] = {}
    for first, *rest in filter(None, arguments):
        is_option = rest[:1] == ["="] and module != "fts3"
        if is_option or (module != "fts5" and first.lower() == "tokenize" and rest):
            options[first.lower()] = " ".join(unquoted(word) for word in rest if word != "=")
        else:
            columns.append(unquoted(first))
    _check_options(name, module, options)
    content = options.get("content")
    if not columns and content is None:
        columns = ["content"]  # This is the default column of FTS3 and FTS4.
    return VirtualTable(name, module, sql, tuple(columns), content, options.get("content_rowid", "rowid"))


def copied_columns(table: VirtualTable, trigger_sql: str) -> Iterator[CopiedColumn]:
    """Yield the columns that a trigger inserts unchanged (as `new.COLUMN`) into a full-text table."""
    tokens = tokenize(trigger_sql)
    words = [token.lower() for token in tokens]
    if "on" not in words[:-3]:
        return
    index = words.index("on") + 1
    source_table = unquoted(tokens[index + 2 if tokens[index + 1] == "." else index])
    for index, word in enumerate(words[:-3]):
        if word != "into" or unquoted(words[index + 1]) != table.name.lower():
            continue
        targets, start = list(table.columns), index + 2
        if tokens[start] == "(":
            names, start = split_list(tokens, start + 1)
            targets, start = [unquoted("".join(name)) for name in names], start + 1
        values, _ = split_list(tokens, start + (2 if words[start : start + 1] == ["values"] else 1))
        for target, value in zip(targets, values, strict=False):
            if len(value) == 3 and unquoted(value[0]).lower() == "new" and value[1] == ".":
                yield CopiedColumn(source_table, unquoted(value[2]), target)


def _module_and_arguments(name: str, sql: str) -> tuple[str, list[list[str]]]:
    """Return the module and the arguments of a CREATE VIRTUAL TABLE statement.

    Raises `NotShareable` unless `sql` is one statement that creates the table `name`, since it may come from another
    device.
    """
    tokens = tokenize(sql)
    if is_virtual(sql) and len(tokens) > 5 and unquoted(tokens[3]) == name and tokens[4].lower() == "using":
        arguments, end = split_list(tokens, 7, ends=(")",))
        if len(tokens) == 6 or (tokens[6] == "(" and end == len(tokens) - 1):
            return unquoted(tokens[5]).lower(), arguments
    raise NotShareable(f"the virtual table {name!r} is not created by a single CREATE VIRTUAL TABLE statement")


def _check_options(name: str, module: str, options: dict[str, str]) -> None:
    if options.get("content") == "":
        raise NotShareable(
            f"the full-text table {name!r} is contentless (content=''), so other devices have no text to rebuild its "
            "index from: create it with content='TABLE', or without the content option"
        )
    if function := options.get("compress") or options.get("uncompress"):
        raise NotShareable(
            f"the full-text table {name!r} compresses its text with the function {function!r}, which only its program "
            "has: create it without the options compress and uncompress"
        )
    words = [unquoted(token).lower() for token in tokenize(options.get("tokenize", ""))]
    while module == "fts5" and words[:1] == ["porter"]:  # The porter tokenizer wraps the one that follows it.
        del words[0]
    if words and words[0] not in _TOKENIZERS[module]:
        raise NotShareable(
            f"the full-text table {name!r} uses the tokenizer {words[0]!r}, which only its program has, so other "
            f"devices cannot rebuild its index: use one of {', '.join(_TOKENIZERS[module])}"
        )
