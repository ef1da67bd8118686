"""Prepares a node's stores for `anvil recover`, which starts from an empty database."""

from __future__ import annotations

import contextlib
import dataclasses
from collections.abc import Callable
from pathlib import Path

from anvil_durability.databases.mirrors.directory import MirrorDamaged
from anvil_durability.databases.mirrors.placement import MirrorPlacement
from anvil_durability.databases.mirrors.restore import restore_points
from anvil_durability.drive_calls import START_TIMEOUT_SECONDS
from anvil_durability.maintenance import version_checks
from anvil_durability.node_state import startup_checks
from anvil_durability.node_state.node_files import read_all_files, repair_files
from anvil_durability.node_state.recovery import PrimaryRecovery, PrimaryRecoveryFailed, reconstruct_node_files
from anvil_durability.node_state.replicas import NodeStateReplicas
from anvil_durability.node_state.survey import StorageSurvey, survey_storage
from anvil_durability.storage_layout import StorageError, StorageLayout
from anvil_site.configuration.options import Options
from anvil_site.configuration.wrapped_keys import parse_server_key


def abandon_lost_database(options: Options, require_snapshot: Callable[[Options], object]) -> StorageLayout:
    """Return the primary store, first moving the node's identity and secrets to another store if it is lost.

    A lost embedded database is removed from the node record so that a new one can be created. Its drive may merely be
    unmounted, so `require_snapshot` is called first, with the server key in its options, and must raise unless recovery
    can succeed.

    The caller must hold the storage locks. Raise `StorageError` or OSError on failure, and `StorageError` if a mirror
    can still restore everything.
    """
    survey = survey_storage(options.storage_paths, START_TIMEOUT_SECONDS, probe=True)
    startup_checks.refuse_mixed_stores(survey)
    primary = None if survey.primary in survey.faults else survey.primary
    has_database = any(path == primary and facts.has_database for path, facts in survey.found.items())
    is_lost = options.embedded_database and not has_database
    if options.embedded_database:
        startup_checks.refuse_split_brain(survey)
    if is_lost:
        version_checks.refuse_interrupted_upgrade(survey)
        version_checks.refuse_mirrors_of_other_version(survey.current_mirrors)
        _refuse_if_mirrored(survey)
        require_snapshot(with_server_key(options, survey))
    if survey.record is None:
        return StorageLayout(
            primary or next((path for path in survey.found if path not in survey.faults), survey.paths[0])
        )
    record = survey.record_at_present_paths(new_epoch=is_lost)
    if is_lost:
        record = record.changed(mirrors={}, database="")
    elif options.embedded_database:
        startup_checks.refuse_possibly_outdated(survey)
    if primary is None:
        try:
            record = PrimaryRecovery(
                survey, record, MirrorPlacement(survey.paths, "off"), accept_loss=False
            ).move_node_files()
        except PrimaryRecoveryFailed as error:
            if is_lost:
                raise StorageError(f"{survey.describe_lost_database()} {error}") from error
            return StorageLayout(next(path for path in survey.found if path not in survey.faults))
    elif is_lost:
        NodeStateReplicas(record, survey.paths).synchronize(START_TIMEOUT_SECONDS)
    layout = StorageLayout(Path(record.stores[record.primary]))
    repair_files(layout, reconstruct_node_files(survey) or {}, options)
    return layout


def with_server_key(options: Options, survey: StorageSurvey) -> Options:
    """Return the options with the generated server key, unless they give one."""
    if options.secret_encryption_key is not None:
        return options
    layout = StorageLayout(survey.primary or survey.paths[0])
    files = reconstruct_node_files(survey) or (read_all_files(layout) if layout.root in survey.found else {})
    try:
        key = parse_server_key(files[str(layout.secret_encryption_key.relative_to(layout.root))].decode())
    except KeyError, ValueError:
        raise StorageError(
            "The stores that are present cannot restore the server key. If the node had its key as an option, set "
            "ANVIL_SECRET_ENCRYPTION_KEY, its ID and the previous keys as there. If it generated the key, mount more "
            "of its stores, or set ANVIL_SECRET_ENCRYPTION_KEY to your copy."
        ) from None
    return dataclasses.replace(options, secret_encryption_key=key)


def _refuse_if_mirrored(survey: StorageSurvey) -> None:
    for mirror in survey.current_mirrors:
        with contextlib.suppress(MirrorDamaged, OSError):
            for point in (point for point in restore_points(mirror) if point.is_complete):
                point.base.verify()
                raise StorageError(
                    f"{survey.describe_lost_database()} Its mirror on {mirror.store} has every "
                    "acknowledged write, which a "
                    "snapshot has not. Start the node with `anvil serve`: it rebuilds the database from the mirror."
                )
