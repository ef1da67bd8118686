"""The locks that keep two nodes, or a node and a command, from using the same storage paths."""

from __future__ import annotations

import contextlib
import fcntl
import os
import time
from collections.abc import Sequence
from pathlib import Path

from anvil_durability.cluster.membership import ClusterFiles
from anvil_durability.drive_calls import call_on_drives
from anvil_durability.durable_files import make_private_directory
from anvil_durability.node_state.mount_points import refuse_unmounted
from anvil_durability.storage_layout import StorageError, StorageLayout
from anvil_site.container_image import volume_advice

_LOCK_FILE = "node.lock"
_LOCK_FLAGS = os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW
_WAIT_SECONDS = 20.0
"""How long the children of a killed supervisor, or a command that runs the database, may take to end."""
_held_here: set[tuple[int, int]] = set()
"""The device and inode of each file that this process has locked."""


class StorageInUse(StorageError):
    """Another process holds the lock on a storage path."""


class StorageLock:
    """Locks on the storage paths, held by a node or by a command that runs the embedded database.

    The supervisor's children inherit them, so a node is over only when the last of its processes is.
    """

    def __init__(self, paths: Sequence[Path]) -> None:
        """Lock the directories that exist and respond. Raise `StorageError` if another process holds a lock."""
        self._paths = paths
        self._held: dict[tuple[int, int], int] = {}
        try:
            self.lock_stores(paths)
        except BaseException:
            self.release()
            raise

    @property
    def descriptors(self) -> list[int]:
        return list(self._held.values())

    def lock_stores(self, paths: Sequence[Path]) -> None:
        """Also lock the directories that have been created or mounted since. Raises `StorageError`."""
        opened = call_on_drives(paths, lambda path: _open(path, os.O_RDONLY | os.O_DIRECTORY))
        waiting = {path: found for path, found in opened.items() if not isinstance(found, OSError)}
        try:
            for path in list(waiting):
                self._take(*waiting.pop(path), path)
        finally:
            for descriptor, _ in waiting.values():
                os.close(descriptor)

    def claim(self, primary: Path) -> None:
        """Create and lock the primary store's directory, and leave this node's pid in it. Raises `StorageError`."""
        create_store_directory(primary)
        try:
            self.lock_stores([primary])
            pid_file = self._take(*_open(_lock_file(primary), _LOCK_FLAGS), primary)
            if ClusterFiles(StorageLayout(primary)).record.exists() and not (primary / _LOCK_FILE).is_dir():
                (primary / _LOCK_FILE).unlink()
                make_private_directory(primary / _LOCK_FILE)
                pid_file = self._take(*_open(_lock_file(primary), _LOCK_FLAGS), primary)
        except OSError as error:
            raise _unusable(primary, error) from error
        with contextlib.suppress(OSError):  # On a full drive, the lock still works without the PID.
            os.pwrite(pid_file, f"{os.getpid():<10}\n".encode(), 0)

    def release(self) -> None:
        """Unlock all paths, also for a killed child that cannot close its descriptors while a drive hangs."""
        for descriptor in self._held.values():
            fcntl.flock(descriptor, fcntl.LOCK_UN)
            os.close(descriptor)
        _held_here.difference_update(self._held)
        self._held.clear()

    def _take(self, descriptor: int, file_id: tuple[int, int], path: Path) -> int:
        """Lock the opened file unless it is locked already, and return the descriptor that holds the lock."""
        if file_id in self._held:
            os.close(descriptor)
            return self._held[file_id]
        deadline = time.monotonic() + _WAIT_SECONDS
        while not _try_lock(descriptor, fcntl.LOCK_EX):
            holder = self._running_supervisor()
            if holder or time.monotonic() >= deadline:
                os.close(descriptor)
                raise StorageInUse(
                    f"Another node{f' (pid {holder})' if holder else ''} runs on the storage path {path}; stop it, "
                    "or give this one a STORAGE_PATH of its own."
                )
            time.sleep(0.05)
        self._held[file_id] = descriptor
        _held_here.add(file_id)
        return descriptor

    def _running_supervisor(self) -> str:
        """Return the pid of another node that runs on the paths. Any other holder of a lock is about to end."""
        pids = (pid for pid in call_on_drives(self._paths, _pid_in_locked_file).values() if isinstance(pid, str))
        return next((pid for pid in pids if pid != str(os.getpid()) and _is_alive(pid)), "")


def create_store_directory(path: Path) -> None:
    """Create the directory if it is missing. Raises `StorageError`, also if it is below an unmounted mount point."""
    try:
        refuse_unmounted(path)
        make_private_directory(path)
    except OSError as error:
        raise _unusable(path, error) from error


def _unusable(path: Path, error: OSError) -> StorageError:
    advice = volume_advice() if isinstance(error, PermissionError) else ""
    return StorageError(f"The storage path {path} cannot be used: {error.strerror}.{advice}")


def is_claimed(paths: Sequence[Path]) -> bool:
    """Return whether a node or another command holds the lock on any of the paths."""

    def is_locked(path: Path) -> bool:
        descriptor, file_id = _open(path, os.O_RDONLY | os.O_DIRECTORY)
        try:
            return file_id not in _held_here and not _try_lock(descriptor, fcntl.LOCK_SH)
        finally:
            os.close(descriptor)

    return any(found is True for found in call_on_drives(paths, is_locked).values())


def has_supervisor(paths: Sequence[Path]) -> bool:
    """Return whether a node has claimed one of the paths as its primary store. A command never does."""
    return any(pid and isinstance(pid, str) for pid in call_on_drives(paths, _pid_in_locked_file).values())


def _lock_file(store: Path) -> Path:
    """Return the file that holds the node's PID.

    On a cluster member, `node.lock` is a directory. Versions that read no node record cannot lock it, and so refuse to
    serve the member's copy of the database as a single node.
    """
    path = store / _LOCK_FILE
    return path / "cluster-member" if path.is_dir() else path


def _open(path: Path, flags: int) -> tuple[int, tuple[int, int]]:
    descriptor = os.open(path, flags, 0o600)
    status = os.fstat(descriptor)
    return descriptor, (status.st_dev, status.st_ino)


def _try_lock(descriptor: int, mode: int) -> bool:
    try:
        fcntl.flock(descriptor, mode | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def _pid_in_locked_file(path: Path) -> str:
    with _lock_file(path).open("rb") as file:
        return "" if _try_lock(file.fileno(), fcntl.LOCK_SH) else file.read(32).decode(errors="replace").strip()


def _is_alive(pid: str) -> bool:
    """Return whether the process exists and is not a zombie."""
    try:
        return Path(f"/proc/{int(pid)}/stat").read_text().rsplit(")", 1)[1].split()[0] not in ("Z", "X")
    except OSError, ValueError:
        return False
