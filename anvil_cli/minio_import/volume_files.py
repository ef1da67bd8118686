"""Identifies the files that hold a key's versions on a volume, and the directories that belong to Anvil."""

from __future__ import annotations

import os
import stat
from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime
from pathlib import Path
from typing import NamedTuple

from anvil.s3.client import ObjectPath
from anvil_cli.minio_volume.activity import REMOVAL_FILE, SYSTEM_DIRECTORY
from anvil_cli.minio_volume.drives import VolumeDrives
from anvil_cli.minio_volume.erasure_layout import FOLDER_SUFFIX, read_entries
from anvil_cli.minio_volume.errors import UnreadableData
from anvil_cli.minio_volume.files import is_absence
from dataplane.shards.store.identity import IDENTITY_FILE


class VolumeFile(NamedTuple):
    path: str
    state: str
    """The file's inode, size and time, which show whether it is still the same."""


def file_at(path: str) -> VolumeFile | None:
    """Describe a regular file, or a directory if the path ends in a slash. Raises OSError."""
    try:
        found = os.lstat(path)
    except OSError as error:
        if is_absence(error):
            return None
        raise
    is_expected = path.endswith("/") or stat.S_ISREG(found.st_mode)
    return VolumeFile(path, f"{found.st_ino} {found.st_size} {found.st_mtime_ns}") if is_expected else None


def files_of_key(drives: VolumeDrives, place: ObjectPath, versions: Mapping[str, datetime]) -> list[VolumeFile]:
    """Return the key's files, or none if any may hold more than these versions and what they have overwritten."""
    try:
        if drives.sets:
            return _erasure_files(drives, place, versions)
        drive = drives.present[0]
        if any(is_store(drive / folder) for folder in Path(f"{place}_").parents):
            return []
        found = file_at(f"{drive}/{place}")
        return [found] if found else []
    except OSError, UnreadableData:
        return []


def _erasure_files(drives: VolumeDrives, place: ObjectPath, versions: Mapping[str, datetime]) -> list[VolumeFile]:
    name = place.key[:-1] + FOLDER_SUFFIX if place.key.endswith("/") else place.key
    files = []
    for drive in drives.present:
        directory = f"{drive}/{place.bucket}/{name}"
        files.append(file_at(f"{directory}/xl.meta") or file_at(f"{directory}/xl.json"))
        for stored in (entry.version for entry in read_entries(directory)):
            if "free-version" in stored.internal:  # It has no content.
                continue
            if stored.id not in versions or stored.modified > versions[stored.id]:
                return []
            folder = f"{directory}/{stored.data_directory}".removesuffix("/")
            files += (file_at(f"{folder}/part.{part.number}") for part in stored.parts)
    return [file for file in files if file]


def is_store(directory: Path) -> bool:
    return os.path.isfile(directory / IDENTITY_FILE) and os.path.isdir(directory / "shards")  # noqa: PTH112, PTH113


def without_stores(drives: VolumeDrives, names: Iterable[str]) -> list[str]:
    """Drop the directories that look like buckets, but that MinIO does not know and that hold a store of Anvil."""
    return [
        name
        for name in names
        if not any(is_store(drive / name) for drive in drives.present)
        or any(os.path.lexists(drive / SYSTEM_DIRECTORY / "buckets" / name) for drive in drives.present)
    ]


def has_removal_begun(drives: VolumeDrives) -> bool:
    return any(os.path.lexists(drive / SYSTEM_DIRECTORY / REMOVAL_FILE) for drive in drives.present)


def walk_files(top: str) -> Iterator[str]:
    """Yield the files below `top`, and each directory after its content with a final slash. Raises OSError.

    A link or a store of Anvil counts as one file. Memory grows only with the depth.
    """
    if not Path(top).is_dir():
        return
    if is_store(Path(top)):
        yield top
        return
    folders = [(top, os.scandir(top))]
    try:
        while folders:
            entry = next(folders[-1][1], None)
            if entry is None:
                yield f"{folders.pop()[0]}/"
            elif entry.is_dir(follow_symlinks=False) and not is_store(Path(entry.path)):
                folders.append((entry.path, os.scandir(entry.path)))
            else:
                yield entry.path
    finally:
        for _, entries in folders:
            entries.close()
