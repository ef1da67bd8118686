"""Defines the interface of backup targets, and implements it for a local folder.

File names are slash-separated paths. A file becomes visible only when it is complete, and is always replaced
atomically.
"""

from __future__ import annotations

import errno
import os
import re
import secrets
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from io import FileIO
from pathlib import Path
from typing import Final, NamedTuple, Protocol

from anvil_durability.backup.targets.external_sort import sort_names
from dataplane.shards.store.durable_directory import make_durable_directory, sync_name

CHUNK_BYTES: Final = 1 << 20
_SMALL_FILE_BYTES: Final = 64 << 20
_UNFINISHED: Final = ".unfinished."
_UNFINISHED_NAME: Final = re.compile(rf"{re.escape(_UNFINISHED)}.+\.[0-9a-f]{{8}}")
_STALE_FILE_SECONDS: Final = 24 * 3600


class BackupFailed(Exception):
    """A backup operation failed. The message describes the problem, the affected file and the remedy."""


class DamagedFile(BackupFailed):
    """A backup file is missing or corrupt. Other files may still be intact."""


class TargetEntry(NamedTuple):
    name: str
    size: int
    modified: float
    """The modification time in Unix seconds, according to the target's clock."""
    is_archived: bool = False
    """Whether the store has moved the file to a class that must be restored before it can be read."""


class TargetWriter(Protocol):
    """A file that is being written. It becomes visible under its name on `commit`."""

    def write(self, data: bytes) -> None: ...

    def commit(self) -> None: ...

    def abandon(self) -> None:
        """Discard the file. This is idempotent, and has no effect after `commit`."""
        ...


class FileSink(Protocol):
    """A place that files are written to."""

    def create(self, name: str) -> TargetWriter: ...


class FileSource(Protocol):
    """A place that files are read from."""

    def read(self, name: str) -> Iterator[bytes]:
        """Yield a file's content in chunks of bounded size. Raise `DamagedFile` if the file does not exist."""
        ...


class BackupTarget(FileSink, FileSource, Protocol):
    """A thread-safe storage location for backups. Every method raises `BackupFailed` if the location is unusable."""

    def entries(self, folder: str) -> Iterator[TargetEntry]:
        """Yield all files under the folder, recursively, sorted by name."""
        ...

    def read_range(self, name: str, start: int, stop: int) -> bytes:
        """Return the bytes [start, stop) of a file, or fewer if it is shorter. Raise `DamagedFile` if it is missing."""
        ...

    def remove(self, name: str) -> None:
        """Delete a file if it exists."""
        ...


def write_file(target: FileSink, name: str, data: bytes) -> None:
    """Write a small file, replacing any that has this name."""
    writer = target.create(name)
    try:
        writer.write(data)
        writer.commit()
    finally:
        writer.abandon()


def read_file(target: FileSource, name: str) -> bytes:
    """Return the content of a small file. Raise `DamagedFile` if it is missing or too long."""
    data = bytearray()
    for chunk in target.read(name):
        data += chunk
        if len(data) > _SMALL_FILE_BYTES:
            raise DamagedFile(f"{name} is longer than {_SMALL_FILE_BYTES:,} bytes")
    return bytes(data)


class FolderTarget:
    """A backup target in a folder. Once it has seen the folder, it fails if that vanishes or another takes its path."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self._identity: tuple[int, int] | None = None

    def __str__(self) -> str:
        return str(self.root)

    def entries(self, folder: str) -> Iterator[TargetEntry]:
        try:
            self._require_same_folder()
            yield from _walk(self.root / folder, f"{folder}/")
            self._require_same_folder()
        except OSError as error:
            raise BackupFailed(f"{self.root / folder} cannot be read: {error}") from error

    def read(self, name: str) -> Iterator[bytes]:
        with self._open(name) as file:
            while chunk := file.read(CHUNK_BYTES):
                yield chunk

    def read_range(self, name: str, start: int, stop: int) -> bytes:
        with self._open(name) as file:
            return os.pread(file.fileno(), stop - start, start)

    @contextmanager
    def _open(self, name: str) -> Iterator[FileIO]:
        try:
            with open(self.root / name, "rb", buffering=0) as file:
                self._require_same_folder()
                yield file
        except FileNotFoundError as error:
            self._require_same_folder()
            raise DamagedFile(f"{self.root / name} is missing") from error
        except OSError as error:
            failure = DamagedFile if error.errno == errno.EIO else BackupFailed
            raise failure(f"{self.root / name} cannot be read: {error}") from error

    def create(self, name: str) -> TargetWriter:
        try:
            self._require_same_folder()
            return _FileWriter(self.root / name, self._require_same_folder)
        except OSError as error:
            raise BackupFailed(f"{self.root / name} cannot be written: {error}") from error

    def remove(self, name: str) -> None:
        path = self.root / name
        self._require_same_folder()
        try:
            path.unlink(missing_ok=True)
            for folder in Path(name).parents[:-2]:  # The top folders stay.
                (self.root / folder).rmdir()  # This is cheaper than checking whether it is empty.
        except OSError as error:
            if error.errno not in (errno.ENOENT, errno.ENOTEMPTY, errno.EEXIST):
                raise BackupFailed(f"{path} cannot be removed: {error}") from error

    def _require_same_folder(self) -> None:
        known = self._identity  # Another thread may create the folder after this one has found none.
        try:
            status = self.root.stat()
            identity = status.st_dev, status.st_ino
        except FileNotFoundError:
            identity = None
        except OSError as error:
            raise BackupFailed(f"{self} cannot be read: {error}") from error
        if known is None:
            self._identity = self._identity or identity
        elif identity != known:
            raise BackupFailed(
                f"{self} was unmounted, removed or replaced while it was in use. Mount its drive or share, and run the "
                "command again."
            )


class _FileWriter:
    def __init__(self, path: Path, check_folder: Callable[[], None]) -> None:
        make_durable_directory(path.parent, 0o700)
        self._check_folder = check_folder
        self._path = path
        self._temporary = path.with_name(f"{_UNFINISHED}{path.name}.{secrets.token_hex(4)}")
        self._file = self._temporary.open("xb")

    def write(self, data: bytes) -> None:
        try:
            self._file.write(data)
        except OSError as error:
            raise BackupFailed(f"{self._path} cannot be written: {error}") from error

    def commit(self) -> None:
        try:
            self._file.flush()
            os.fsync(self._file.fileno())
            self._file.close()
            self._temporary.replace(self._path)
            sync_name(self._path)
        except OSError as error:
            raise BackupFailed(f"{self._path} cannot be written: {error}") from error
        finally:
            self._check_folder()

    def abandon(self) -> None:
        self._file.close()
        self._temporary.unlink(missing_ok=True)


def _walk(folder: Path, prefix: str) -> Iterator[TargetEntry]:
    """Yield the files under a folder in name order. Skip unfinished files, and delete those older than a day."""
    try:
        found = os.scandir(folder)
    except FileNotFoundError:
        return
    with found:
        for name in sort_names(f"{one.name}/" if one.is_dir() else one.name for one in found):
            if name.endswith("/"):
                yield from _walk(folder / name, prefix + name)
                continue
            try:
                status = (folder / name).stat()
            except FileNotFoundError:  # A running backup has renamed or removed the file.
                continue
            if not name.startswith(_UNFINISHED):
                yield TargetEntry(prefix + name, status.st_size, status.st_mtime)
            elif _UNFINISHED_NAME.fullmatch(name) and time.time() - status.st_mtime > _STALE_FILE_SECONDS:
                with suppress(OSError):  # A restore or an export may have only read access.
                    (folder / name).unlink()
