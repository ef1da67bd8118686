"""Prepares a database directory that has been copied or given other permissions."""

from __future__ import annotations

import contextlib
import logging
import os
from pathlib import Path

from anvil_durability.child_process import UnixAccount
from anvil_durability.databases.binaries import EmbeddedPostgresError
from anvil_durability.databases.inventory import CONTENT_DIRECTORIES, CONTROL_FILE, INVENTORY_FILE, check_stopped_files
from anvil_durability.file_access import create_empty_entry, make_tree_private

logger = logging.getLogger("anvil_durability.databases.data_directory")

CHECKED_MARKER = "checked"
"""The file in the server's directory whose modification time records the last scrub."""
_OTHER_ENTRIES = (
    *("data.outdated", "mirrors.conf", "server.log", "etcd", "etcd.json", "etcd-versions.json", "etcd.log"),
    *("patroni.json", "patroni.log", "pgpass", "promotion.request", "node.pem", "ca.pem", "revoked.crl"),
    CHECKED_MARKER,
)
"""The servers' entries beside `data`. Their directory may be a link or a mount point that holds unrelated files too."""
_EMPTY_DIRECTORIES = (
    *("pg_commit_ts", "pg_dynshmem", "pg_logical", "pg_logical/mappings", "pg_logical/snapshots", "pg_notify"),
    *("pg_replslot", "pg_serial", "pg_snapshots", "pg_stat", "pg_stat_tmp", "pg_subtrans", "pg_tblspc", "pg_twophase"),
)
"""The directories that PostgreSQL requires, although they can be empty. It creates those below `pg_wal` itself."""


def prepare_files(directory: Path, account: UnixAccount | None) -> bool:
    """Restore the owners, modes and empty entries in a stopped server's directory, which may also hold etcd's files.

    Return whether an inventory has shown that no file is missing or truncated. Raises `PartialCopy`,
    `EmbeddedPostgresError` or OSError.
    """
    data = directory / "data"
    changed = make_tree_private(data, account)
    for name in _OTHER_ENTRIES:
        make_tree_private(directory / name, account)
    if account is None:
        _require_access(directory)
    if not (data / CONTROL_FILE).exists():
        return False
    empty_files = check_stopped_files(data)
    for name in (*_EMPTY_DIRECTORIES, *(empty_files or ())):
        if not (data / name).exists():
            _restore_entry(directory, name, account)
            changed += 1
    (data / INVENTORY_FILE).unlink(missing_ok=True)
    if changed:
        logger.info("Restored owners, modes or empty entries of the database", extra={"path": str(data)})
        with contextlib.suppress(OSError):  # The files may be a copy, so a scrub is due.
            os.utime(directory / CHECKED_MARKER, (0, 0), follow_symlinks=False)
    return empty_files is not None


def wrong_owner(path: Path, wanted_uid: int) -> EmbeddedPostgresError:
    return EmbeddedPostgresError(
        f"{path} is owned by uid {path.stat().st_uid}, but the embedded PostgreSQL would run as uid {wanted_uid}; "
        f"start the node as the owner, or run `chown -R {os.geteuid()}` on all its storage paths."
    )


def _require_access(directory: Path) -> None:
    """Refuse the files of another account, which only root could take over. They must not be mistaken for damage."""
    data = directory / "data"
    if data.exists() and data.stat().st_uid != os.geteuid():
        raise wrong_owner(data, os.geteuid())
    for top in (directory / "etcd", *(data / name for name in (*CONTENT_DIRECTORIES, "pg_wal"))):
        for path in (top, *top.rglob("*")):
            if not os.access(path, os.R_OK | os.W_OK) and path.exists() and path.stat().st_uid != os.geteuid():
                raise wrong_owner(path, os.geteuid())


def _restore_entry(directory: Path, name: str, account: UnixAccount | None) -> None:
    is_directory = name in _EMPTY_DIRECTORIES
    try:
        create_empty_entry(directory, f"data/{name}", account, is_directory=is_directory)
    except NotADirectoryError, FileExistsError:
        raise EmbeddedPostgresError(
            f"The empty {'directory' if is_directory else 'file'} {directory / 'data' / name} is missing, and its path "
            f"may lead out of the store. Create it yourself, with the owner of {directory}."
        ) from None
