"""Deletes the files of a volume that a comparison has verified. Everything else stays, and `.minio.sys` with it."""

from __future__ import annotations

import errno
import json
import shutil
import sqlite3
import tempfile
import threading
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

from anvil.s3.errors import CommandFailed, FatalError
from anvil_cli.minio_import.volume_files import VolumeFile, file_at, walk_files, without_stores
from anvil_cli.minio_volume.activity import REMOVAL_FILE, SYSTEM_DIRECTORY
from anvil_cli.minio_volume.drives import VolumeDrives
from anvil_cli.minio_volume.layout import bucket_directories
from anvil_cli.minio_volume.source import MinioVolume
from anvil_cli.output import CommandOutput, counted
from dataplane.shards.store.durable_directory import sync_directory
from dataplane.shards.store.identity import IDENTITY_FILE

TRASH_DIRECTORY: Final = ".minio-removed"
"""The directory into which `.minio.sys` is moved first, so that an interruption does not leave a part of it."""
_FORMAT: Final = 1
_BATCH_KEYS: Final = 200


def require_removable(drives: VolumeDrives) -> None:
    if drives.omitted:
        raise FatalError(
            f"MinIO has {counted(drives.omitted, 'more drive')} than these, whose files could not be compared later. "
            "Give all directories of `minio server`, also those of lost drives"
        )
    for drive in drives.present:
        if (drive / IDENTITY_FILE).exists():
            raise FatalError(f"{drive} is also a store of Anvil. Delete MinIO's buckets there yourself")


