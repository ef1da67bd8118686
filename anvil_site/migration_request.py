"""Checks the arguments of `anvil migrate`, and reads what it will do. Django's own parser needs the databases."""

from __future__ import annotations

from argparse import SUPPRESS, ArgumentParser, Namespace
from collections.abc import Sequence
from dataclasses import dataclass
from enum import Enum, auto

from anvil_durability.databases.db_router import ALIAS_BY_APP_LABEL, GLOBAL_ALIAS, REGIONAL_ALIAS


class MigrationScope(Enum):
    REPORT = auto()
    """The command changes nothing, as with `--plan`."""
    SELECTED = auto()
    """The arguments name a database or an app."""
    ALL = auto()


@dataclass(frozen=True)
class MigrationRequest:
    scope: MigrationScope
    runs: Sequence[tuple[str, Sequence[str]]]
    """The database and the arguments of each run of Django's command."""
    is_quiet: bool


def read_migration_request(words: Sequence[str]) -> MigrationRequest:
    """Exit if the words are invalid or ask for help."""
    given = _parse(words)
    if given.only_reports:
        scope = MigrationScope.REPORT
    else:
        scope = MigrationScope.SELECTED if given.database or given.app_label else MigrationScope.ALL
    return MigrationRequest(
        scope, _runs(given, words), is_quiet=given.verbosity == "0" or (given.check and not given.plan)
    )


def _runs(given: Namespace, words: Sequence[str]) -> list[tuple[str, Sequence[str]]]:
    if given.app_label:
        return [(ALIAS_BY_APP_LABEL[given.app_label], words)]
    # The regional database records only the migrations of its own apps.
    apps = (label for label, alias in ALIAS_BY_APP_LABEL.items() if alias == REGIONAL_ALIAS)
    runs = [(GLOBAL_ALIAS, words), *((REGIONAL_ALIAS, [*words, label]) for label in apps)]
    return [(alias, arguments) for alias, arguments in runs if given.database in (None, alias)]


def migrate_parser() -> ArgumentParser:
    parser = ArgumentParser(
        prog="anvil migrate",
        description="Create or upgrade both databases, as the start of a node does.",
        epilog="For development, the arguments of Django's migrate are accepted too. They can undo migrations.",
    )
    parser.add_argument("--check", action="store_true", help="change nothing; exit with 1 if a migration is missing")
    parser.add_argument("--plan", action="store_true", help="only list the missing migrations")
    parser.add_argument(
        "--database",
        choices=(GLOBAL_ALIAS, REGIONAL_ALIAS),
        help="only the global database, whose name is default, or only the regional one",
    )
    parser.add_argument("app_label", nargs="?", help=SUPPRESS)
    parser.add_argument("migration_name", nargs="?", help=SUPPRESS)
    for flag in ("--prune", "--version"):
        parser.add_argument(flag, action="store_true", help=SUPPRESS)
    special = "--fake", "--fake-initial", "--run-syncdb"
    parser.add_argument(*special, action="store_true", dest="is_special", help=SUPPRESS)
    neutral = "--noinput", "--no-input", "--no-color", "--force-color", "--skip-checks", "--traceback"
    parser.add_argument(*neutral, action="store_true", help=SUPPRESS)
    parser.add_argument("--settings", "--pythonpath", help=SUPPRESS)
    parser.add_argument("-v", "--verbosity", choices=list("0123"), help=SUPPRESS)
    return parser


def _parse(words: Sequence[str]) -> Namespace:
    parser = migrate_parser()
    given = parser.parse_args(words)
    given.only_reports = given.check or given.plan or given.version
    if given.prune and given.only_reports:
        parser.error("--prune changes the database, so it cannot be combined with --check or --plan")
    if (given.is_special or given.prune) and not given.app_label:
        parser.error("--fake, --fake-initial, --prune and --run-syncdb work on one app: add its name")
    alias = ALIAS_BY_APP_LABEL.get(given.app_label)
    if given.app_label and alias is None:
        parser.error(f"there is no app {given.app_label!r}: name one of {', '.join(sorted(ALIAS_BY_APP_LABEL))}")
    if alias and given.database not in (None, alias):  # Django would record the migrations without applying them.
        parser.error(f"{given.app_label} has no tables in the database {given.database}: use --database {alias}")
    if given.migration_name and not given.database:
        parser.error(
            f"migrating to {given.migration_name} may undo later migrations and delete data: add --database {alias}"
        )
    return given
