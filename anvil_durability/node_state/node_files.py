"""The small files of the primary store that move with it: identity, secrets, credentials and known drives."""

from __future__ import annotations

import contextlib
import json
import logging
import shutil
import time
from collections.abc import Iterable
from pathlib import Path

from anvil_durability.cluster.membership import ClusterFiles
from anvil_durability.durable_files import make_private_directory, write_private
from anvil_durability.node_state.secret_shares import NodeFiles
from anvil_durability.options import DurabilityOptions
from anvil_durability.storage_layout import StorageError, StorageLayout
from dataplane.errors import VaultUnavailable
from dataplane.shards.store.durable_directory import sync_directory

logger = logging.getLogger("anvil_durability.node_state.node_files")


def read_all_files(layout: StorageLayout) -> NodeFiles:
    """Return the files that exist. Raises OSError."""
    return _read(layout, (layout.identity, layout.jwt_secret, layout.secret_encryption_key, *_mutable_paths(layout)))


def refresh_files(layout: StorageLayout, earlier: NodeFiles) -> NodeFiles:
    """Return `earlier` with the present contents of the files that change while the node runs. Raises OSError.

    A file that has vanished is kept, because a failing drive must not empty the copies. The exceptions are
    `credentials.env` and the key of a cluster's certificate authority, which are deleted on purpose.
    """
    files = {**earlier, **_read(layout, _mutable_paths(layout))}
    missing = {name for name in earlier if not (layout.root / name).exists()}
    if missing <= {layout.credentials.name, _name(layout, ClusterFiles(layout).ca_key)}:
        return {name: content for name, content in files.items() if name not in missing}
    return files


def install_files(layout: StorageLayout, files: NodeFiles) -> None:
    """Write the files into a store that becomes the primary one. Raises OSError."""
    for name, content in files.items():
        make_private_directory((layout.root / name).parent)
        write_private(layout.root / name, content)


def repair_files(layout: StorageLayout, copies: NodeFiles, options: DurabilityOptions) -> None:
    """Restore a lost identity, server key or list of drives from the copies. Raises `StorageError` or OSError.

    A key file that differs from its copy is refused, unless the old key is among the previous keys in `options`: the
    file may be damaged, and the copy would be overwritten.
    """
    uses_key_file = options.secret_encryption_key is None
    present = read_all_files(layout)
    key_name, identity_name = _name(layout, layout.secret_encryption_key), _name(layout, layout.identity)
    lost = copies.keys() - present.keys()
    if identity_name in present:  # The operator may have deleted these on purpose.
        lost.discard(layout.credentials.name)
        if (
            key_name in lost
            and not uses_key_file
            and copies[key_name].strip().lower() in _configured_key_texts(options)
        ):
            lost.remove(key_name)  # With any other configured key, the copy may be the last one of the real key.
    if identity_name in copies and copies[identity_name] != present.get(identity_name):
        lost.add(identity_name)
    if uses_key_file and key_name in present and key_name in copies:
        is_same = _is_same_key(present[key_name], copies[key_name], options)
        if not is_same and copies[key_name].strip().lower() not in _configured_key_texts(options):
            raise StorageError(
                f"The server key in {layout.secret_encryption_key} differs from its copy on the other stores, with "
                "which the data is encrypted. Move the file away: the node then restores it. To change the key, "
                "follow docs/security/keys.md. To restore a backup with this key, start again with empty drives."
            )
    if lost:
        install_files(layout, {name: copies[name] for name in lost})
        logger.warning("Restored files from the other stores", extra={"path": str(layout.root), "files": sorted(lost)})


def _is_same_key(first: bytes, second: bytes, options: DurabilityOptions) -> bool:
    """Compare the contents of key files. A start that is interrupted can leave a key wrapped in only one of them."""
    texts = {content.strip().decode(errors="replace") for content in (first, second)}
    try:
        return len(texts) == 1 or len({options.open_key(t).hex() if ":" in t else t.lower() for t in texts}) == 1
    except VaultUnavailable, ValueError:
        return False


def _configured_key_texts(options: DurabilityOptions) -> list[bytes]:
    """Return the current and previous keys of `options` in every form that a key file can have, in lower case."""
    keys = [key for _, key in options.secret_encryption_previous_keys]
    if options.secret_encryption_key is not None:
        keys.append(options.secret_encryption_key)
    texts = [*(options.open_key(key).hex() for key in keys), *(key for key in keys if isinstance(key, str))]
    return [text.lower().encode() for text in texts]


def set_aside(store: Path, paths: Iterable[Path]) -> None:
    """Move those of the store's entries that exist into a new folder below `set-aside/`. Raises OSError."""
    existing = [path for path in paths if path.exists()]
    if not existing:
        return
    parent = StorageLayout(store).set_aside
    stamp = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime())
    make_private_directory(parent)
    folder = parent / f"{stamp}-{len(list(parent.glob(f'{stamp}-*'))) + 1}"
    make_private_directory(folder)
    for path in existing:
        path.rename(folder / path.name)
    sync_directory(folder)
    sync_directory(store)
    logger.warning("Outdated files were set aside", extra={"path": str(folder), "files": [p.name for p in existing]})


def retire_primary(store: Path) -> None:
    """Set aside what a store holds from a time when it was primary. Raises OSError."""
    layout = StorageLayout(store)
    for directory in (layout.run, layout.logs):
        shutil.rmtree(directory, ignore_errors=True)
    # `node` goes last: a store that still has it is retired again after a crash.
    databases = layout.postgres, layout.upgrading
    set_aside(store, (*databases, layout.secrets, layout.credentials, ClusterFiles(layout).directory, layout.node))


def _mutable_paths(layout: StorageLayout) -> tuple[Path, ...]:
    return layout.credentials, layout.known_stores, layout.known_mounts, layout.known_members, *ClusterFiles(layout).all


def _read(layout: StorageLayout, paths: Iterable[Path]) -> dict[str, bytes]:
    files = {}
    for path in paths:
        with contextlib.suppress(FileNotFoundError, ValueError):  # A damaged file counts as lost.
            content = path.read_bytes()
            if path.suffix == ".json":
                json.loads(content)
            elif path.suffix in (".crt", ".key"):
                from anvil_durability.cluster.certificates import validate_pem  # noqa: PLC0415 - only for cluster members

                validate_pem(content, is_key=path.suffix == ".key")
            files[_name(layout, path)] = content
    return files


def _name(layout: StorageLayout, path: Path) -> str:
    return str(path.relative_to(layout.root))
