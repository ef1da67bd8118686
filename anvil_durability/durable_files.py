"""Writes small private files, such as keys and secrets, atomically and durably."""

from __future__ import annotations

import os
import secrets
from pathlib import Path

from dataplane.runtime.failpoints import hit
from dataplane.shards.store.durable_directory import make_durable_directory, remove_leftovers, sync_name


def write_private(path: Path, content: bytes, *, inherit_owner: bool = False) -> None:
    """Atomically replace `path` with a file of mode 0600. After a crash it has either the old or the new content.

    With `inherit_owner`, root assigns the file to the owner of its directory, who must be able to read it later.
    """
    temporary = _write_temporary(path, content)
    if inherit_owner and os.geteuid() == 0:
        owner = path.parent.stat()
        os.chown(temporary, owner.st_uid, owner.st_gid, follow_symlinks=False)
    temporary.replace(path)
    hit("node.file_renamed")
    sync_name(path)


def create_private(path: Path, content: bytes) -> bytes:
    """Create `path` with mode 0600 unless it exists, and return its content, even if another process wrote it."""
    if not path.exists():
        temporary = _write_temporary(path, content)
        try:
            os.link(temporary, path)  # Unlike a rename, a link never replaces an existing file.
        except FileExistsError:
            pass
        finally:
            temporary.unlink()
        hit("node.file_renamed")
    # Sync even if the file existed, because its creator may have been killed before syncing.
    sync_name(path)
    return path.read_bytes()


def make_private_directory(path: Path) -> None:
    """Durably create the directory with mode 0700 if it does not exist."""
    make_durable_directory(path, 0o700)


def sync_file_system(directory: Path) -> None:
    """Make all writes to the directory's file system durable. Raises OSError."""
    import ctypes  # noqa: PLC0415 - every command imports this module

    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        if ctypes.CDLL(None, use_errno=True).syncfs(descriptor):
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), str(directory))
    finally:
        os.close(descriptor)


def _write_temporary(path: Path, content: bytes) -> Path:
    remove_leftovers(path.parent, f".{path.name}.*")
    temporary = path.with_name(f".{path.name}.{secrets.token_hex(4)}")
    descriptor = os.open(temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_NOFOLLOW, 0o600)
    try:
        with os.fdopen(descriptor, "wb") as file:
            file.write(content)
            file.flush()
            os.fsync(file.fileno())
    except BaseException:
        temporary.unlink(missing_ok=True)
        raise
    hit("node.file_written")
    return temporary
