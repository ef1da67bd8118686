"""Tries what a node needs of a file system, so that a start names the cause instead of failing in the middle."""

from __future__ import annotations

import contextlib
import errno
import fcntl
import logging
import mmap
import os
import shutil
import signal
import socket
import subprocess
import tempfile
from collections.abc import Callable, Collection, Sequence
from pathlib import Path
from typing import Final

from anvil_durability.child_process import UnixAccount, make_preexec_fn, unprivileged_account
from anvil_durability.drive_calls import call_on_drives
from anvil_durability.durable_files import make_private_directory
from anvil_durability.node_state.mount_points import refuse_unmounted
from anvil_durability.storage_layout import StorageError
from dataplane.shards.store.file_systems import mount_of
from dataplane.shards.store.identity import IDENTITY_FILE

logger = logging.getLogger("anvil_durability.node_state.file_system_checks")

_COMPLETE_TYPES: Final = frozenset({"ext2", "ext3", "ext4", "xfs", "btrfs", "zfs", "f2fs", "tmpfs", "overlay"})
_UNSUPPORTED: Final = frozenset(
    {errno.EPERM, errno.EACCES, errno.ENOTSUP, errno.ENOSYS, errno.EINVAL, errno.ENOLCK, errno.ENODEV, errno.EIO}
)
"""The errors that mean a missing feature. ntfs-3g and exfat-fuse report EIO for kinds of files that they lack."""
_SCRATCH_PREFIX: Final = f"{IDENTITY_FILE}.check-"
"""A drive on which a crash has left such a directory still counts as empty."""
_MAPS: Final = "shared memory maps"
_OWNERS: Final = "owners of files"
_ACCESS: Final = "access for the database's account, which a node that runs as root needs"
_MOUNT_ADVICE: Final = {
    _MAPS: "Mount it with page caching, which is `cache.files=partial` for mergerfs.",
    _ACCESS: "Run Anvil as an ordinary user, or mount with allow_other and open the directory with `chmod o+x`.",
}


def check_file_systems(paths: Sequence[Path], known: Collection[str], *, has_database: bool, seconds: float) -> None:
    """Raise `StorageError` if a new store's file system lacks a feature, and warn of one that is already in use.

    Every store needs the same features, because any of them may become the primary store. Drives that fail or hang are
    left to the other checks.
    """

    def check(path: Path) -> str:
        is_new = str(path) not in known and not (path / IDENTITY_FILE).exists()
        mount = mount_of(next(each for each in (path, *path.absolute().parents) if each.exists()))
        if mount is None or mount.type in _COMPLETE_TYPES:
            return ""
        if is_new:
            refuse_unmounted(path)
            make_private_directory(path)
        if not (missing := _missing_features(path, _database_account() if has_database else None)):
            return ""
        message = (
            f"The file system of {path} ({mount.type}, mounted at {mount.point}) lacks {', '.join(missing)}. "
            + _advice(missing)
        )
        if is_new:
            raise StorageError(message)
        return message

    for message in call_on_drives(paths, check, seconds).values():
        if message and isinstance(message, str):
            logger.warning("%s Until then, the store may expose secrets or be unable to run the database.", message)


def _advice(missing: Sequence[str]) -> str:
    if set(missing) <= _MOUNT_ADVICE.keys():
        return " ".join(_MOUNT_ADVICE[name] for name in missing)
    return "Use ext4, XFS, Btrfs or ZFS. NTFS works with the mount option `permissions`."


def _database_account() -> UnixAccount | None:
    try:
        return unprivileged_account()
    except LookupError:  # The start of the database explains this.
        return None


def _missing_features(path: Path, account: UnixAccount | None) -> list[str]:
    scratch = Path(tempfile.mkdtemp(prefix=_SCRATCH_PREFIX, dir=path))
    try:
        (file := scratch / "file").write_bytes(b"0")
        trials: dict[str, Callable[[], object]] = {
            "private permissions": lambda: _require(not scratch.stat().st_mode & 0o027),
            "hard links": lambda: os.link(file, scratch / "link"),
            "symbolic links": lambda: (scratch / "symlink").symlink_to(file.name),
            "file locks": lambda: _lock(file),
            _MAPS: lambda: _map(file),
            "Unix sockets": lambda: _bind(scratch),
            _OWNERS: lambda: _hand_over(scratch, account),
        }
        missing = [name for name, trial in trials.items() if not _works(trial)]
        if account is not None and _OWNERS not in missing and not _can_write(scratch, account):
            missing.append(_ACCESS)
        return missing
    finally:
        shutil.rmtree(scratch, ignore_errors=True)


def _works(trial: Callable[[], object]) -> bool:
    try:
        trial()
    except OSError as error:
        if error.errno not in _UNSUPPORTED:
            raise
        return False
    return True


def _require(condition: bool) -> None:
    if not condition:
        raise OSError(errno.ENOTSUP, "the change had no effect")


def _lock(path: Path) -> None:
    with path.open("r+b") as file:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)


def _map(path: Path) -> None:
    with path.open("r+b") as file:
        mmap.mmap(file.fileno(), 0).close()


def _bind(directory: Path) -> None:
    descriptor = os.open(directory, os.O_PATH)
    try:
        with socket.socket(socket.AF_UNIX) as listener:
            listener.bind(f"/proc/self/fd/{descriptor}/socket")  # The real path may be too long for a socket.
    finally:
        os.close(descriptor)


def _hand_over(directory: Path, account: UnixAccount | None) -> None:
    if account is not None:
        os.chown(directory, account.uid, account.gid)
    _require(directory.stat().st_uid == (os.geteuid() if account is None else account.uid))


def _can_write(directory: Path, account: UnixAccount) -> bool:
    """Return whether the account can write there. FUSE ignores the capability that lets it pass closed directories."""
    command = ["/bin/sh", "-c", ': > "$0"', str(directory / "written")]
    switch = make_preexec_fn(signal.SIGKILL, account, search_all_paths=True)
    with contextlib.suppress(subprocess.SubprocessError):  # Without the capability, the database's start explains.
        return not subprocess.run(command, preexec_fn=switch, capture_output=True, check=False).returncode  # noqa: S603
    return True
