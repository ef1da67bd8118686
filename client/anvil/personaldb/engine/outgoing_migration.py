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
from anvil.personaldb.engine.merging.resurrected_rows import flagged, renamed_places
from anvil.personaldb.engine.schema_changes.migration_plan import ORIGIN
from anvil.personaldb.engine.schema_changes.renames import Hints, infer_lineage
from anvil.personaldb.engine.schema_changes.table_comparison import AttachedFile, infer_fills
from anvil.personaldb.format.changesets import attach, compare_with, difference, opened
from anvil.personaldb.format.conversion import begin_migration, finish_migration, make_derived
from anvil.personaldb.format.errors import NotShareable
from anvil.personaldb.format.layout import layout_of
from anvil.personaldb.format.lineage import added_volatile_columns, by_name
from anvil.personaldb.format.migration import Migration
from anvil.personaldb.format.schema import Schema, read_schema, tables_of


def prepare_migration(path: Path, agreed: BaseCopy, declarations: Declarations, max_change_bytes: int) -> Migration:
    """Return the migration that turns the base copy into the live file. Raise `DeclarationNeededError`, `SyncError`.

    It includes all unsent row changes, unless they exceed `max_change_bytes`: then they must follow separately.
    """
    with tempfile.TemporaryDirectory(dir=path.absolute().parent, prefix=f".{path.name}-") as folder:
        trial_path = Path(folder) / "trial"
        with closing(apsw.Connection(str(trial_path))) as trial:
            trial.execute("PRAGMA synchronous = OFF")
            copy_rows(trial, agreed)
            with closing(opened(path)) as live:
                attach(live, ORIGIN, agreed.path)
                live.execute("BEGIN")  # Read the schema and the rows from one snapshot.
                migration = _infer(live, agreed.schema, declarations)
                relaxed = begin_migration(trial, agreed.schema, migration)
                compare_with(live, trial_path)
                changes = difference(live, tables_of(live))
            changes = flagged(changes, renamed_places(agreed.brought_back, migration.lineage or {}))
            is_whole = len(changes) <= max_change_bytes
            migration = replace(migration, changes=changes if is_whole else b"")
            _try(trial, migration, relaxed, None if is_whole else len(changes))
    return Migration(migration.schema) if _is_plain(agreed.schema, migration) else migration


def _infer(live: apsw.Connection, former: Schema, declarations: Declarations) -> Migration:
    schema = read_schema(live)
    require_keys(live, tables_of(live))
    old, new = AttachedFile(ORIGIN, layout_of(former)), AttachedFile("main", layout_of(schema))
    lineage = infer_lineage(live, old, new, declarations, Hints())
    return Migration(schema, lineage, infer_fills(live, old, new, lineage))


def _try(trial: apsw.Connection, migration: Migration, relaxed: Collection[str], omitted_bytes: int | None) -> None:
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


def _is_plain(former: Schema, migration: Migration) -> bool:
    """Return whether the schema document alone has the same effect. Earlier releases can apply that."""
    old, new = layout_of(former), layout_of(migration.schema)
    has_more = migration.fills or migration.changes or added_volatile_columns(old, new)
    return migration.lineage == by_name(old, new) and not has_more
