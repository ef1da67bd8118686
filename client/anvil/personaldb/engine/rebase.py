"""Merges new entries of the shared log into the local database (the live file) when either side's schema changed.

All new entries are merged at once, in the newer of the two schemas. The base (the common ancestor), the incoming rows
and the live file are converted to that schema without its constraints, because a data migration may be what satisfies
them. The ordinary merge then runs, and the constraints are enforced last. The live file changes in one transaction, or
not at all.
"""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import replace
from itertools import groupby
from pathlib import Path

import apsw

from anvil.personaldb.engine.base_copy import BaseCopy
from anvil.personaldb.engine.conflicts import MergeConflict
from anvil.personaldb.engine.declarations import Declarations
from anvil.personaldb.engine.merging.constraints import enforce, fill_required_columns
from anvil.personaldb.engine.merging.resurrected_rows import RowRef, inserted_in, renamed_row_refs, resurrected_in
from anvil.personaldb.engine.remote import ReceivedEntry
from anvil.personaldb.engine.schema_changes.alignment import align, keep_newer_revision
from anvil.personaldb.engine.schema_changes.dropped_values import dropped_changes
from anvil.personaldb.engine.schema_changes.frameworks import ALEMBIC, DJANGO, has_records
from anvil.personaldb.engine.schema_changes.migration_plan import (
    MINE,
    ORIGIN,
    THEIRS,
    MigrationPlan,
    MigrationStep,
    make_plan,
)
from anvil.personaldb.engine.schema_changes.schema_comparison import is_equivalent
from anvil.personaldb.engine.schema_changes.table_comparison import AttachedFile, infer_fills
from anvil.personaldb.format.changesets import attach, attach_base_copy, compute_changeset, open_database
from anvil.personaldb.format.conversion import (
    changed_tables,
    drop_derived,
    lineage_of,
    make_derived,
    rebuild_tables,
    relax_tables,
    renamed_references,
)
from anvil.personaldb.format.entries import EntryKind, read_statement
from anvil.personaldb.format.layout import TableLayout, layout_of, same_key
from anvil.personaldb.format.lineage import QualifiedName, rename_keys, with_same_keys
from anvil.personaldb.format.migration import FillValue, read_migration
from anvil.personaldb.format.schema import SqliteSchema, make_schema, read_schema, tables_of
from anvil.personaldb.format.values import quote_identifier

MergeFunction = Callable[[bytes, MigrationPlan, SqliteSchema], list[MergeConflict]]
"""Merges a changeset into the live file, which has the tables of the schema and the base attached."""


