"""Finds the membership record on a node's stores, and checks whether stores may enter a cluster."""

from __future__ import annotations

import contextlib
import json
import os
import sys
from collections.abc import Mapping
from pathlib import Path

from anvil_durability.cluster.membership import ClusterError, ClusterFiles, decode_membership
from anvil_durability.cluster.shared_values import decode_shared_options, rotated_secrets
from anvil_durability.drive_calls import START_TIMEOUT_SECONDS, call_on_drives, describe_os_error
from anvil_durability.node_state import startup_checks
from anvil_durability.node_state.primary_store import survey_for_command
from anvil_durability.node_state.record import REPLICATED
from anvil_durability.node_state.survey import StorageSurvey, survey_storage
from anvil_durability.storage_layout import StorageError, StorageLayout
from anvil_site.cluster.option_defaults import (
    MemberConfiguration,
    member_variables,
    seed_variables,
)
from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.option_sources import load_options
from anvil_site.configuration.options import Options

_GUEST_VARIABLE = "ANVIL_INTERNAL_GUEST_CLUSTER"
_RELATIVE = ClusterFiles(StorageLayout(Path()))
_RECORD, _SECRETS = str(_RELATIVE.record), str(_RELATIVE.secrets)


def member_environment(environ: Mapping[str, str]) -> dict[str, str]:
    """Return the environment for a node, with the options from its membership record if it has one.

    Raises `InvalidOptions` or `StorageError`.
    """
    options = load_options(environ)
    if not options.embedded_database:
        return dict(environ)
    survey = survey_storage(options.storage_paths, START_TIMEOUT_SECONDS)
    if (member := find_member(survey)) is not None:
        complete = {**environ, **member_variables(member, environ)}
        rotated = rotated_secrets(member.shared)
        if rotated is not None and load_options(complete).cluster_secrets != rotated.accepted:
            sys.stderr.write(
                "anvil: CLUSTER_SECRET and CLUSTER_SECRET_PREVIOUS are ignored, because `anvil cluster rotate-secret` "
                "has replaced the secret. Remove them from this node's options.\n"
            )
        return complete
    for path, command in call_on_drives(survey.found, _unfinished_command).items():
        if command and isinstance(command, str):
            raise StorageError(f"{path} has begun to join a cluster. Repeat `{command}` to finish.")
    return dict(environ)


def variables_for_command(environ: Mapping[str, str]) -> dict[str, str]:
    """Return the options that a command inherits from a member. Raises `InvalidOptions` if they conflict.

    The command itself reports invalid options and unusable stores.
    """
    try:
        options = load_options(environ)
        member = find_member(survey_for_command(options.storage_paths)) if options.embedded_database else None
    except InvalidOptions, StorageError:
        return {}
    return {} if member is None else member_variables(member, environ)


def export_member_options(layout: StorageLayout) -> dict[str, str]:
    """Add a member's options to the environment. Return its seed variables, which are valid only with database URLs."""
    os.environ.pop(_GUEST_VARIABLE, None)
    if (member := _decode(_read(layout.root), layout.root)) is None:
        return {}
    os.environ.update(member_variables(member, os.environ))
    if member.record.is_guest:
        os.environ[_GUEST_VARIABLE] = member.record.cluster_id
    return seed_variables(member.record, os.environ)


def guest_cluster() -> str:
    """Return the ID of this node's cluster if it uses another one's global database. The databases must be open."""
    return os.environ.get(_GUEST_VARIABLE, "")


