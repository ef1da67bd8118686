"""Drops root privileges in the `minio` image, which starts as root so that it can use root-owned bind mounts."""

from __future__ import annotations

import contextlib
import os
import stat
from collections.abc import Sequence
from pathlib import Path

from anvil_durability.child_process import UnixAccount, switch_account, unprivileged_account
from anvil_durability.drive_calls import call_on_drives
from anvil_durability.storage_layout import StorageError
from anvil_site.container_image import IMAGE_DROPS_ROOT, IMAGE_STORAGE_PATH
from dataplane.shards.store.identity import IDENTITY_FILE


def drop_container_root(paths: Sequence[Path], *, prepare: bool, volumes: Sequence[Path] = ()) -> None:
    """Continue as the owner of the stores. Outside that image, or without root, do nothing. Raise `StorageError`.

    With `prepare`, that account first gets the root-owned storage directories, but not the files in them.
    `volumes` are the directories that contain the stores, if those are subdirectories.
    """
    if IMAGE_DROPS_ROOT not in os.environ or (default := unprivileged_account()) is None:
        return
    of_stores = _owners(paths, IDENTITY_FILE)
    account = next(iter(of_stores or [owner for owner in _owners(volumes or paths, ".") if owner.uid]), default)
    if account.uid == 0:
        return  # The stores were created by a container that was run as root explicitly.
    if prepare:
        # The node's own checks report any directory that remains unusable.
        call_on_drives(paths, lambda path: _transfer(path, account, create=not of_stores))
    try:
        switch_account(account)
    except OSError as error:
        raise StorageError(
            f"Cannot switch from root to uid {account.uid}: {error.strerror}. Run the container with "
            f"`--user {account.uid}:{account.gid}`, or give it the capabilities SETUID and SETGID."
        ) from error
    if account.uid == default.uid and os.environ.get("HOME", "/root") == "/root":
        os.environ["HOME"] = os.environ[IMAGE_STORAGE_PATH]


def _owners(paths: Sequence[Path], name: str) -> list[UnixAccount]:
    found = call_on_drives(paths, lambda path: (path / name).stat())
    statuses = (found[path] for path in paths)
    return [
        UnixAccount(str(each.st_uid), each.st_uid, each.st_gid) for each in statuses if not isinstance(each, OSError)
    ]


def _transfer(path: Path, account: UnixAccount, *, create: bool) -> None:
    if create:
        with contextlib.suppress(FileExistsError):
            path.mkdir(mode=0o700, parents=True)
    status = path.lstat()  # A symbolic link could lead outside the volume.
    if stat.S_ISDIR(status.st_mode) and status.st_uid == 0 and not status.st_mode & stat.S_IWOTH:
        os.chown(path, account.uid, account.gid, follow_symlinks=False)
