"""Decides what a command does with databases that an earlier version of Anvil has left.

That version cannot restore a backup that is made after the migration. Only the start of a node and `anvil migrate`
therefore begin the upgrade.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator, Mapping

import psycopg
from django.core.management import ManagementUtility
from django.db import ProgrammingError, connections
from django.db.migrations.recorder import MigrationRecorder

from anvil_durability.databases.db_router import GLOBAL_ALIAS, REGIONAL_ALIAS
from anvil_durability.databases.external_checks import UnsuitableDatabase, check_external_databases
from anvil_durability.databases.lock_waits import retry_on_lock_timeout
from anvil_durability.databases.migrate import applied_migrations, migrate, migration_lock
from anvil_durability.databases.migration_state import is_outdated
from anvil_durability.databases.old_nodes import refuse_old_nodes
from anvil_durability.node_state.primary_store import survey_for_command
from anvil_site import __version__
from anvil_site.configuration.options import Options
from anvil_site.migration_request import MigrationRequest, MigrationScope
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


def run_migrate(
    request: MigrationRequest, given: Options, urls: Mapping[str, str], *, is_stopped: bool, is_new: bool
) -> None:
    """Run Django's `migrate`, which covers one database and knows neither the checks nor the locks of a node's start.

    `is_stopped` and `is_new` describe the node's own embedded database. A new one always gets all its tables.
    """
    if request.scope is MigrationScope.REPORT:
        for _, command in _commands(request):
            command.execute()
        return
    is_alone = is_stopped and not is_replicated(survey_for_command(given.storage_paths))
    _exit_if_unsuitable(given, urls, is_alone=is_alone)
    if request.scope is MigrationScope.ALL or (is_alone and is_new):
        migrate(urls)
    with migration_lock(urls[GLOBAL_ALIAS]):
        for alias, command in _commands(request):
            retry_on_lock_timeout(alias, command.execute)


def _commands(request: MigrationRequest) -> Iterator[tuple[str, ManagementUtility]]:
    """Yield each run of Django's command after a heading, because its output does not name the database."""
    for alias, words in request.runs:
        if not request.is_quiet:
            sys.stdout.write(f"{'Global' if alias == GLOBAL_ALIAS else 'Regional'} database\n")
        yield alias, ManagementUtility(["anvil", "migrate", "--database", alias, *words])


def _exit_if_unsuitable(given: Options, urls: Mapping[str, str], *, is_alone: bool) -> None:
    try:
        if not given.embedded_database:
            check_external_databases(urls)
        if not is_alone:
            refuse_old_nodes(urls[GLOBAL_ALIAS])
    except (Conflict, UnsuitableDatabase) as error:
        sys.exit(f"anvil: {error}")
    except psycopg.OperationalError as error:
        sys.exit(f"anvil: The database is unreachable: {error}".strip())


def exit_if_not_migrated(error: Exception) -> None:
    """Exit with a message if a command has failed because the node has not yet been restarted with this version."""
    if isinstance(error, ProgrammingError | psycopg.ProgrammingError) and any(
        is_outdated(alias, MigrationRecorder(connections[alias]).applied_migrations()) for alias in _ALIASES
    ):
        sys.exit(_NOT_MIGRATED)
