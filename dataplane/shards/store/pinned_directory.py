"""Keeps a directory open, so that writes reach it even after a mount or a rename has put another one at its path.

Checking a path before each write would leave a gap. Files are therefore addressed through `/proc/self/fd`, which leads
to the directory that was opened and checked.
"""

from __future__ import annotations

import errno
import os
import re
import weakref
from functools import cached_property
from pathlib import Path, PosixPath

from dataplane.shards.store.file_systems import device_of, is_fuse
from dataplane.shards.store.identity import IDENTITY_FILE, NotAStore, read_identity


class PinnedDirectory:
    """An open directory. It is closed by `with`, or when nothing refers to it or to its paths any more."""

    def __init__(self, path: Path) -> None:
        """Open the directory that is at `path` now. Raises OSError."""
        self._descriptor = os.open(path, os.O_PATH | os.O_DIRECTORY)
        self._close = weakref.finalize(self, os.close, self._descriptor)
        self._close.atexit = False  # Exit handlers still write to the directory.
        self._status = os.fstat(self._descriptor)
        self.name = str(path)
        self.address = f"/proc/self/fd/{self._descriptor}"
        """A path that leads this process to the directory for as long as it is open."""

    def __enter__(self) -> Path:
        return self.as_path()

    def __exit__(self, *_: object) -> None:
        self.address = f"{os.devnull}/closed"  # The number of the descriptor will be reused.
        self._close()

    @property
    def fingerprint(self) -> str:
        """A text that no other directory has while this one is open."""
        status = os.fstat(self._descriptor)
        return f"{status.st_dev}:{status.st_ino}"

    @cached_property
    def device(self) -> int:
        return device_of(Path(self.address))

    @cached_property
    def is_fuse(self) -> bool:
        return is_fuse(Path(self.address))

    def is_in_place(self) -> bool:
        """Return whether the original path still leads to this directory."""
        try:
            found = os.stat(self.name)
            # Some FUSE file systems change the inode number of a directory.
            return os.path.samestat(found, self._status) or os.path.samestat(found, os.fstat(self._descriptor))
        except OSError:
            return False

    def as_path(self) -> Path:
        """Return a path that prints and compares like the original, but whose file operations use this directory.

        The same holds for all paths that are derived from it. Give other programs `str(path)`, because
        `os.fspath(path)` has a meaning only in this process.
        """
        directory, prefix = self, self.name.rstrip("/")

        class PinnedPath(PosixPath):
            __slots__ = ()

            def __fspath__(self) -> str:
                text = str(self)
                # Without the slash, `lstat` and O_NOFOLLOW would see the link in /proc.
                return f"{directory.address}/{text[len(prefix) + 1 :]}" if f"{text}/".startswith(f"{prefix}/") else text

        return PinnedPath(self.name)


def with_plain_paths(message: str) -> str:
    """Replace the addresses of open directories, which errors of the system contain, by paths that a person knows."""
    return re.sub(r"/proc/self/fd/\d+", lambda match: os.path.realpath(match[0]), message)


def pin_store(path: Path, store_id: str | None) -> PinnedDirectory:
    """Open the store at `path`, or a directory without a store if `store_id` is None. Raises OSError for any other."""
    directory = PinnedDirectory(path)
    try:
        found: str | None = read_identity(Path(directory.address)).id
    except NotAStore:
        found = None
    if found != store_id:
        raise OSError(errno.ENODEV, f"its {IDENTITY_FILE} is gone, unreadable or that of another store")
    return directory


class StorePin:
    """Follows a store to whichever directory holds it at its path, such as a replacement drive. It is thread-safe."""

    def __init__(self, path: Path, store_id: str) -> None:
        self._path = path
        self._store_id = store_id
        self._directory: PinnedDirectory | None = None

    def current(self) -> PinnedDirectory:
        """Return the store's directory, which usually costs one `stat`. Raises OSError unless it is at its path."""
        if (directory := self._directory) is None or not directory.is_in_place():
            self.release()
            directory = self._directory = pin_store(self._path, self._store_id)
        return directory

    def release(self) -> None:
        """Let the directory close once its writers have finished."""
        self._directory = None
