"""Turns the schema change of a live file into a migration, and tries it on the group's rows before it is sent."""

from __future__ import annotations

import tempfile
from collections.abc import Collection
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import apsw

from anvil.personaldb.engine.base_copy import BaseCopy, copy_rows
from anvil.personaldb.engine.declarations import Declarations
from anvil.personaldb.engine.errors import SyncError
from anvil.personaldb.engine.local_changes import require_keys
from anvil.personaldb.engine.merging.resurrected_rows import flag_resurrected, renamed_row_refs
from anvil.personaldb.engine.schema_changes.migration_plan import ORIGIN
from anvil.personaldb.engine.schema_changes.renames import RenameHints, infer_lineage
from anvil.personaldb.engine.schema_changes.table_comparison import AttachedFile, infer_fills
from anvil.personaldb.format.changesets import attach, attach_base_copy, compute_changeset, open_database
from anvil.personaldb.format.conversion import begin_migration, finish_migration, make_derived
from anvil.personaldb.format.errors import NotShareable
from anvil.personaldb.format.layout import layout_of
from anvil.personaldb.format.lineage import added_volatile_columns, lineage_by_name
from anvil.personaldb.format.migration import Migration
from anvil.personaldb.format.schema import SqliteSchema, read_schema, tables_of


def prepare_migration(path: Path, base_copy: BaseCopy, declarations: Declarations, max_change_bytes: int) -> Migration:
    """Return the migration that turns the base copy into the live file. Raise `DeclarationNeededError`, `SyncError`.

    It includes all unsent row changes, unless they exceed `max_change_bytes`: then they must follow separately.
    """
    with tempfile.TemporaryDirectory(dir=path.absolute().parent, prefix=f".{path.name}-") as folder:
        trial_path = Path(folder) / "trial"
        with closing(apsw.Connection(str(trial_path))) as trial:
            trial.execute("PRAGMA synchronous = OFF")
            copy_rows(trial, base_copy)
            with closing(open_database(path)) as live:
                attach(live, ORIGIN, base_copy.path)
                live.execute("BEGIN")  # Read the schema and the rows from one snapshot.
                migration = _infer(live, base_copy.schema, declarations)
                relaxed = begin_migration(trial, base_copy.schema, migration)
                attach_base_copy(live, trial_path)
                changes = compute_changeset(live, tables_of(live))
            changes = flag_resurrected(changes, renamed_row_refs(base_copy.brought_back, migration.lineage or {}))
            fits_entry = len(changes) <= max_change_bytes
            migration = replace(migration, changes=changes if fits_entry else b"")
            _dry_run(trial, migration, relaxed, None if fits_entry else len(changes))
    return Migration(migration.schema) if _is_schema_only(base_copy.schema, migration) else migration


def _infer(live: apsw.Connection, former: SqliteSchema, declarations: Declarations) -> Migration:
    schema = read_schema(live)
    require_keys(live, tables_of(live))
    old, new = AttachedFile(ORIGIN, layout_of(former)), AttachedFile("main", layout_of(schema))
    lineage = infer_lineage(live, old, new, declarations, RenameHints())
    return Migration(schema, lineage, infer_fills(live, old, new, lineage))


def _dry_run(trial: apsw.Connection, migration: Migration, relaxed: Collection[str], omitted_bytes: int | None) -> None:
    try:
        trial.execute("BEGIN")
        finish_migration(trial, migration, relaxed)
        make_derived(trial, migration.schema)
    except NotShareable as error:
        remedy = "Correct or delete these rows in this file"
        if omitted_bytes is not None:
            remedy = (
                f"The {omitted_bytes:,} bytes of changed rows are too many for one entry: change the rows under a "
                "schema that allows their old values, sync, and add the constraint afterwards"
            )
        raise SyncError(f"the new schema was not sent, because others could not apply it: {error}. {remedy}") from error


def _is_schema_only(former: SqliteSchema, migration: Migration) -> bool:
    """Return whether the schema document alone has the same effect. Earlier releases can apply that."""
    old, new = layout_of(former), layout_of(migration.schema)
    has_more = migration.fills or migration.changes or added_volatile_columns(old, new)
    return migration.lineage == lineage_by_name(old, new) and not has_more
