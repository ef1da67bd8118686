"""Manages `store.json`, the permanent identity of a store directory that lets drives move between hosts.

A directory without this file, such as the mount point of an unmounted drive, is not a store and is never written to.
The regional database assigns store numbers to the ids.
"""

from __future__ import annotations

import json
import os
import secrets
from dataclasses import dataclass
from pathlib import Path

from dataplane.runtime.failpoints import hit
from dataplane.shards.store.durable_directory import make_durable_directory, remove_leftovers, sync_name
from dataplane.shards.store.layout import SHARDS_DIRECTORY, TEMPORARY_DIRECTORY, make_directories

IDENTITY_FILE = "store.json"

LOST_AND_FOUND = "lost+found"
"""The directory that a new file system creates by itself. A drive with only this entry counts as empty."""

_FORMAT = 1
_ID_BYTES = 16


class NotAStore(ValueError):
    """The directory has no store identity, or one that this release cannot read."""


class DirectoryNotEmptyError(ValueError):
    """The directory is not empty. The message names an entry that it contains."""


@dataclass(frozen=True, slots=True)
class StoreIdentity:
    id: str
    """The store id, as 32 hexadecimal digits."""


def read_identity(path: Path) -> StoreIdentity:
    """Read a store's identity. Raises `NotAStore` if it is missing or invalid, or the directory does not exist."""
    file = path / IDENTITY_FILE
    try:
        document = json.loads(file.read_bytes())
    except FileNotFoundError:
        raise NotAStore(f"{path} is not a store: it has no {IDENTITY_FILE}") from None
    except (OSError, ValueError, RecursionError) as error:
        raise NotAStore(f"{file} cannot be read: {error}") from error
    if not isinstance(document, dict) or document.get("format") != _FORMAT or not isinstance(document.get("id"), str):
        raise NotAStore(f"{file} has an unsupported format (supported: {_FORMAT})")
    return StoreIdentity(document["id"])


def prepare_store(path: Path) -> StoreIdentity:
    """Initialize a directory as a store unless it already is one, and return its identity.

    Several processes may do this at once. The first identity that is linked into place wins. Raises OSError or
    `NotAStore`.
    """
    make_durable_directory(path)
    make_directories(path)
    hit("stores.directories_made")
    if not (path / IDENTITY_FILE).exists():
        _write_identity(path, StoreIdentity(secrets.token_hex(_ID_BYTES)))
    # Sync even if everything existed, because its creator may have been killed before syncing.
    sync_name(path / IDENTITY_FILE)
    remove_leftovers(path, f"{IDENTITY_FILE}.*")
    return read_identity(path)


def recreate_store(path: Path, store_id: str) -> None:
    """Initialize an empty directory as the store `store_id`, to replace a lost drive. This is idempotent.

    Raises `DirectoryNotEmptyError` if the directory is not empty, `NotAStore` if it holds another store, or OSError.
    """
    if not (path / IDENTITY_FILE).exists():
        _require_empty(path)
        make_directories(path)
        hit("stores.directories_made")
        _write_identity(path, StoreIdentity(store_id))
    sync_name(path / IDENTITY_FILE)
    found = read_identity(path)
    if found.id != store_id:
        raise NotAStore(f"{path} is the store {found.id} already, not {store_id}")


def _require_empty(path: Path) -> None:
    """Raise `DirectoryNotEmptyError` unless the directory is empty, apart from the leftovers of an earlier attempt."""
    for entry in path.iterdir():
        ours = entry.name in {SHARDS_DIRECTORY, TEMPORARY_DIRECTORY}
        if ours and not any(file for _, _, files in os.walk(entry) for file in files):
            continue
        if entry.name != LOST_AND_FOUND and not entry.name.startswith(f"{IDENTITY_FILE}."):
            raise DirectoryNotEmptyError(f"{path} is not empty: it holds {entry.name!r}")


def _write_identity(path: Path, identity: StoreIdentity) -> None:
    temporary = path / f"{IDENTITY_FILE}.{secrets.token_hex(4)}"
    with open(temporary, "wb") as file:
        file.write(json.dumps({"format": _FORMAT, "id": identity.id}).encode() + b"\n")
        file.flush()
        os.fsync(file.fileno())
    try:
        # A link, unlike a rename, does not replace what another process put there in between.
        os.link(temporary, path / IDENTITY_FILE)
    except FileExistsError:
        pass
    finally:
        temporary.unlink()
    hit("stores.identity_written")
