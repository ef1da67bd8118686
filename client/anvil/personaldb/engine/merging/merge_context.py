"""The inputs that all steps of one merge share."""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from typing import NamedTuple

import apsw

from anvil.personaldb.engine.conflicts import ConflictPolicy
from anvil.personaldb.engine.declarations import Declarations
from anvil.personaldb.engine.merging.resurrected_rows import RowRef
from anvil.personaldb.engine.merging.row_references import ReferenceBasis, find_references
from anvil.personaldb.engine.merging.trigger_columns import trigger_columns
from anvil.personaldb.format.changesets import RowChange, apply_update, changes_in, find_row
from anvil.personaldb.format.layout import layout_of, same_key
from anvil.personaldb.format.lineage import Lineage
from anvil.personaldb.format.schema import SqliteSchema, tables_of
from anvil.personaldb.format.values import Row, quote_identifier


@dataclass(frozen=True, slots=True)
class MergeHistory:
    """Facts about rows that a comparison of the live file with the base copy does not show."""

    brought_back: Collection[RowRef]
    """Local rows that are not new, although the base copy lacks them."""
    displaced: Collection[RowRef]
    """The rows of `brought_back` that an earlier merge has renumbered."""
    returned: Collection[RowRef]
    """Deleted rows that the incoming entries bring back."""
    inserted: Collection[RowRef]
    """Numbers that the incoming entries give to new rows, even if a later entry deletes the row."""
    received: Callable[[], Collection[RowRef]]
    """Rows that others have changed since both files were equal. A program may have written before they arrived."""
    has_migrated: bool
    """Whether a framework has run a migration on the live file since the last sync."""
    inherited: Lineage = field(default_factory=dict)
    """In a merge across schemas, the tables and columns that existed before the migrations."""


class Referrer(NamedTuple):
    """A column that holds the row numbers of a table."""

    table: str
    column: str
    basis: ReferenceBasis


class MergeContext:
    """The database, the incoming changes and the options of one merge.

    The connection has the live file as `main`, with the tables of `schema`, and the base copy as `agreed`.
    """

    def __init__(
        self,
        database: apsw.Connection,
        schema: SqliteSchema,
        changeset: bytes,
        history: MergeHistory,
        *,
        policy: ConflictPolicy,
        declarations: Declarations,
    ) -> None:
        self.database, self.schema, self.changeset = database, schema, changeset
        self.history, self.policy, self.declarations = history, policy, declarations
        self.tables, self.layout = tables_of(database), layout_of(schema)
        self.references = find_references(database, schema)
        self.trigger_columns = trigger_columns(schema)
        self.incoming: dict[str, dict[Row, RowChange]] = {name: {} for name in self.tables}
        """The changes of others, by table and primary key."""
        for change in changes_in(changeset):
            self.incoming[change.table][change.key(self.tables[change.table])] = change

    def live_row(self, name: str, key: Row) -> Row | None:
        return find_row(self.database, "main", name, self.tables[name], key)

    def base_row(self, name: str, key: Row) -> Row | None:
        return find_row(self.database, "agreed", name, self.tables[name], key)

    def group_row(self, name: str, key: Row) -> Row | None:
        """Return a row as the group has it after the incoming changes."""
        change = self.incoming[name].get(key)
        if change is not None and change.operation != "UPDATE":
            return change.new
        base = self.base_row(name, key)
        return base if change is None or base is None else apply_update(base, change.new)

    def referrers(self, parent: str) -> list[Referrer]:
        """Return the columns that hold the row numbers of a table with an integer key."""
        return [
            Referrer(reference.child, source, basis)
            for reference, basis in self.references.items()
            for source, target in reference.columns
            if (reference.parent, target) == (parent, self.tables[parent].number_column)
        ]

    def unsent_condition(self, name: str, column: str) -> str:
        """Return the SQL condition that the live row `r` is new, or has a new value in this column."""
        same = (
            f"{same_key(self.layout[name], 'o', 'r')} AND o.{quote_identifier(column)} = r.{quote_identifier(column)}"
        )
        return f"NOT EXISTS (SELECT 1 FROM agreed.{quote_identifier(name)} o WHERE {same})"
