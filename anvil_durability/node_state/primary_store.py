"""Finds the primary store: the one that holds the node's identity, its secrets and the embedded database."""

from __future__ import annotations

import contextlib
import functools
import os
from collections.abc import Sequence
from pathlib import Path

from anvil_durability.node_state.survey import StorageSurvey, survey_storage
from anvil_durability.storage_layout import StorageError, StorageLayout
from dataplane.shards.store.pinned_directory import PinnedDirectory

PRIMARY_STORE_VARIABLE = "ANVIL_INTERNAL_PRIMARY_STORE"
"""The variable that passes the primary store to child processes, so that they need not probe other drives."""
_FINGERPRINT_VARIABLE = "ANVIL_INTERNAL_PRIMARY_FINGERPRINT"
_TIMEOUT_SECONDS = 3.0


def pass_to_children(primary: PinnedDirectory) -> None:
    """Make this directory the primary store of the processes that are started from now on."""
    os.environ |= {PRIMARY_STORE_VARIABLE: primary.name, _FINGERPRINT_VARIABLE: primary.fingerprint}


def inherited_primary() -> PinnedDirectory | None:
    """Return the supervisor's primary store, or None in a command. Raises `StorageError` if it has left its path."""
    path = os.environ.get(PRIMARY_STORE_VARIABLE)
    return _pin(path, os.environ.get(_FINGERPRINT_VARIABLE)) if path else None


@functools.cache
def _pin(path: str, fingerprint: str | None) -> PinnedDirectory:
    with contextlib.suppress(OSError):
        directory = PinnedDirectory(Path(path))
        if fingerprint == directory.fingerprint:
            return directory
    raise StorageError(f"The primary store {path} has been unmounted, moved or replaced since the node opened it.")


def find_layout(paths: Sequence[Path]) -> StorageLayout:
    """Return the layout of the primary store, or that of the first path if there is none. Raises `StorageError`."""
    if (primary := inherited_primary()) is not None:
        return StorageLayout(primary.as_path())
    return StorageLayout(survey_for_command(paths).primary or paths[0])


def survey_for_command(paths: Sequence[Path], timeout_seconds: float = _TIMEOUT_SECONDS) -> StorageSurvey:
    """Survey the node that the paths belong to. A command may be given only some of the node's storage paths."""
    survey = survey_storage(paths, timeout_seconds)
    if survey.record is None:
        return survey
    recorded = survey.record.stores
    # A copy of a store must never lead to the original's other stores.
    if any(recorded.get(survey.found[path].store_id or "") != str(path) for path in survey.records):
        return survey
    others = [Path(path) for path in recorded.values() if Path(path) not in paths]
    return survey_storage([*paths, *others], timeout_seconds) if others else survey
