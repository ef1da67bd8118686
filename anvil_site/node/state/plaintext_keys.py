"""Removes the plaintext copies of a generated server key from a node's stores, and leaves its ciphertext.

A copy is touched only if MinIO's key can wrap it, or if it equals a key that has been unwrapped in this process. Every
start repeats the work, which covers crashes and stores that were absent.
"""

from __future__ import annotations

import dataclasses
import logging
from collections.abc import Mapping, Sequence
from pathlib import Path

from anvil_durability.drive_calls import START_TIMEOUT_SECONDS, call_on_drives
from anvil_durability.durable_files import write_private
from anvil_durability.node_state.secret_shares import combine_shares, delete_shares, read_shares
from anvil_durability.node_state.stores import LocalStore
from anvil_durability.storage_layout import StorageLayout
from anvil_site.configuration.options import Options
from anvil_site.configuration.wrapped_keys import (
    MINIO_CIPHERTEXT,
    ServerKey,
    has_minio_key,
    parse_server_key,
    wrap_with_minio_key,
)
from dataplane.errors import VaultUnavailable

logger = logging.getLogger("anvil_site.node.state.plaintext_keys")

_KEY_FILE = StorageLayout(Path()).secret_encryption_key


class PlaintextKeyRemoval:
    """Call `replace_files`, distribute new secret shares, and then call `delete_old_shares`."""

    def __init__(self, options: Options, stores: Sequence[LocalStore]) -> None:
        self._options = options
        self._ciphertexts = {options.open_key(key): key for _, key in options.configured_keys if isinstance(key, str)}
        self._paths = [store.path for store in stores if not store.fault]
        self._unchecked = {store.path for store in stores if store.fault}

    def replace_files(self, primary: StorageLayout) -> None:
        """Replace the key with its ciphertext in every key file, including those that were set aside."""
        if self._options.secret_encryption_key is None:
            self._add_generated_key(primary.secret_encryption_key)
        if self._has_work:
            self._update_ciphertext(primary.secret_encryption_key)
            self._note_faults(call_on_drives(self._paths, self._replace_in_store, START_TIMEOUT_SECONDS))

    def delete_old_shares(self, node_id: str) -> None:
        """Delete the secret shares that contain the key. They would otherwise be kept while any store is absent."""
        if not self._has_work:
            return
        outcomes = call_on_drives(self._paths, read_shares, START_TIMEOUT_SECONDS)
        self._note_faults(outcomes)
        stores = [shares for shares in outcomes.values() if not isinstance(shares, OSError)]
        revealing, has_replacement = [], len(self._options.storage_paths) == 1
        for name in {name for shares in stores for name in shares}:
            files = combine_shares([{name: shares[name]} for shares in stores if name in shares], node_id)
            if files is not None and self._ciphertext_of(_parse(files.get(str(_KEY_FILE), b""))):
                revealing.append(name)
            elif files is not None:
                has_replacement = True
        if has_replacement:
            self._note_faults(
                call_on_drives(self._paths, lambda store: delete_shares(store, revealing), START_TIMEOUT_SECONDS)
            )
        elif revealing:
            self._unchecked.update(self._paths)
        if self._unchecked:
            logger.warning(
                "Some stores may still hold the server key in plaintext; restart the node when all stores work",
                extra={"paths": sorted(map(str, self._unchecked))},
            )

    @property
    def _has_work(self) -> bool:
        return bool(self._ciphertexts) or has_minio_key()

    def _ciphertext_of(self, key: ServerKey | None) -> str | None:
        """Return the text that replaces a plaintext key, or None if there is none."""
        return self._ciphertexts.get(key) or wrap_with_minio_key(key) if isinstance(key, bytes) else None

    def _add_generated_key(self, file: Path) -> None:
        """Open a wrapped key file, so that a wrong key of MinIO is refused before it wraps anything."""
        stored = _parse(file.read_bytes()) if file.exists() else None
        if isinstance(stored, str) and MINIO_CIPHERTEXT.fullmatch(stored):
            keyed = dataclasses.replace(self._options, secret_encryption_key=stored)
            self._ciphertexts.setdefault(keyed.open_configured_keys()[keyed.secret_encryption_key_id], stored)

    def _replace_in_store(self, store: Path) -> None:
        pattern = f"{_KEY_FILE.parent}/*{_KEY_FILE.name}*"  # This includes the temporary files of killed writers.
        for file in (*store.glob(pattern), *StorageLayout(store).set_aside.glob(f"*/{pattern}")):
            key = _parse(file.read_bytes()) if file.is_file() else None
            if not isinstance(key, bytes):
                continue
            if ciphertext := self._ciphertext_of(key):
                write_private(file, f"{ciphertext}\n".encode())
                logger.info("Replaced the plaintext server key with its ciphertext", extra={"path": str(file)})
            else:
                logger.warning("A key file is kept because it matches no key in Vault", extra={"path": str(file)})

    def _update_ciphertext(self, file: Path) -> None:
        """Replace an older ciphertext of a configured key, so that the file follows a rotation of the transit key."""
        stored = _parse(file.read_bytes()) if file.exists() else None
        if not isinstance(stored, str) or stored in self._ciphertexts.values():
            return
        try:
            current = self._ciphertexts.get(self._options.open_key(stored))
        except VaultUnavailable as error:
            logger.warning("An unused key file cannot be unwrapped", extra={"path": str(file), "reason": str(error)})
            return
        if current is not None:
            write_private(file, f"{current}\n".encode())

    def _note_faults(self, outcomes: Mapping[Path, object]) -> None:
        self._unchecked.update(path for path, outcome in outcomes.items() if isinstance(outcome, OSError))


def _parse(content: bytes) -> ServerKey | None:
    try:
        return parse_server_key(content.decode())
    except ValueError:
        return None