class Rebase:
    """The temporary files of one merge across schemas."""

    def __init__(self, folder: Path, agreed: BaseCopy) -> None:
        self._origin, self._origin_path = agreed.schema, agreed.path
        self._base_path, self._theirs_path = folder / "base", folder / "theirs"
        agreed.database.execute("VACUUM INTO ?", (str(self._base_path),))
        shutil.copyfile(self._base_path, self._theirs_path)
        self.theirs = BaseCopy(self._theirs_path)
        """The base copy as it will be after the new entries."""
        self.theirs.database.execute("PRAGMA synchronous = OFF")
        self._steps: list[MigrationStep] = []
        self.returned: set[RowRef] = set()
        self.inserted: set[RowRef] = set()
        """The rows that the new entries bring back and insert, under the group's newest table names."""

    def add(self, entries: Iterable[ReceivedEntry]) -> None:
        """Apply the next log entries to `theirs`, the temporary copy of the group's database."""
        for kind, found in groupby(entries, lambda entry: read_statement(entry.statement).kind):
            batch = list(found)
            if kind is EntryKind.SCHEMA:
                for entry in batch:
                    self._add_migration(entry)
                continue
            self.theirs.append(batch)
            if kind is EntryKind.CHANGESET:
                self._track_rows([entry.payload for entry in batch])

    def _track_rows(self, changesets: list[bytes]) -> None:
        self.returned |= resurrected_in(changesets)
        self.inserted |= inserted_in(changesets)

    def _add_migration(self, entry: ReceivedEntry) -> None:
        """Apply a schema entry to the temporary copy of the group's database, and convert the merge base to match.

        The base's new columns get the values that they have right after the migration.
        """
        old, migration = self.theirs.schema, read_migration(entry.payload)
        self.theirs.append([entry])
        if self.theirs.skipped_entry is not None or (migration.lineage is None and migration.schema == old):
            return
        layout = layout_of(migration.schema)
        lineage = with_same_keys(lineage_of(old, migration), layout_of(old), layout)
        self._steps.append(MigrationStep(self.theirs.schema, lineage, migration.fills))
        self.returned, self.inserted = (
            renamed_row_refs(self.returned, lineage),
            renamed_row_refs(self.inserted, lineage),
        )
        self._track_rows([migration.changes])
        with _scratch(self._base_path, {THEIRS: self._theirs_path}) as base:
            relax_tables(base, migration.schema, lineage)
            for name, source in lineage.items():
                if added := [
                    quote_identifier(column) for column in layout[name].columns if column not in source.columns
                ]:
                    base.execute(
                        f"UPDATE main.{quote_identifier(name)} AS b SET "
                        f"{', '.join(f'{one} = t.{one}' for one in added)} "
                        f"FROM {THEIRS}.{quote_identifier(name)} t WHERE {same_key(layout[name], 't', 'b')}"
                    )

    def merge_into(
        self, live: apsw.Connection, declarations: Declarations, merge: MergeFunction
    ) -> list[MergeConflict]:
        """Change the live file, whose write lock the caller holds. Raise `DeclarationNeededError`."""
        files = {ORIGIN: self._origin_path, MINE: Path(live.filename), THEIRS: self._theirs_path}
        with _scratch(self._base_path, files) as base:
            plan = make_plan(base, self._origin, read_schema(live), self._steps, declarations)
            fills = self._fills(base, plan)
            conflicts = list(dropped_changes(base, plan))
        for path in (self._base_path, self._theirs_path):
            with _scratch(path, {}) as database:
                relax_tables(database, plan.target, plan.theirs.to_target, volatile_defaults=path == self._theirs_path)
        with _scratch(self._base_path, files, writable=THEIRS) as base:
            conflicts += align(base, plan, fills)
            keep_newer_revision(base, plan)
        with closing(open_database(self._theirs_path, agreed=self._base_path)) as database:
            changes = compute_changeset(database, tables_of(database))
        relaxed = _convert_live(live, plan)
        attach_base_copy(live, self._base_path)
        attach(live, THEIRS, self._theirs_path)
        _copy_new_columns(live, plan)
        conflicts += _drop_duplicate_records(live, plan)
        references = (
            *renamed_references(self.theirs.schema, plan.theirs.to_target),
            *renamed_references(declarations.with_references(plan.mine.schema), plan.mine.to_target),
        )
        schema = declarations.with_references(replace(plan.target, references=references))
        conflicts += merge(changes, plan, schema) if changes else []
        tables = [layout_of(plan.target)[name] for name in sorted(relaxed)]
        wording = (
            ("rows of others", "Sync") if plan.is_ahead else ("unsent rows", "Run the migration here first, or sync")
        )
        conflicts += fill_required_columns(live, tables, fills, declarations, wording)
        conflicts += enforce(live, schema, THEIRS)
        make_derived(live, plan.target)
        return conflicts

    def _fills(self, database: apsw.Connection, plan: MigrationPlan) -> dict[QualifiedName, FillValue]:
        """Return the values that migrations assigned to NOT NULL columns. Incoming migrations override local ones."""
        fills: dict[QualifiedName, FillValue] = {}
        for step in self._steps:
            fills = rename_keys(fills, step.lineage) | dict(step.fills)
        origin = AttachedFile(ORIGIN, layout_of(plan.origin))
        own = infer_fills(database, origin, plan.mine.file, plan.mine.from_origin)
        if plan.is_ahead:
            own |= infer_fills(database, plan.theirs.file, plan.mine.file, plan.theirs.to_target)
        return rename_keys(own, plan.mine.to_target) | rename_keys(fills, plan.theirs.to_target)


