"""Keeps a node from creating a store in the mount point of a drive that is not mounted.

Such a directory looks like that of a first start, and everything that describes the drive is on the drive. The evidence
therefore comes from the system's configuration, and from notes in the state directory of the node's account.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
from collections.abc import Sequence
from pathlib import Path

from anvil_durability.durable_files import make_private_directory, write_private
from anvil_durability.storage_layout import StorageError
from dataplane.shards.store.file_systems import configured_mount_points, mount_of, mounts
from dataplane.shards.store.identity import IDENTITY_FILE

_MAX_NOTES = 256


def refuse_unmounted(path: Path) -> None:
    """Raise `StorageError` if `path` has no store and is at or below an unmounted mount point. May raise OSError."""
    if (path / IDENTITY_FILE).exists():  # This also makes an automounter mount the drive.
        return
    real = Path(os.path.realpath(str(path)))
    mounted = {Path("/"), *(mount.point for mount in mounts())}  # A chroot may have no mount at its root.
    configured, note = configured_mount_points(), _note_of(path)
    remembered = Path(_read(note)) if note is not None else None
    for directory in (real, *real.parents):
        if directory in mounted:
            return
        if directory in configured:
            evidence, remedy = f"{configured[directory]} lists it as a mount point", "remove it from there"
        elif directory == remembered:
            evidence, remedy = "the store was on a drive that was mounted there", f"delete {note}"
        else:
            continue
        raise StorageError(
            f"The drive for the storage path {path} is not mounted: nothing is mounted at {directory}, although "
            f"{evidence}. Mount the drive, and start the node again. To create a new, empty store in that directory "
            f"instead, {remedy}."
        )


def remember_mount_point(store: Path, storage_paths: Sequence[Path]) -> None:
    """Note the mount point of the store's drive, if the account has a home on another drive. Raises OSError.

    No note is put below the node's `storage_paths`, where it would keep an empty drive from replacing a lost store.
    """
    if (mount := mount_of(store)) is None or (note := _note_of(store)) is None:
        return
    if any(note.is_relative_to(path) for path in storage_paths):
        return
    if note.is_relative_to(mount.point):
        note.unlink(missing_ok=True)
        return
    if Path(_read(note)) == mount.point:
        note.touch()
        return
    home = next(parent for parent in note.parents if parent.exists())
    if home == home.parent or home.stat().st_uid != os.geteuid():
        return
    make_private_directory(note.parent)
    write_private(note, os.fsencode(mount.point))
    for old in sorted(note.parent.glob("[!.]*"), key=lambda each: each.stat().st_mtime)[:-_MAX_NOTES]:
        old.unlink()


def _note_of(store: Path) -> Path | None:
    """Return the file that notes the mount point of a storage path, or None if the account has no home."""
    state = Path(os.environ.get("XDG_STATE_HOME") or os.path.expanduser("~/.local/state"))  # noqa: PTH111 - never raises
    name = hashlib.sha256(os.fsencode(str(store))).hexdigest()[:32]
    return state / "anvil" / "mounts" / name if state.is_absolute() else None


def _read(file: Path) -> str:
    with contextlib.suppress(OSError):
        return os.fsdecode(file.read_bytes())
    return ""
