"""Loads or creates the node's identity and initializes its stores. Store numbers are assigned by the database."""

from __future__ import annotations

import json
import logging
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    load_pem_private_key,
)

from anvil_durability.drive_calls import START_TIMEOUT_SECONDS, call_on_drive, call_on_drives
from anvil_durability.durable_files import create_private, make_private_directory, write_private
from anvil_durability.node_state.drive_replacement import adopt_empty_drive, adopt_empty_volume, record_mounts
from anvil_durability.node_state.mount_points import refuse_unmounted, remember_mount_point
from anvil_durability.storage_layout import StorageError, StorageLayout
from dataplane.shards.store.identity import IDENTITY_FILE, NotAStore, prepare_store, read_identity
from gossip.identity import NodeKey, format_node_id

logger = logging.getLogger("anvil_durability.node_state.stores")


@dataclass(frozen=True, slots=True)
class NodeIdentity:
    """The node's permanent Ed25519 key and its id.

    `node_id` is the hash of the public key, as 26 lower-case base32 characters.
    """

    node_id: str
    private_key: Ed25519PrivateKey


@dataclass(frozen=True, slots=True)
class LocalStore:
    """A storage path and the last known store id from its `store.json`."""

    path: Path
    store_id: str
    fault: str = ""
    """The reason why the store is currently unusable, or "" if it works."""


def load_identity(layout: StorageLayout) -> NodeIdentity:
    """Load `node/identity.pem`, creating it with mode 0600 if necessary. Raise `StorageError` if it is unreadable."""
    make_private_directory(layout.node)
    fresh = Ed25519PrivateKey.generate().private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption())
    try:
        key = load_pem_private_key(create_private(layout.identity, fresh), password=None)
    except (OSError, ValueError) as error:
        raise StorageError(f"The node's identity {layout.identity} cannot be read: {error}") from error
    if not isinstance(key, Ed25519PrivateKey):
        raise StorageError(f"The node's identity {layout.identity} is not an Ed25519 key.")
    return NodeIdentity(format_node_id(NodeKey(key).id), key)


def stored_node_id(layout: StorageLayout) -> str | None:
    """Return the id of the node whose identity is in `layout`, or None if there is no readable one."""
    try:
        key = load_pem_private_key(layout.identity.read_bytes(), password=None)
    except OSError, ValueError:
        return None
    return format_node_id(NodeKey(key).id) if isinstance(key, Ed25519PrivateKey) else None


def prepare_stores(paths: Sequence[Path], layout: StorageLayout, *, is_pod: bool = False) -> list[LocalStore]:
    """Initialize each path as a store, and return the stores.

    A known store that has lost its identity is returned with a fault instead. Its drive is probably unmounted, and
    initializing the mount point would fill the wrong disk. A pod starts only with all its volumes, so there an
    empty volume replaces the store.
    """
    make_private_directory(layout.node)
    known = _read_known(layout)

    def prepare(path: Path) -> str:
        if known_id := known.get(str(path)):
            adopt_empty_drive(path, known_id, layout)
            if is_pod:
                adopt_empty_volume(path, known_id)
            read_identity(path)
        else:
            refuse_unmounted(path)
            if known and not (path / IDENTITY_FILE).exists():
                logger.warning("Creating a new store; if the path is mistyped, correct it", extra={"path": str(path)})
            make_private_directory(path)
        return prepare_store(path).id  # The directories of a known store may be missing.

    stores = []
    for path in paths:
        try:
            stores.append(LocalStore(path, call_on_drive(path, prepare, START_TIMEOUT_SECONDS)))
        except (NotAStore, OSError) as error:
            if str(path) not in known:
                raise StorageError(f"The storage path {path} cannot be initialized as a store: {error}") from error
            advice = f"mount its drive, or put an empty one there and run: anvil admin stores replace --path {path}"
            stores.append(LocalStore(path, known[str(path)], f"{error}; {advice}"))
    ids = [store.store_id for store in stores]
    if len(set(ids)) < len(ids):
        raise StorageError(
            "Two storage paths have the same store id: one is a copy of the other, or the path at which the drive was "
            "mounted before. Take one of them out of STORAGE_PATH."
        )
    lines = {str(store.path): store.store_id for store in stores}
    if lines != known:
        write_private(layout.known_stores, json.dumps({**known, **lines}, indent=1).encode() + b"\n")
    working = [store.path for store in stores if not store.fault]
    record_mounts(working, layout)
    call_on_drives(working, lambda path: remember_mount_point(path, paths))
    return stores


def store_id_at(path: Path, layout: StorageLayout) -> str | None:
    """Return the id of the store that is or was at `path`, or None if this node never had one there."""
    return _read_known(layout).get(str(path))


def _read_known(layout: StorageLayout) -> dict[str, str]:
    try:
        document = json.loads(layout.known_stores.read_bytes())
    except FileNotFoundError:
        return {}
    except (OSError, ValueError) as error:
        raise StorageError(f"{layout.known_stores} cannot be read: {error}") from error
    return {str(path): str(store_id) for path, store_id in document.items()}


def boot_id() -> str:
    """Return the kernel's boot id, or "" if it is unavailable.

    It defines the scope of device numbers, which all containers on the kernel share.
    """
    try:
        return Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    except OSError:
        return ""