def find_member(survey: StorageSurvey) -> MemberConfiguration | None:
    """Read the member's configuration from the primary store, or else from its copies. Raises `StorageError`."""
    found = {path: files for path, files in call_on_drives(survey.found, _read).items() if isinstance(files, dict)}
    primary = survey.primary or survey.paths[0]
    files = found.get(primary, {}) if survey.primary is not None else {}
    intact = {name: content for name, content in files.items() if _is_json(content)}
    if survey.record is None:
        for path in (path for path in found if _RECORD in found[path] and path != primary):
            raise StorageError(
                f"{path} belongs to a cluster member that has not started yet. List it first in STORAGE_PATH."
            )
    elif survey.record.cluster and intact.keys() != {_RECORD, _SECRETS}:
        from anvil_durability.node_state.recovery import reconstruct_node_files  # noqa: PLC0415 - slow, and commands do without

        files = {**files, **(reconstruct_node_files(survey) or {}), **intact}
    return _decode(files, primary)


def is_member(options: Options) -> bool:
    """Return whether a node with the options from `member_environment` is a cluster member. Raises `StorageError`."""
    if not options.embedded_database or options.cluster_secret is None:
        return False
    return find_member(survey_storage(options.storage_paths, START_TIMEOUT_SECONDS)) is not None


def is_replicated(survey: StorageSurvey) -> bool:
    """Return whether the node must reach the database through its cluster, and may never start one by itself."""
    if survey.record is not None:
        return survey.record.cluster == REPLICATED
    return (member := find_member(survey)) is not None and not member.record.is_founder


def layout_for_new_cluster(survey: StorageSurvey) -> StorageLayout:
    """Return the primary store of empty stores or of a working single node. Raises `ClusterError` or `StorageError`."""
    startup_checks.refuse_mixed_stores(survey)
    startup_checks.refuse_lost_membership(survey)
    if not _used_paths(survey):
        return layout_for_joining(survey)
    primary = survey.primary
    if primary is None or primary not in survey.found or not survey.found[primary].has_database:
        raise ClusterError(
            "The storage paths hold data but no embedded database, so nothing was changed. If a drive has failed, "
            "first start the node with `anvil serve`. A node with its own PostgreSQL needs no `anvil cluster init`: "
            "see docs/deploy/own-postgresql.md."
        )
    return StorageLayout(primary)


def layout_for_new_region(survey: StorageSurvey) -> StorageLayout:
    """Return the future primary store. Raises `ClusterError` unless all stores are usable and empty."""
    if used := _used_paths(survey):
        raise ClusterError(
            f"The storage path {used[0]} already holds a node's data, and a new region begins with empty stores. "
            "Nothing was changed. Pass other paths with --storage-path."
        )
    return layout_for_joining(survey)


def layout_for_joining(survey: StorageSurvey) -> StorageLayout:
    """Return the future primary store. Raises `ClusterError` unless all stores are usable and empty."""
    if used := _used_paths(survey):
        raise ClusterError(
            f"The storage path {used[0]} already holds a node's data, and only empty stores can join a cluster. "
            "Nothing was changed. To keep the data, run `anvil cluster init` on this node and let the others join it. "
            "Otherwise pass other paths with --storage-path."
        )
    for path, error in survey.faults.items():
        if not isinstance(error, FileNotFoundError):
            raise ClusterError(f"The storage path {path} cannot be used: {describe_os_error(error)}.")
    return StorageLayout(survey.initial_primary)


def _used_paths(survey: StorageSurvey) -> list[Path]:
    return [path for path, facts in survey.found.items() if facts.was_used or facts.has_database]


def _unfinished_command(store: Path) -> str:
    return ClusterFiles(StorageLayout(store)).unfinished_command()


def _read(store: Path) -> dict[str, bytes]:
    files = {}
    for name in (_RECORD, _SECRETS):
        with contextlib.suppress(FileNotFoundError):
            files[name] = (store / name).read_bytes()
    return files


def _is_json(content: bytes) -> bool:
    try:
        json.loads(content)
    except ValueError:
        return False
    return True


def _decode(files: Mapping[str, bytes], store: Path) -> MemberConfiguration | None:
    if _RECORD not in files:
        return None
    record = decode_membership(files[_RECORD], store / _RECORD)
    return MemberConfiguration(record, decode_shared_options(files.get(_SECRETS, b""), store / _SECRETS))