class VolumeRemoval:
    """Collects the verified files in a temporary database, and deletes them. Methods may raise OSError."""

    def __init__(self, volume: MinioVolume) -> None:
        self._volume = volume
        self._drives = volume.drives.present
        self._buckets = without_stores(volume.drives, bucket_directories(map(str, self._drives)))
        self._has_folder_objects = not volume.drives.sets
        self._lock = threading.Lock()
        self._keys = 0
        self._database = sqlite3.connect("", check_same_thread=False)
        self._database.execute("CREATE TABLE files (path TEXT UNIQUE, state TEXT, key INT)")
        self._database.execute("CREATE INDEX files_by_key ON files (key)")

    def close(self) -> None:
        self._database.close()

    def add(self, files: Sequence[VolumeFile]) -> None:
        """Add all files of one key, from any thread."""
        with self._lock:
            rows = [(*file, self._keys) for file in files]
            self._database.executemany("INSERT OR IGNORE INTO files VALUES (?, ?, ?)", rows)
            self._keys += 1

    def resume(self) -> None:
        """Finish the keys that an interrupted removal has partly deleted. The others can be compared again."""
        folders = tuple(f"{drive}/{bucket}/" for drive in self._drives for bucket in self._buckets)
        for drive in self._drives:
            try:
                batch = json.loads((drive / SYSTEM_DIRECTORY / REMOVAL_FILE).read_bytes())
            except FileNotFoundError, ValueError:
                continue
            if batch["format"] == _FORMAT and batch["activity"] == self._volume.opened_at_activity:
                for key in batch["keys"]:
                    listed = map(VolumeFile._make, key)
                    files = [file for file in listed if file.path.startswith(folders) and "/../" not in file.path]
                    if any(file_at(file.path) is None for file in files):
                        self._unlink(files)

    def delete_files(self) -> None:
        for drive in self._drives:  # A drive that cannot be written must stop the removal before it begins.
            self._announce(drive, [])
            sync_directory(drive / SYSTEM_DIRECTORY)
        for first in range(0, self._keys, _BATCH_KEYS):
            keys = [self._files_of(key) for key in range(first, min(first + _BATCH_KEYS, self._keys))]
            files = [file for key in keys for file in key]
            self._volume.require_unchanged()
            if changed := next((file for file in files if file_at(file.path) != file), None):
                raise FatalError(f"{changed.path} has changed since it was compared. Stop MinIO, and run this again")
            self._announce(self._drives[0], keys)
            self._unlink(files)
        self._announce(self._drives[0], [])
        self._database.execute("DELETE FROM files")
        if not self._has_folder_objects:
            for top in self._bucket_paths():
                for path in walk_files(top):
                    if path.endswith("/") and path != f"{top}/":
                        _remove_if_empty(Path(path))

    def unverified(self) -> Iterator[str]:
        """Yield the paths that stay."""
        for top in self._bucket_paths():
            previous = ""
            for path in walk_files(top):
                is_folder_object = self._has_folder_objects and path != f"{top}/" and not previous.startswith(path)
                if (is_folder_object or not path.endswith("/")) and not self._is_verified(path):
                    yield path
                previous = path
        for drive in self._drives:
            uploads = walk_files(f"{drive}/{SYSTEM_DIRECTORY}/multipart")
            yield from (path for path in uploads if not path.endswith(("/", ".meta", ".json")))
        yield from (f"{SYSTEM_DIRECTORY}/{name}" for name in self._volume.unknown_files())

    def finish(self, output: CommandOutput) -> None:
        """Remove the empty buckets and `.minio.sys`, once nothing is unverified."""
        self._volume.require_unchanged()
        for path in map(Path, self._bucket_paths()):
            if path.is_symlink():
                path.unlink()
            elif path.is_dir():
                path.rmdir()
        trash = {}
        for drive in self._drives:
            (drive / TRASH_DIRECTORY).mkdir(exist_ok=True)
            trash[drive] = Path(tempfile.mkdtemp(dir=drive / TRASH_DIRECTORY))
        for drive in self._drives:
            (drive / SYSTEM_DIRECTORY).rename(trash[drive] / SYSTEM_DIRECTORY)
        for drive in self._drives:
            sync_directory(drive)
        empty_trash(self._drives, output)

    def _files_of(self, key: int) -> list[VolumeFile]:
        rows = self._database.execute("SELECT path, state FROM files WHERE key = ?", (key,))
        return list(map(VolumeFile._make, rows))

    def _bucket_paths(self) -> list[str]:
        return [f"{drive}/{bucket}" for bucket in self._buckets for drive in self._drives]

    def _is_verified(self, path: str) -> bool:
        try:
            return bool(self._database.execute("SELECT 1 FROM files WHERE path = ?", (path,)).fetchall())
        except UnicodeEncodeError:
            return False

    def _announce(self, drive: Path, keys: Sequence[Sequence[VolumeFile]]) -> None:
        batch = {"format": _FORMAT, "activity": self._volume.opened_at_activity, "keys": keys}
        (drive / SYSTEM_DIRECTORY / REMOVAL_FILE).write_text(json.dumps(batch))

    def _unlink(self, files: Sequence[VolumeFile]) -> None:
        for file in files:
            path = Path(file.path)
            if file_at(file.path) == file:
                (path.rmdir if file.path.endswith("/") else path.unlink)()
            for folder in path.parents if self._has_folder_objects else ():  # An emptied folder would be a new object.
                if folder.parent in self._drives or not _remove_if_empty(folder):
                    break


def _remove_if_empty(folder: Path) -> bool:
    try:
        folder.rmdir()
    except OSError as error:
        if error.errno not in (errno.ENOTEMPTY, errno.EEXIST, errno.ENOENT):
            raise
        return error.errno == errno.ENOENT
    return True


def empty_trash(paths: Sequence[Path], output: CommandOutput) -> bool:
    """Delete what `VolumeRemoval.finish` has moved, and return whether there was anything. Raises OSError."""
    found = [path for path in paths if (path / TRASH_DIRECTORY).is_dir()]
    for path in found:
        if any(each.name != SYSTEM_DIRECTORY for each in (path / TRASH_DIRECTORY).glob("*/*")):
            raise CommandFailed(
                f"{path / TRASH_DIRECTORY} has buckets from an interrupted removal by release 0.3.0, which can no "
                "longer be compared. Check that Anvil has their objects, and delete that folder yourself"
            )
    for path in found:
        shutil.rmtree(path / TRASH_DIRECTORY)
        output.result(f"Removed MinIO's files from {path}.", removed=str(path))
    return bool(found)
