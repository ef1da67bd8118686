"""Makes a command work with the options of its node.

A starting node records the options that its commands depend on. A command takes the node's value of each one that its
own environment does not set, and refuses a conflicting value if it depends on that option. `command_keys` checks the
server keys, which are recorded in the global database.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from typing import Final

from anvil_durability.cluster.membership import ClusterFiles, load_membership
from anvil_durability.cluster.shared_values import load_rotated_secrets, load_shared_options
from anvil_durability.databases.configured_urls import urls_by_alias
from anvil_durability.databases.database_urls import django_database
from anvil_durability.databases.db_router import GLOBAL_ALIAS, URL_VARIABLES
from anvil_durability.node_state.primary_store import survey_for_command
from anvil_durability.node_state.survey import StorageSurvey
from anvil_durability.storage_layout import StorageError, StorageLayout
from anvil_site.cluster.option_defaults import MemberConfiguration, member_variables
from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.option_sources import format_option_value, load_options, option_sources
from anvil_site.configuration.options import OPTIONS, Options
from anvil_site.configuration.region_names import former_name_variables, former_region_names, region_variables
from anvil_site.configuration.sign_in_setup import sign_in_config
from anvil_site.node.processes.environment import RETAINED_VARIABLE
from anvil_site.node.processes.running_node import RunningNode, is_node_running
from anvil_site.node.state.recorded_options import RecordedDatabase, RecordedOptions, read_recorded_options
from control.management.command_table import COMMAND_TABLE
from dataplane.crypto.fingerprints import fingerprint_of

_STORE_COMMANDS: Final = ("backup_create", "backup_restore", "backup_verify", "repair_run", "speedtest", "verify")
"""The commands that open the node's stores and those of its peers."""
_PLACEMENT_COMMANDS: Final = (
    "backup_restore", "cluster_remove", "cluster_set_tolerance", "cluster_status", "nodes_*", "repair_status",
    "stores_*",
)  # fmt: skip
_VAULT_COMMANDS: Final = ("keys_create", "keys_rewrap", "keys_rotate")

SHARED_OPTIONS: Final[Mapping[str, tuple[str, ...]]] = {
    "REGION": (
        "apply", "backup_*", "buckets_*", "cluster_*", "debug_bundle", "describe", "nodes_*", "policies_explain",
        "repair_*", "replication_*", "smoke", "speedtest", "statistics_*", "stores_*", "tiers_*", "trace", "verify",
    ),
    "MIN_PROFILE": _PLACEMENT_COMMANDS,
    "STORAGE_CLASS_DRIVES": _PLACEMENT_COMMANDS,
    "STORAGE_CLASS_PROFILES": ("backup_restore",),
    "ENCRYPT_AT_REST": ("apply", "backup_restore"),
    "ACCOUNTLESS_TENANT": ("apply", "policies_explain"),
    "OPERATOR_TENANT": ("tenants_delete",),
    "VAULT_ADDR": _VAULT_COMMANDS,
    "VAULT_NAMESPACE": _VAULT_COMMANDS,
    "VAULT_TRANSIT_MOUNT": _VAULT_COMMANDS,
    "VAULT_TRANSIT_KEY": (),
    "DATABASE_PREPARED_STATEMENTS": (),
    "LEASE_LOCK_MODE": (),
    "OPENSEARCH_URL": (),
    "REPAIR_GRACE_SECONDS": (),
}  # fmt: skip
"""The options that commands take from their node, each with the commands that another value would mislead."""

_NAMES: Final = {option.variable: option.name for option in OPTIONS}


@dataclass(slots=True)
class InheritedOptions:
    variables: dict[str, str] = field(default_factory=dict)
    """The variables to add to the command's environment."""
    warnings: list[str] = field(default_factory=list)


