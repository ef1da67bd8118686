"""Compares schemas by what they define, regardless of quoting, letter case, comments and the order of columns."""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from anvil.personaldb.format.layout import TableLayout, definitions, layout_of
from anvil.personaldb.format.lineage import Lineage, new_names
from anvil.personaldb.format.schema import SqliteSchema
from anvil.personaldb.format.sql_text import split_list, tokenize, unquoted

SchemaFacts = dict[tuple[Hashable, ...], Hashable]
"""The properties of a schema. Each key begins with the name of the object that it describes."""

USER_VERSION: Final = ("user_version",)
_INDEX: Final = "index"
_CONSTRAINT_WORDS: Final = frozenset(("constraint", "primary", "unique", "check", "foreign"))


@dataclass(frozen=True, slots=True)
class SchemaDiff:
    """The differences between two schemas with a common ancestor, grouped by the side that made the change."""

    mine: frozenset[tuple[Hashable, ...]]
    theirs: frozenset[tuple[Hashable, ...]]
    both: frozenset[tuple[Hashable, ...]]

    @property
    def names(self) -> list[str]:
        return sorted({str(key[0]) for key in self.mine | self.theirs | self.both})


def is_equivalent(one: SqliteSchema, other: SqliteSchema) -> bool:
    return one == other or _Describer({}, {}).facts(one) == _Describer({}, {}).facts(other)


def compare(
    base: SqliteSchema, mine: SqliteSchema, theirs: SqliteSchema, to_mine: Lineage, to_theirs: Lineage
) -> SchemaDiff:
    """Compare two schemas with the one that both descend from. An index that only has two names is no difference."""
    synonyms = {
        (column or table).lower(): (old[1] or old[0]).lower()
        for lineage in (to_mine, to_theirs)
        for old, (table, column) in new_names(lineage).items()
        if (column or table) != (old[1] or old[0])
    }
    before, local, remote = (
        _Describer(lineage, synonyms).facts(schema)
        for schema, lineage in ((base, {}), (mine, to_mine), (theirs, to_theirs))
    )
    differing = {key for key in local.keys() | remote.keys() if local.get(key) != remote.get(key)}
    only_mine = frozenset(key for key in differing if remote.get(key) == before.get(key))
    only_theirs = frozenset(key for key in differing if local.get(key) == before.get(key))
    renamed_indexes = {key for key in local.keys() & remote.keys() if key[1:2] == (_INDEX,)}
    return SchemaDiff(only_mine, only_theirs, frozenset(differing - only_mine - only_theirs - renamed_indexes))


class _Describer:
    """Describes a schema in terms of the names that its tables and columns had in the base schema."""

    def __init__(self, lineage: Lineage, synonyms: Mapping[str, str]) -> None:
        self._lineage, self._synonyms = lineage, synonyms

    def facts(self, schema: SqliteSchema) -> SchemaFacts:
        result: SchemaFacts = {USER_VERSION: schema.user_version, ("application_id",): schema.application_id}
        layout = layout_of(schema)
        keys = {name.lower(): table.key for name, table in layout.items()}
        for table in layout.values():
            name = (self._lineage[table.name].table if table.name in self._lineage else table.name).lower()
            result |= {(name, *key): value for key, value in self._table_facts(table, keys)}
        for kind, name, sql in schema.statements:
            if kind not in ("table", "index"):
                result[name.lower(), kind] = self._words(tokenize(sql))
        return result

    def _table_facts(
        self, table: TableLayout, keys: Mapping[str, tuple[str, ...]]
    ) -> Iterator[tuple[tuple[Hashable, ...], Hashable]]:
        items, options = definitions(table.sql)
        yield ("name",), table.name.lower()
        yield ("key",), (self._words(table.key), table.autoincrement, frozenset(self._words(options)))
        sources = self._lineage[table.name].columns if table.name in self._lineage else {}
        declared = {name.lower(): (sources.get(name, name), column) for name, column in table.columns.items()}
        for item in filter(None, items):
            words = [token.lower() for token in item]
            for index in (index for index, word in enumerate(words) if word in ("check", "conflict")):
                yield (words[index], self._clause(item, index)), True
            if words[0] in _CONSTRAINT_WORDS:
                continue
            name = unquoted(words[0])
            source, column = declared.get(name, (name, None))
            clauses = frozenset(self._clause(item, at) for at, word in enumerate(words) if word in ("collate", "as"))
            yield ("column", source.lower()), name
            yield ("clauses", source.lower()), clauses
            if column is not None:
                kind = tuple(
                    "integer" if word == "int" else word for word in self._words(tokenize(column.declared_type))
                )
                is_required = column.not_null or name in map(str.lower, table.key)
                yield ("definition", source.lower()), (kind, is_required, self._words(tokenize(column.default or "")))
        for columns in table.unique_constraints:
            yield ("unique", self._words(columns)), True
        for columns, parent, targets, *actions in table.foreign_keys:
            target = self._words((parent, *(targets or keys.get(parent.lower(), ()))))
            yield ("foreign key", self._words(columns)), (target, *actions)
        for _, name, sql in table.indexes:
            tokens = tokenize(sql)
            yield (_INDEX, tokens[1].lower(), self._words(tokens[tokens.index("(") :])), name.lower()

    def _clause(self, tokens: Sequence[str], index: int) -> tuple[str, ...]:
        """Return the word or the parenthesized expression that follows a keyword."""
        if list(tokens[index + 1 : index + 2]) != ["("]:
            return self._words(tokens[index + 1 : index + 2])
        _, end = split_list(tokens, index + 2, ends=(")",))
        return self._words(tokens[index + 2 : end])

    def _words(self, tokens: Sequence[str]) -> tuple[str, ...]:
        words = (token if token.startswith("'") else unquoted(token).lower() for token in tokens)
        return tuple(self._synonyms.get(word, word) for word in words)
