"""Decides whether a file's schema is ahead of its group's or behind it, and how each converts to the newer one."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

import apsw

from anvil.personaldb.engine.declarations import Declarations
from anvil.personaldb.engine.errors import DeclarationNeededError
from anvil.personaldb.engine.schema_changes.frameworks import applied_migrations
from anvil.personaldb.engine.schema_changes.renames import RenameHints, hints_from, infer_lineage
from anvil.personaldb.engine.schema_changes.schema_comparison import USER_VERSION, compare, is_equivalent
from anvil.personaldb.engine.schema_changes.table_comparison import AttachedFile
from anvil.personaldb.format.layout import layout_of
from anvil.personaldb.format.lineage import Lineage, QualifiedName, compose, invert, lineage_by_name, new_names
from anvil.personaldb.format.migration import FillValue
from anvil.personaldb.format.schema import SqliteSchema

ORIGIN: Final = "origin"
MINE: Final = "mine"
THEIRS: Final = "theirs"
"""The aliases of the base copy, of the live file, and of the base copy with the group's new entries applied."""


class MigrationStep(NamedTuple):
    """A migration among the group's new entries."""

    schema: SqliteSchema
    lineage: Lineage
    fills: Mapping[QualifiedName, FillValue]


class MergeSide(NamedTuple):
    """One side of a merge across schemas: the live file or the group."""

    alias: str
    schema: SqliteSchema
    from_origin: Lineage
    to_target: Lineage

    @property
    def file(self) -> AttachedFile:
        return AttachedFile(self.alias, layout_of(self.schema))


@dataclass(frozen=True, slots=True)
class MigrationPlan:
    origin: SqliteSchema
    mine: MergeSide
    theirs: MergeSide
    is_ahead: bool

    @property
    def target(self) -> SqliteSchema:
        """The schema that the live file has after the merge."""
        return (self.mine if self.is_ahead else self.theirs).schema

    @property
    def origin_to_target(self) -> Lineage:
        return compose(self.theirs.from_origin, self.theirs.to_target)


def make_plan(
    database: apsw.Connection,
    origin: SqliteSchema,
    local: SqliteSchema,
    steps: Sequence[MigrationStep],
    declarations: Declarations,
) -> MigrationPlan:
    """Choose the target schema of a merge, and work out how each side converts to it.

    `database` has the three files attached. Raises `DeclarationNeededError` if they are ambiguous.
    """
    schemas = [origin, *(step.schema for step in steps)]
    lineages = [_same_names(origin, origin), *(step.lineage for step in steps)]
    remote, to_theirs = schemas[-1], compose(*lineages)
    base, mine, theirs = (
        AttachedFile(alias, layout_of(schema)) for alias, schema in ((ORIGIN, origin), (MINE, local), (THEIRS, remote))
    )
    records = _AppliedMigrations(*(applied_migrations(database, file) for file in (base, mine, theirs)))
    position = _position(local, schemas) if steps else None
    is_declared_newer = records.is_ahead or (declarations.schema == "mine" and local != origin)
    if position is not None and (position == len(steps) or not is_declared_newer):
        to_mine = compose(*lineages[: position + 1], _same_names(schemas[position], local))
        to_target = compose(_same_names(local, schemas[position]), *lineages[position + 1 :])
        is_ahead = False
    else:
        to_mine = infer_lineage(database, base, mine, declarations, hints_from(to_theirs, base.layout))
        is_ahead = not steps or _is_ahead((origin, local, remote), (to_mine, to_theirs), records, declarations)
        if is_ahead:
            to_target = infer_lineage(database, theirs, mine, declarations, _through_origin(to_theirs, to_mine))
        else:
            to_target = infer_lineage(database, mine, theirs, declarations, _through_origin(to_mine, to_theirs))
    return MigrationPlan(
        origin,
        MergeSide(MINE, local, to_mine, _same_names(local, local) if is_ahead else to_target),
        MergeSide(THEIRS, remote, to_theirs, to_target if is_ahead else _same_names(remote, remote)),
        is_ahead,
    )


class _AppliedMigrations(NamedTuple):
    """The migrations that a framework has recorded in each file."""

    origin: frozenset[object]
    mine: frozenset[object]
    theirs: frozenset[object]

    @property
    def is_ahead(self) -> bool:
        return self.origin < self.theirs < self.mine

    @property
    def is_behind(self) -> bool:
        return self.origin < self.mine < self.theirs

    @property
    def is_level(self) -> bool:
        return self.origin < self.mine == self.theirs


def _same_names(old: SqliteSchema, new: SqliteSchema) -> Lineage:
    return lineage_by_name(layout_of(old), layout_of(new), ignore_case=True)


def _position(local: SqliteSchema, schemas: Sequence[SqliteSchema]) -> int | None:
    """Return how many of the group's migrations lead to the file's schema, if any number does."""
    if local == schemas[0]:
        return 0
    return next((index for index in reversed(range(len(schemas))) if is_equivalent(local, schemas[index])), None)


def _through_origin(to_old: Lineage, to_new: Lineage) -> RenameHints:
    """Return binding rename hints for the tables and columns that two schemas inherit from their common origin."""
    names: dict[QualifiedName, str | None] = dict.fromkeys(new_names(to_old).values())
    kept = new_names(compose(invert(to_old), to_new))
    return RenameHints(
        {name: None for name in names if (name[0], "") in kept or not name[1]}
        | {name: column or table for name, (table, column) in kept.items()},
        are_binding=True,
    )


def _is_ahead(
    schemas: tuple[SqliteSchema, SqliteSchema, SqliteSchema],
    lineages: tuple[Lineage, Lineage],
    records: _AppliedMigrations,
    declarations: Declarations,
) -> bool:
    """Return True if the local schema supersedes the group's shared schema, and False if the group's should be kept.

    Raises `DeclarationNeededError` if they have diverged and the user has not chosen one with `--schema`.
    """
    if declarations.schema is not None:
        return declarations.schema == "mine"
    if records.is_ahead or records.is_behind:
        return records.is_ahead
    found = compare(*schemas, *lineages)
    _, local, remote = schemas
    version_lead = local.user_version - remote.user_version if USER_VERSION in found.both else 0
    if not found.mine and (not found.both or version_lead < 0 or (records.is_level and not version_lead)):
        return False
    if not found.theirs and (not found.both or version_lead > 0):
        return True
    raise DeclarationNeededError(
        f"others have changed the schema, and so has a program here: {', '.join(found.names)}. Nothing was changed. "
        "Run the same migrations on this device and sync again. To replace one schema by the other instead, sync with "
        "--schema mine or --schema theirs; values that it has no place for are kept as conflicts",
        [["--schema mine", "--schema theirs"]],
    )