@contextmanager
def open_rebase(path: Path, agreed: BaseCopy) -> Iterator[Rebase]:
    """Keep the temporary files beside the live file for the duration of the block."""
    with tempfile.TemporaryDirectory(dir=path.absolute().parent, prefix=f".{path.name}-") as folder:
        rebase = Rebase(Path(folder), agreed)
        with closing(rebase.theirs):
            yield rebase


@contextmanager
def _scratch(path: Path, files: Mapping[str, Path], writable: str = "") -> Iterator[apsw.Connection]:
    with closing(open_database(path)) as database:
        database.execute("PRAGMA synchronous = OFF")
        for alias, file in files.items():
            attach(database, alias, file, writable=alias == writable)
        database.execute("BEGIN")
        yield database
        database.execute("COMMIT")


def _convert_live(live: apsw.Connection, plan: MigrationPlan) -> set[str]:
    """Convert the local tables to the plan's target schema, and return those that are left without constraints."""
    target = layout_of(plan.target)
    relaxed: set[str] = set()
    for schema, lineage in (
        (plan.origin, plan.origin_to_target),
        (plan.mine.schema, plan.mine.to_target),
        (plan.theirs.schema, plan.theirs.to_target),
    ):
        old = layout_of(schema)
        relaxed |= changed_tables(old, target, lineage)
        relaxed |= {name for name, source in lineage.items() if _unique(old[source.table]) != _unique(target[name])}
    drop_derived(live)
    statements = {
        name: one.relaxed_sql(volatile_defaults=True) if name in relaxed else one.sql for name, one in target.items()
    }
    rebuild_tables(live, plan.target, plan.mine.to_target, statements)
    indexes = tuple(index for name, table in target.items() if name not in relaxed for index in table.indexes)
    make_schema(live, replace(plan.target, statements=indexes), ("index",))
    return relaxed


def _unique(table: TableLayout) -> list[str]:
    return [sql for _, _, sql in table.indexes if sql.upper().startswith("CREATE UNIQUE")]


def _copy_new_columns(live: apsw.Connection, plan: MigrationPlan) -> None:
    """Fill the columns just added to the local database from the merge base, so that they do not look like edits."""
    for name, table in layout_of(plan.target).items():
        own = plan.mine.to_target.get(name)
        if own is not None and (
            added := [quote_identifier(one) for one in table.value_columns if one not in own.columns]
        ):
            live.execute(
                f"UPDATE main.{quote_identifier(name)} AS m SET {', '.join(f'{one} = b.{one}' for one in added)} "
                f"FROM agreed.{quote_identifier(name)} b WHERE {same_key(table, 'b', 'm')}"
            )


def _drop_duplicate_records(live: apsw.Connection, plan: MigrationPlan) -> Iterator[MergeConflict]:
    """Remove this device's records of migrations that the group has recorded too."""
    layout = layout_of(plan.target)
    if has_records(layout, DJANGO):
        is_in = f"EXISTS (SELECT 1 FROM {{}}.{DJANGO} o WHERE (o.app, o.name) = (m.app, m.name))"
        live.execute(f"DELETE FROM main.{DJANGO} AS m WHERE {is_in.format(THEIRS)} AND NOT {is_in.format('agreed')}")
    if has_records(layout, ALEMBIC) and not plan.is_ahead:
        mine, base, theirs = (f"SELECT version_num FROM {file}.{ALEMBIC}" for file in ("main", "agreed", THEIRS))
        if not list(live.execute(f"{theirs} EXCEPT {base}")):
            return
        if is_equivalent(plan.mine.schema, plan.target):
            for (revision,) in list(live.execute(f"{mine} EXCEPT {base} EXCEPT {theirs}")):
                what = "the group has another revision with the same schema"
                yield MergeConflict(ALEMBIC, (revision,), what, dropped={"version_num": revision})
        live.execute(f"DELETE FROM main.{ALEMBIC}; INSERT INTO main.{ALEMBIC} (version_num) {base}")