def record_options(
    layout: StorageLayout, options: Options, *, has_embedded_database: bool, is_cut_off: bool = False
) -> None:
    """Record the options of a node that is starting. Its databases must be migrated."""
    sources = option_sources(os.environ)
    if has_embedded_database:  # The node has exported these variables itself.
        sources = {name: source for name, source in sources.items() if name not in URL_VARIABLES.values()}
    shared = [name for name in SHARED_OPTIONS if options.vault is not None or not name.startswith("VAULT_")]
    key_id, keys = options.secret_keys
    retained = os.environ.get(RETAINED_VARIABLE)
    urls, known = urls_by_alias(options), {}
    if is_cut_off:
        earlier = read_recorded_options(layout)
        known[GLOBAL_ALIAS] = "" if earlier is None else earlier.databases[GLOBAL_ALIAS].created
    RecordedOptions(
        values={variable: _text(options, variable) for variable in shared},
        sources=sources,
        key_id=key_id,
        key_fingerprints={name: fingerprint_of(key) for name, key in keys.items()},
        cluster_secret_fingerprints=[fingerprint_of(secret.encode()) for secret in options.cluster_secrets],
        databases={
            alias: RecordedDatabase(_address(url), known[alias] if alias in known else _creation_time(url))
            for alias, url in urls.items()
        },
        retained_names=None if retained is None else retained.replace(",", " ").split(),
        former_regions=former_region_names(),
    ).write(layout)


def inherit_node_options(command: str, environ: Mapping[str, str]) -> InheritedOptions:
    """Return what a command takes from the node of its STORAGE_PATH. Raises `InvalidOptions` on a conflict.

    The command itself reports invalid options and unusable stores.
    """
    try:
        options = load_options(environ)
        survey = survey_for_command(options.storage_paths)
    except InvalidOptions, StorageError:
        return InheritedOptions()
    inherited, layout = InheritedOptions(), StorageLayout(survey.primary or options.storage_paths[0])
    if len(survey.paths) > len(options.storage_paths):
        inherited.variables = {"STORAGE_PATH": format_option_value(tuple(survey.paths)), "STORAGE_PATH_FILE": ""}
    recorded, is_running = read_recorded_options(layout), is_node_running(layout)
    if recorded is None or (command == "cluster_status" and not is_running):
        return inherited
    if problems := list(_database_problems(options, recorded)):
        if options.embedded_database or command in _STORE_COMMANDS:
            raise InvalidOptions(problems)
        return InheritedOptions()  # The URLs select another deployment, and this command needs no stores.
    given = option_sources(environ)
    inherited.variables |= former_name_variables(recorded.former_regions)
    for variable in SHARED_OPTIONS.keys() & recorded.values.keys():
        text = recorded.values[variable]
        if variable == "REGION" and variable in given and options.region in recorded.former_regions:
            inherited.variables |= region_variables(text)
        elif variable not in given and variable in recorded.sources:
            inherited.variables[variable] = text
        elif variable not in given and variable != "REGION":
            continue  # Nobody has set it. During an upgrade, the node may still have an earlier default.
        # A stopped node may start with the command's value next, but it can never change its region.
        elif text != _text(options, variable) and (is_running or variable == "REGION") and _depends(command, variable):
            conflict = _describe_conflict(variable, _text(options, variable), recorded)
            # Operators run reports while they change an option, so these only warn.
            is_report = COMMAND_TABLE[command].read_only or COMMAND_TABLE[command].reports
            (inherited.warnings if is_report and variable != "REGION" else problems).append(conflict)
    if is_running and command in _STORE_COMMANDS:
        problems += [*_store_problems(survey, recorded), *_cluster_secret_problems(options, layout, recorded)]
    if problems:
        raise InvalidOptions(sorted(problems))
    return inherited


def shares_node_options(
    command: str, environ: Mapping[str, str], own: Options, node: RunningNode, layout: StorageLayout
) -> bool:
    """Return whether a command that reads would work with the `own` options of this node, and warn about none.

    It inherits the options as it would by itself. Raises `InvalidOptions`, `StorageError`, `TlsFileError` or OSError.
    """
    if (recorded := read_recorded_options(layout)) is None:
        return False
    inherited = (recorded.values.keys() & recorded.sources.keys()) - option_sources(environ).keys()
    complete = {**environ, **{variable: recorded.values[variable] for variable in inherited}}
    if node.embedded_database and (record := load_membership(layout)) is not None:
        complete |= member_variables(MemberConfiguration(record, load_shared_options(layout)), complete)
    given = load_options(complete)
    if given.tls_directory is not None:
        from anvil_site.tls.directory import read_authorities  # noqa: PLC0415 - most commands do not need it

        read_authorities(given.tls_directory)
    shared = SHARED_OPTIONS.keys() & recorded.values.keys()
    if given.region in recorded.former_regions:
        shared.remove("REGION")
    if not _depends(command, "MIN_PROFILE"):  # A founder has started before the default of a cluster applied.
        shared.remove("MIN_PROFILE")
    return (
        set(given.storage_paths) <= set(own.storage_paths)
        and all(_text(given, variable) == _text(own, variable) for variable in shared)
        and given.embedded_database == node.embedded_database
        and (given.embedded_database or urls_by_alias(given) == urls_by_alias(own))
        and _report_options(given) == _report_options(own)
    )


