"""Finds the columns in which triggers count or summarize rows. Equal changes to them are not the same change."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from anvil.personaldb.format.layout import layout_of
from anvil.personaldb.format.lineage import QualifiedName
from anvil.personaldb.format.schema import SqliteSchema
from anvil.personaldb.format.sql_text import split_list, tokenize, unquoted

_AGGREGATES: Final = frozenset(("count", "sum", "total", "avg", "group_concat", "json_group_array"))


class TriggerColumn(NamedTuple):
    sources: frozenset[str]
    """The tables whose triggers write the column."""
    is_counter: bool
    """Whether all triggers add to the column or subtract from it. Otherwise at least one computes an aggregate."""


def trigger_columns(schema: SqliteSchema) -> Mapping[QualifiedName, TriggerColumn]:
    layout = layout_of(schema)
    tables = {name.lower(): name for name in layout}
    columns = {(name.lower(), one.lower()): (name, one) for name in layout for one in layout[name].value_columns}
    found: dict[QualifiedName, TriggerColumn] = {}
    for sql in (sql for kind, _, sql in schema.statements if kind == "trigger"):
        for source, table, column, expression in assignments(sql):
            name, is_counter = columns.get((table, column)), _adds_to(column, expression)
            if name and (is_counter or ("select" in expression and _AGGREGATES.intersection(expression))):
                known = found.get(name, TriggerColumn(frozenset(), True))
                found[name] = TriggerColumn(
                    known.sources | {tables.get(source, source)}, known.is_counter and is_counter
                )
    return found


def assignments(trigger_sql: str) -> Iterator[tuple[str, str, str, list[str]]]:
    """Yield the trigger's table, and the table, column and expression of each assignment, all in lower case."""
    words = _unqualified([token.lower() for token in tokenize(trigger_sql)])
    source = inserted = ""
    for index, word in enumerate(words[:-1]):
        if word == "on" and not source:
            source = unquoted(words[index + 1])
        elif word == "into":
            inserted = words[index + 1]
        elif word == "set":
            table = inserted if words[index - 1] == "update" else words[index - 1]
            for item in split_list(words, index + 1)[0]:
                if item[1:2] == ["="]:
                    yield source, unquoted(table), unquoted(item[0]), item[2:]


def _unqualified(words: Sequence[str]) -> list[str]:
    """Remove the names of schemas and tables before a dot. Those of a trigger's own rows stay."""
    result: list[str] = []
    for word in words:
        if word == "." and result and result[-1] not in ("new", "old", "excluded"):
            result.pop()
        else:
            result.append(word)
    return result


def _adds_to(column: str, expression: Sequence[str]) -> bool:
    words = [word if word.startswith("'") else unquoted(word) for word in expression]
    if words[:1] in (["coalesce"], ["ifnull"]) and words[1:6] == ["(", column, ",", "0", ")"]:
        words = [column, *words[6:]]
    return words[:2] in ([column, "+"], [column, "-"]) or words[-2:] == ["+", column]
