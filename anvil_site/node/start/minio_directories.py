"""Inspects the directories of `anvil server` for MinIO's data and for buckets that were created with `mkdir`."""

from __future__ import annotations

import contextlib
import enum
import os
from collections.abc import Callable, Collection, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from anvil_cli.minio_volume.activity import SYSTEM_DIRECTORY
from anvil_durability.drive_calls import call_on_drives
from anvil_durability.storage_layout import NESTED_STORE, StorageError
from anvil_site.node.start.import_marker import ImportMarker, read_activities, read_marker
from control.naming import validate_new_bucket_name
from dataplane.errors import InvalidBucketName
from dataplane.shards.store.identity import IDENTITY_FILE

BUCKET_DIRECTORIES_VARIABLE: Final = "ANVIL_INTERNAL_BUCKET_DIRECTORIES"
"""The variable that passes the comma-separated names of bucket directories to provisioning."""
OWN_DIRECTORIES: Final = frozenset(
    {"cluster", "logs", "mirror", "node", "postgres", "recovery", "run", "secrets", "set-aside", "shards", "tmp"}
)
"""The directories that a node creates in its stores. Temporary ones add a suffix that starts with a dot."""
IN_PLACE_TARGET: Final = "in-place"
"""The name of the target in the journal of IMPORT_MINIO, whose node has another URL at each start."""
_JOURNAL_DIRECTORY: Final = "minio_import"  # Unlike a name with a hyphen, this cannot stand for a bucket.


class ImportStep(enum.Enum):
    IMPORT = enum.auto()
    RETRY = enum.auto()
    """Try to complete a partial import. The node has served it, so it starts whatever the result is."""
    ADOPT = enum.auto()
    """Only copy the journal of release 0.3.0 into the database."""


class VolumeState(NamedTuple):
    stores: list[Path]
    """The node's storage paths."""
    step: ImportStep | None = None
    marker: ImportMarker | None = None


def inspect_volumes(paths: Sequence[Path], import_minio: str) -> VolumeState:
    """Find the stores, which are subdirectories on a volume of MinIO.

    Raise `StorageError` if the node would start without some of MinIO's objects.
    """
    listed = {path: names for path, names in call_on_drives(paths, os.listdir).items() if isinstance(names, list)}
    shared = [path for path, names in listed.items() if IDENTITY_FILE not in names]
    with_minio = [path for path in shared if SYSTEM_DIRECTORY in listed[path]]
    if not with_minio and not any(NESTED_STORE in listed[path] for path in shared):
        return VolumeState(list(paths))
    stores = [path if path in listed and path not in shared else path / NESTED_STORE for path in paths]
    if not with_minio:
        return VolumeState(stores)
    marker = read_marker(stores)
    if marker is not None and marker.is_current(read_activities(with_minio)):
        if not marker.target and find_journal(shared):
            return VolumeState(stores, ImportStep.ADOPT, marker)
        return VolumeState(stores, ImportStep.RETRY if marker.problem and import_minio == "true" else None, marker)
    if import_minio == "false":
        state = (
            "has been used by MinIO, or copied, since its import" if marker else "contains MinIO's data (.minio.sys)"
        )
        raise StorageError(
            f"{with_minio[0]} {state}. Nothing was changed. Set IMPORT_MINIO=true to import that data at the start, "
            "which leaves MinIO's files as they are. Or start Anvil on an empty directory, and run `anvil import "
            "minio` (docs/start/minio.md)."
        )
    return VolumeState(stores, ImportStep.IMPORT, marker)


def import_problem(stores: Sequence[Path], recorded: Callable[[str], str | None] = lambda _: None) -> str | None:
    """Return why stores on a volume of MinIO may lack some of MinIO's data, or None.

    `recorded` returns the database's account of a source, which overrides the marker's unless it is None.
    """
    volumes = [store.parent for store in map(Path.absolute, stores) if store.name == NESTED_STORE]
    state = inspect_volumes(volumes, "true")
    if state.step is ImportStep.ADOPT and (journal := find_journal(volumes)):
        from anvil_cli.minio_import.journal import has_reported_gaps  # noqa: PLC0415 - a start must not load it

        if has_reported_gaps(journal):
            return f"The import of MinIO's data in {volumes[0]} was partial. Start `anvil server` for the details."
    if state.step is not ImportStep.IMPORT:
        if state.marker is None or not state.marker.problem:
            return None
        problem = recorded(state.marker.source)
        return state.marker.problem if problem is None else problem or None
    return (
        f"The import of MinIO's data in {volumes[0]} is unfinished, or MinIO has run since. Start `anvil server` with "
        "IMPORT_MINIO=true to complete it."
    )


def find_journal(paths: Sequence[Path]) -> Path | None:
    """Return the journal of an import that `anvil server` has begun on these directories."""
    return next(filter(os.path.isdir, (path / NESTED_STORE / _JOURNAL_DIRECTORY for path in paths)), None)


def new_journal(path: Path) -> Path:
    return path / NESTED_STORE / _JOURNAL_DIRECTORY


def find_bucket_directories(paths: Sequence[Path]) -> tuple[list[str], list[str]]:
    """Return the names of the empty directories that stand for buckets, and a warning for each one with content."""
    names, warnings = set(), []
    for found in call_on_drives(paths, _candidates).values():
        for directory, is_empty in () if isinstance(found, OSError) else found:
            if is_empty:
                names.add(directory.name)
            else:
                warnings.append(f"{directory} is not empty, so it is ignored. Upload its files with `anvil sync`.")
    return sorted(names), warnings


def remove_bucket_directories(paths: Sequence[Path], names: Collection[str]) -> None:
    """Remove the named directories if they are empty, so that a deleted bucket does not return at the next start."""

    def remove(path: Path) -> None:
        for name in names:
            with contextlib.suppress(OSError):
                (path / name).rmdir()

    if names:
        call_on_drives(paths, remove)


def _candidates(path: Path) -> list[tuple[Path, bool]]:
    """Return the subdirectories with valid bucket names, and whether each is empty."""
    entries = sorted(path.iterdir())
    # Before the first start, even a directory such as `logs` can only have been created by the user.
    is_new = not {entry.name for entry in entries} & {IDENTITY_FILE, "node.lock", "shards", "recovery"}
    found = []
    for entry in entries:
        with contextlib.suppress(OSError, InvalidBucketName):
            validate_new_bucket_name(entry.name)
            with os.scandir(entry) as content:
                is_empty = next(content, None) is None
            is_own = entry.name.partition(".")[0] in OWN_DIRECTORIES
            if not entry.is_symlink() and (not is_own or (is_new and is_empty and not entry.is_mount())):
                found.append((entry, is_empty))
    return found
