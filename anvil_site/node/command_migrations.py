"""Decides what a command does with databases that an earlier version of Anvil has left.

That version cannot restore a backup that is made after the migration. Only the start of a node and `anvil migrate`
therefore begin the upgrade.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping

import psycopg
from django.db import ProgrammingError, connections
from django.db.migrations.recorder import MigrationRecorder

from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS
from anvil_durability.databases.external_checks import UnsuitableDatabase, check_external_databases
from anvil_durability.databases.migrate import applied_migrations, migrate
from anvil_durability.databases.migration_state import is_outdated
from anvil_durability.databases.old_nodes import refuse_old_nodes
from anvil_durability.node_state.primary_store import survey_for_command
from anvil_site import __version__
from anvil_site.configuration.options import Options
from anvil_site.migration_scope import MigrationScope
from anvil_site.node.cluster.member_stores import is_replicated
from dataplane.errors import Conflict

_ALIASES = (GLOBAL_ALIAS, REGIONAL_ALIAS)
_NOT_MIGRATED = (
    f"anvil: This command is from Anvil {__version__}, but the database is from an earlier version. Use that version's "
    "command, also for the backup that a rollback needs. To upgrade, start the node with this version, or stop it and "
    "run `anvil migrate`."
)


def create_or_exit(urls: Mapping[str, str]) -> None:
    """Create the tables of a stopped node's embedded database if it is new, and exit if it needs an upgrade."""
    if any(is_outdated(alias, applied_migrations(urls[alias])) for alias in _ALIASES):
        sys.exit(_NOT_MIGRATED)
    migrate(urls)


def prepare_migrate(
    given: Options, urls: Mapping[str, str], scope: MigrationScope, *, is_stopped: bool, is_new: bool
) -> None:
    """Prepare Django's `migrate`, which covers one database and knows none of the checks of a node's start.

    `is_stopped` and `is_new` describe the node's own embedded database. A new one always gets all its tables.
    """
    if scope is MigrationScope.REPORT:
        return
    is_alone = is_stopped and not is_replicated(survey_for_command(given.storage_paths))
    try:
        if not given.embedded_database:
            check_external_databases(urls)
        if not is_alone:
            refuse_old_nodes(urls[GLOBAL_ALIAS])
    except (Conflict, UnsuitableDatabase) as error:
        sys.exit(f"anvil: {error}")
    except psycopg.OperationalError as error:
        sys.exit(f"anvil: The database is unreachable: {error}".strip())
    if scope is MigrationScope.ALL or (is_alone and is_new):
        migrate(urls)


def exit_if_not_migrated(error: Exception) -> None:
    """Exit with a message if a command has failed because the node has not yet been restarted with this version."""
    if isinstance(error, ProgrammingError | psycopg.ProgrammingError) and any(
        is_outdated(alias, MigrationRecorder(connections[alias]).applied_migrations()) for alias in _ALIASES
    ):
        sys.exit(_NOT_MIGRATED)