def _report_options(options: Options) -> tuple[object, ...]:
    """Return what reports depend on, although commands do not take it from their node."""
    sign_in = sign_in_config(options)
    replicas = options.global_database_replica_url, options.regional_database_replica_url
    return *replicas, sign_in.ldap is None, sign_in.unconfirmed_days


def _depends(command: str, variable: str) -> bool:
    return any(fnmatchcase(command, pattern) for pattern in SHARED_OPTIONS[variable])


def _describe_conflict(variable: str, text: str, recorded: RecordedOptions) -> str:
    restart = "" if variable == "REGION" else ", or restart the node with the new value"
    return (
        f"{variable} is {text!r} here, but {recorded.values[variable]!r} on the node. {recorded.source_of(variable)} "
        f"Unset it here{restart}."
    )


def _database_problems(options: Options, recorded: RecordedOptions) -> Iterator[str]:
    if options.embedded_database:
        # The stores may still hold the embedded database from which the node has moved to its own PostgreSQL.
        for variable in sorted(recorded.sources.keys() & URL_VARIABLES.values()):
            yield f"{variable} is missing: this node has no embedded database. {recorded.source_of(variable)}"
        return
    for alias, url in urls_by_alias(options).items():
        variable, database = URL_VARIABLES[alias], recorded.databases[alias]
        if _address(url) != database.address and _is_other_database(url, database):
            yield (
                f"{variable} names the database {_address(url)}, but the node of STORAGE_PATH uses "
                f"{database.address}. {recorded.source_of(variable)}"
            )


def _store_problems(survey: StorageSurvey, recorded: RecordedOptions) -> Iterator[str]:
    """Report paths that could not be completed, because they are not spelled as in the node's STORAGE_PATH."""
    if survey.record is not None and len(survey.paths) < len(survey.record.stores):
        yield (
            f"STORAGE_PATH names {len(survey.paths)} of the node's {len(survey.record.stores)} stores, which are "
            f"{','.join(survey.record.stores.values())}. {recorded.source_of('STORAGE_PATH')}"
        )


def _cluster_secret_problems(options: Options, layout: StorageLayout, recorded: RecordedOptions) -> Iterator[str]:
    """Report a secret with which the command could not reach the stores of the node's peers."""
    if not recorded.cluster_secret_fingerprints:
        return
    if ClusterFiles(layout).record.exists():
        with contextlib.suppress(StorageError, OSError):
            if options.cluster_secret is None or load_rotated_secrets(layout) is not None:
                return  # The command reads the secret from the member's files.
    source = recorded.source_of("CLUSTER_SECRET")
    if options.cluster_secret is None:
        yield f"CLUSTER_SECRET is missing: the stores of the other nodes cannot be reached without it. {source}"
    elif fingerprint_of(options.cluster_secret.encode()) not in recorded.cluster_secret_fingerprints:
        yield f"CLUSTER_SECRET differs from the node's. {source}"


def _text(options: Options, variable: str) -> str:
    value = getattr(options, _NAMES[variable])
    if variable.startswith("STORAGE_CLASS_"):
        return ",".join(f"{name}={setting}" for name, setting in sorted(value, key=lambda pair: pair[0]))
    return "" if value is None else format_option_value(value)


def _address(url: str) -> str:
    settings = django_database(url)
    return f"{settings['NAME']} at {settings['HOST'] or 'the default socket'}:{settings['PORT'] or 5432}"


def _is_other_database(url: str, database: RecordedDatabase) -> bool:
    import psycopg  # noqa: PLC0415 - most commands use the node's own URLs

    try:
        return _creation_time(url) != database.created
    except psycopg.errors.UndefinedTable:
        return True
    except psycopg.Error:
        return False  # The command reports that its database is unreachable.


def _creation_time(url: str) -> str:
    from dataplane.metadata.database.failover_connection import FailoverConnection  # noqa: PLC0415 - as above

    with FailoverConnection.connect(url, prepare_threshold=None) as connection:
        [(seconds,)] = connection.execute("SELECT extract(epoch FROM min(applied))::text FROM django_migrations")
    return str(seconds)
