"""Converts restored rows as an upgrade would have.

The rows of an older version are loaded into databases that are already migrated, so they have missed the data
migrations since. Only `RunPython` operations are repeated, and they must be idempotent.
"""

from __future__ import annotations

from collections.abc import Collection

from django.db import connections, migrations
from django.db.migrations.loader import MigrationLoader

from anvil_durability.backup.manifest import Manifest
from anvil_durability.backup.rows.tables import DATABASES
from anvil_durability.databases.migration_state import expected_migrations


def replay_data_migrations(manifest: Manifest, aliases: Collection[str]) -> None:
    """Run the data migrations that the manifest lacks, in the databases that were loaded from it."""
    for database, alias in DATABASES.items():
        applied = set(manifest.migrations[database])
        missed = sorted((app, name) for app, name in expected_migrations(alias) if f"{app}.{name}" not in applied)
        if alias in aliases and missed:
            _replay(alias, missed)


def _replay(alias: str, missed: list[tuple[str, str]]) -> None:
    loader = MigrationLoader(None)
    for key in missed:
        for operation in loader.disk_migrations[key].operations:
            if isinstance(operation, migrations.RunPython):
                with connections[alias].schema_editor() as editor:
                    operation.code(loader.project_state(key).apps, editor)
