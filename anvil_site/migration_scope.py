"""Checks the arguments of `anvil migrate`, and reads what it will do. Django's own parser needs the databases."""

from __future__ import annotations

from argparse import ArgumentParser, Namespace
from collections.abc import Sequence
from enum import Enum, auto

from anvil_durability.databases.db_router import ALIAS_BY_APP_LABEL, GLOBAL_ALIAS, REGIONAL_ALIAS


class MigrationScope(Enum):
    REPORT = auto()
    """The command changes nothing, as with `--plan`."""
    SELECTED = auto()
    """The arguments name a database or an app."""
    ALL = auto()


def migration_scope(words: Sequence[str]) -> MigrationScope:
    """Exit with a usage error if the words are invalid."""
    given = _parse(words)
    if given.only_reports:
        return MigrationScope.REPORT
    return MigrationScope.SELECTED if given.database or given.app_label else MigrationScope.ALL


def django_arguments(words: Sequence[str]) -> list[list[str]]:
    """Return the arguments of each run of Django's command, which uses the global database unless told otherwise."""
    given = _parse(words)
    if given.app_label:
        return [["--database", given.database or ALIAS_BY_APP_LABEL.get(given.app_label, GLOBAL_ALIAS), *words]]
    if not given.only_reports or given.database == GLOBAL_ALIAS:
        return [list(words)]
    # The regional database records only the migrations of its own apps.
    apps = (label for label, alias in ALIAS_BY_APP_LABEL.items() if alias == REGIONAL_ALIAS)
    regional = [["--database", REGIONAL_ALIAS, *words, label] for label in apps]
    return regional if given.database else [list(words), *regional]


def _parse(words: Sequence[str]) -> Namespace:
    parser = ArgumentParser(prog="anvil migrate", usage="%(prog)s [--help]", add_help=False)
    parser.add_argument("--check", "--plan", "--version", action="store_true", dest="only_reports")
    parser.add_argument("--database", choices=(GLOBAL_ALIAS, REGIONAL_ALIAS))
    parser.add_argument("app_label", nargs="?")
    parser.add_argument("migration_name", nargs="?")
    parser.add_argument("--prune", action="store_true")
    parser.add_argument("--fake", "--fake-initial", "--run-syncdb", action="store_true", dest="is_special")
    neutral = "--noinput", "--no-input", "--no-color", "--force-color", "--skip-checks", "--traceback"
    parser.add_argument(*neutral, action="store_true")
    parser.add_argument("--settings", "--pythonpath")
    parser.add_argument("-v", "--verbosity", choices=list("0123"))
    given = parser.parse_args(words)
    if given.prune and given.only_reports:
        parser.error("--prune changes the database, so it cannot be combined with --check or --plan")
    if (given.is_special or given.prune) and not (given.database or given.app_label):
        parser.error("--fake, --fake-initial, --prune and --run-syncdb work on one database: add --database or an app")
    if given.migration_name and not given.database:
        parser.error(f"migrating to {given.migration_name} may undo later migrations and delete data: add --database")
    return given
