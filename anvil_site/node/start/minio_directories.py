"""Inspects the directories of `anvil server` for MinIO's data and for buckets that were created with `mkdir`."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Collection, Sequence
from pathlib import Path
from typing import Final

from anvil_durability.drive_calls import call_on_drives
from anvil_durability.storage_layout import StorageError
from control.naming import validate_new_bucket_name
from dataplane.errors import InvalidBucketName
from dataplane.shards.store.identity import IDENTITY_FILE

BUCKET_DIRECTORIES_VARIABLE: Final = "ANVIL_INTERNAL_BUCKET_DIRECTORIES"
"""The variable that passes the comma-separated names of bucket directories to provisioning."""
OWN_DIRECTORIES: Final = frozenset(
    {"cluster", "logs", "mirror", "node", "postgres", "recovery", "run", "secrets", "set-aside", "shards", "tmp"}
)
"""The directories that a node creates in its stores. Temporary ones add a suffix that starts with a dot."""


def refuse_minio_data(paths: Sequence[Path]) -> None:
    """Raise `StorageError` for a directory of MinIO, on which a node would start without any of its objects."""
    for path, names in call_on_drives(paths, os.listdir).items():
        if not isinstance(names, OSError) and ".minio.sys" in names and IDENTITY_FILE not in names:
            raise StorageError(
                f"{path} contains MinIO's data (.minio.sys), which Anvil cannot read. Nothing was changed. Start Anvil "
                "on an empty directory or volume, keep MinIO running on this one, and copy the data with `anvil import "
                "minio` (docs/start/from-minio.md)."
            )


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
