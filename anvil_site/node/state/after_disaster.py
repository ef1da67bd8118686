"""Prepares a node's stores for `anvil recover`, which starts from an empty database."""

from __future__ import annotations

import contextlib
from pathlib import Path

from anvil_site.configuration.options import Options
from anvil_site.databases.mirrors.directory import MirrorDamaged
from anvil_site.databases.mirrors.placement import Placement
from anvil_site.databases.mirrors.restore import restore_points
from anvil_site.drive_calls import START_TIMEOUT_SECONDS
from anvil_site.layout import Layout, StorageError
from anvil_site.node.state import refusals
from anvil_site.node.state.node_files import repair_files
from anvil_site.node.state.recovery import Recovery, RecoveryFailed, read_copies
from anvil_site.node.state.replicas import Replicas
from anvil_site.node.state.survey import Survey, take_survey


def give_up_lost_database(options: Options) -> Layout:
    """Return the primary store, after moving the node's identity and secrets to another one if it is lost.

    A lost embedded database is taken out of the record, so that a new one may be created. Call this with the stores
    locked. Raises `StorageError`, also where a mirror can still restore everything, or OSError.
    """
    survey = take_survey(options.storage_paths, START_TIMEOUT_SECONDS, probe=True)
    refusals.refuse_mixed_stores(survey)
    primary = None if survey.primary in survey.faults else survey.primary
    if survey.record is None:
        return Layout(primary or next((path for path in survey.found if path not in survey.faults), survey.paths[0]))
    record = survey.record_at_present_paths()
    is_lost = options.embedded_database and (primary is None or not survey.found[primary].has_database)
    if options.embedded_database:
        refusals.refuse_rivals(survey)
    if options.embedded_database and not is_lost:
        refusals.refuse_possibly_outdated(survey)
    if is_lost:
        _refuse_if_mirrored(survey)
        record = record.changed(mirrors={}, database="", epoch=record.epoch + 1)
    if primary is None:
        try:
            record = Recovery(survey, record, Placement(survey.paths, "off"), accept_loss=False).move_node_files()
        except RecoveryFailed as error:
            if is_lost:
                raise StorageError(f"{survey.lost_database()} {error}") from error
            return Layout(next(path for path in survey.found if path not in survey.faults))
    elif is_lost:
        Replicas(record, survey.paths).synchronize(START_TIMEOUT_SECONDS)
    layout = Layout(Path(record.stores[record.primary]))
    repair_files(layout, read_copies(survey) or {}, options)
    return layout


def _refuse_if_mirrored(survey: Survey) -> None:
    for mirror in survey.current_mirrors:
        with contextlib.suppress(MirrorDamaged, OSError):
            for point in (point for point in restore_points(mirror) if point.is_complete):
                point.base.verify()
                raise StorageError(
                    f"{survey.lost_database()} Its mirror on {mirror.store} has every acknowledged write, which a "
                    "snapshot has not. Start the node with `anvil serve`: it rebuilds the database from the mirror."
                )
