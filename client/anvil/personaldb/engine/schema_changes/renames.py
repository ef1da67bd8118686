"""Finds out which tables and columns a program has renamed. A file has no record of the statements that changed it."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field
from itertools import takewhile

import apsw

from anvil.personaldb.engine.declarations import Declarations, format_flag
from anvil.personaldb.engine.errors import DeclarationNeededError
from anvil.personaldb.engine.schema_changes.table_comparison import AttachedFile, RenameVerdict, TablePair
from anvil.personaldb.format.layout import SchemaLayout, TableLayout
from anvil.personaldb.format.lineage import Lineage, QualifiedName, TableSource, keeps_key, new_names


@dataclass(frozen=True, slots=True)
class RenameHints:
    """The renames and drops in migrations from other devices, which help to recognize the same ones locally."""

    names: Mapping[QualifiedName, str | None] = field(default_factory=dict)
    """The new name of each table and column, or None if it was dropped."""
    are_binding: bool = False
    """Whether the hints always apply. If false, a hint applies only when the new file lacks the old name."""


def hints_from(lineage: Lineage, old: SchemaLayout, *, are_binding: bool = False) -> RenameHints:
    """Return hints for all tables and columns of the old layout."""
    names: dict[QualifiedName, str | None] = {
        (name, column): None for name in old for column in ("", *old[name].columns)
    }
    return RenameHints(
        names | {name: column or table for name, (table, column) in new_names(lineage).items()}, are_binding
    )


def infer_lineage(
    database: apsw.Connection, old: AttachedFile, new: AttachedFile, declarations: Declarations, hints: RenameHints
) -> Lineage:
    """Return how the new file's schema continues the old one's. Raise `DeclarationNeededError` if that is ambiguous.

    A table whose primary key has changed counts as dropped and created again.
    """
    return _LineageInference(database, old, new, declarations, hints).run()


class _NameMatcher:
    """Pairs the old and new names of a schema's tables, or of a table's columns."""

    def __init__(self, old: Iterable[str], new: Iterable[str], prefixes: Collection[str]) -> None:
        """Start with all names unpaired.

        `prefixes` are the qualifiers that may precede an old name in a declaration.
        """
        self.gone, self.added = list(old), list(new)
        self.pairs: dict[str, str] = {}
        """The old name for each new one."""
        self.declared: set[str] = set()
        self._prefixes = prefixes

    def pair(self, old: str, new: str) -> None:
        if old in self.gone and new in self.added:
            self.gone.remove(old)
            self.added.remove(new)
            self.pairs[new] = old

    def pair_known(self, declarations: Declarations, hints: Mapping[str, str | None], *, are_binding: bool) -> None:
        """Match old names to new ones without comparing rows.

        The order of precedence is `hints` if `are_binding`, the user's declarations, equal names, and other `hints`.
        """
        if are_binding:
            self._pair_hinted(hints)
        for old in list(self.gone):
            names = [prefix + old for prefix in self._prefixes]
            if any(name in declarations.drops for name in names):
                self.gone.remove(old)
            for new in list(self.added) if declarations.renames else ():
                if any(f"{name}={new}" in declarations.renames for name in names):
                    self.pair(old, new)
                    self.declared.add(new)
        added = {name.lower(): name for name in self.added}
        for old in list(self.gone):
            self.pair(old, added.get(old.lower(), ""))
        self._pair_hinted(hints)

    def _pair_hinted(self, hints: Mapping[str, str | None]) -> None:
        for old in [name for name in self.gone if name in hints]:
            if (new := hints[old]) is None:
                self.gone.remove(old)
            else:
                self.pair(old, new)

    def pair_proven(self, verdict_of: Callable[[str, str], RenameVerdict]) -> dict[str, list[str]]:
        """Pair the old and new names that `verdict_of` identifies as an unambiguous rename.

        Return the possible new names for each old name that remains unpaired.
        """
        verdicts = {(old, new): verdict_of(old, new) for old in self.gone for new in self.added}
        proven = [pair for pair, verdict in verdicts.items() if verdict is RenameVerdict.RENAMED]
        for old, new in proven:
            if sum(one == old or other == new for one, other in proven) == 1:
                self.pair(old, new)
        candidates = {
            old: [new for new in self.added if verdicts[old, new] is not RenameVerdict.UNRELATED] for old in self.gone
        }
        return {old: names for old, names in candidates.items() if names}


class _LineageInference:
    def __init__(
        self,
        database: apsw.Connection,
        old: AttachedFile,
        new: AttachedFile,
        declarations: Declarations,
        hints: RenameHints,
    ) -> None:
        self._database, self._old, self._new = database, old, new
        self._declarations, self._hints = declarations, hints
        self._tables = _NameMatcher(old.layout, new.layout, ("",))
        self._questions: list[tuple[str, list[str]]] = []

    def run(self) -> Lineage:
        hints = {table: name for (table, column), name in self._hints.names.items() if not column}
        self._tables.pair_known(self._declarations, hints, are_binding=self._hints.are_binding)
        self._tables.pair_proven(self._table_verdict)
        self._pair_derived_names(self._tables, self._table_verdict)
        self._add_questions("table", "", self._tables.pair_proven(self._table_verdict))
        if not self._hints.are_binding:
            self._check_reused_table_names()
        result = {}
        for name, source in self._tables.pairs.items():
            old, new = self._old.layout[source], self._new.layout[name]
            if keeps_key(old, new, columns := self._columns(old, new)):
                result[name] = TableSource(source, columns)
        if self._questions:
            lines = "".join(f"\n  {question}: {' or '.join(flags)}" for question, flags in self._questions)
            raise DeclarationNeededError(
                f"the schema change is ambiguous, so it was not synced. Sync with one flag from each line:{lines}",
                [flags for _, flags in self._questions],
            )
        return result

    def _table_verdict(self, old_name: str, new_name: str) -> RenameVerdict:
        old, new = self._old.layout[old_name], self._new.layout[new_name]
        if len(old.key) != len(new.key):
            return RenameVerdict.UNKNOWN if old.columns.keys() == new.columns.keys() else RenameVerdict.UNRELATED
        key = dict(zip(new.key, new.key if set(old.key) == set(new.key) else old.key, strict=True))
        return TablePair(self._database, self._old, self._new, old, new, key).table_verdict()

    def _columns(self, old: TableLayout, new: TableLayout) -> dict[str, str]:
        columns = _NameMatcher(old.columns, new.columns, (f"{old.name}.", f"{new.name}."))
        hints = {column: name for (table, column), name in self._hints.names.items() if table == old.name and column}
        columns.pair_known(self._declarations, hints, are_binding=self._hints.are_binding)
        self._pair_key(columns, old, new)
        if old.sql != new.sql and keeps_key(old, new, columns.pairs):
            key = {name: columns.pairs[name] for name in new.key}
            tables = TablePair(self._database, self._old, self._new, old, new, key)
            self._pair_derived_names(columns, tables.column_verdict)
            self._add_questions("column", f"{old.name}.", columns.pair_proven(tables.column_verdict))
            if not self._hints.are_binding:
                self._check_reused_column_names(columns, tables)
        return columns.pairs

    def _pair_key(self, columns: _NameMatcher, old: TableLayout, new: TableLayout) -> None:
        """Pair the renamed columns of a primary key by their order, unless the tables then share no row."""
        gone, added = [one for one in old.key if one in columns.gone], [one for one in new.key if one in columns.added]
        if not gone or len(gone) != len(added):
            return
        key = {name: columns.pairs[name] for name in new.key if name in columns.pairs}
        key |= dict(zip(added, gone, strict=True))
        old_rows, new_rows, shared = TablePair(self._database, self._old, self._new, old, new, key).row_counts()
        has_same_types = all(old.columns[key[name]].affinity == new.columns[name].affinity for name in added)
        if shared or (has_same_types and not (old_rows and new_rows)):
            for name in added:
                columns.pair(key[name], name)

    def _pair_derived_names(self, matching: _NameMatcher, verdict_of: Callable[[str, str], RenameVerdict]) -> None:
        """Pair names that frameworks rename along with a table, such as `blog_post_tags` and `post_id`."""
        for new_table, old_table in list(self._tables.pairs.items()):
            if new_table.lower() == old_table.lower():
                continue
            words = old_table.split("_"), new_table.split("_")
            shared = len(
                list(takewhile(lambda pair: pair[0] == pair[1], zip(words[0][:-1], words[1][:-1], strict=False)))
            )
            before, after = (f"_{'_'.join(each[shared:])}_" for each in words)
            for old in list(matching.gone):
                new = f"_{old}_".replace(before, after)[1:-1]
                if new in matching.added and verdict_of(old, new) is not RenameVerdict.UNRELATED:
                    matching.pair(old, new)

    def _check_reused_table_names(self) -> None:
        """Add a question for the user if a table may have been renamed and its old name reused.

        The sign is that its rows, or the foreign keys that referred to it, have moved to a new table.
        """
        for same, old in self._tables.pairs.items():
            if old == same and same not in self._tables.declared:
                for new in (new for new in self._tables.added if self._has_moved(old, new)):
                    flags = [format_flag("--rename", f"{old}={name}") for name in (new, same)]
                    self._questions.append(
                        (f"the table {old!r} was renamed to {new!r} and created again, or not", flags)
                    )

    def _has_moved(self, old: str, new: str) -> bool:
        if not self._old.layout[old].columns.keys() <= self._new.layout[new].columns.keys():
            return False
        if _children(self._old.layout, old) & _children(self._new.layout, new):
            return True
        return (
            self._table_verdict(old, new) is RenameVerdict.RENAMED
            and self._table_verdict(old, old) is not RenameVerdict.RENAMED
        )

    def _check_reused_column_names(self, columns: _NameMatcher, tables: TablePair) -> None:
        """Add a question for the user if a column's values have moved to another column but its name remains."""
        changed = [
            (old, new)
            for new, old in columns.pairs.items()
            if old == new and new not in columns.declared and new in tables.new.value_columns
            if (overlap := tables.overlap(old, new)).rows and not overlap.is_mostly_equal
        ]
        for old, same in changed:
            others = [*columns.added, *(new for _, new in changed if new != same)]
            if moved := [new for new in others if tables.column_verdict(old, new) is RenameVerdict.RENAMED]:
                name = f"{tables.old.name}.{old}"
                flags = [format_flag("--rename", f"{name}={new}") for new in (*moved, same)]
                self._questions.append(
                    (f"the values of {name!r} are in {moved[0]!r} now. It was renamed, or not", flags)
                )

    def _add_questions(self, kind: str, prefix: str, candidates: Mapping[str, list[str]]) -> None:
        for old, names in candidates.items():
            flags = [
                *(format_flag("--rename", f"{prefix}{old}={new}") for new in names),
                format_flag("--drop", prefix + old),
            ]
            self._questions.append((f"the {kind} {prefix + old!r} was renamed or dropped", flags))


def _children(layout: SchemaLayout, parent: str) -> set[tuple[str, tuple[str, ...]]]:
    """Return the table and the columns of each foreign key that refers to a table."""
    keys = ((name, key) for name, table in layout.items() for key in table.foreign_keys)
    return {(name, key.columns) for name, key in keys if key.parent.lower() == parent.lower()}
