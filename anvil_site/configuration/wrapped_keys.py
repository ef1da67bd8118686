"""Parses server keys that Vault or MinIO's key has wrapped, and keeps them in memory once they are unwrapped.

The supervisor passes its keys to its children through a pipe, so that they restart without Vault, and with the same
keys even if ENV_FILE or a key file has changed since the node started.
"""

from __future__ import annotations

import json
from collections.abc import Sequence

from anvil_site.configuration import option_kinds as kinds
from anvil_site.configuration.minio_key import MINIO_CIPHERTEXT, unwrap_with_minio_key
from dataplane.crypto.vault import CIPHERTEXT, VaultTransit, require_vault
from dataplane.errors import VaultUnavailable

ServerKey = bytes | str
"""A server key as it is configured: the key itself, or a ciphertext of it."""

_KEY_BYTES = 32
_unwrapped: dict[str, bytes] = {}
"""The keys by ciphertext. They outlive `Options`, which a process loads repeatedly."""
_pinned: list[tuple[str, ServerKey]] = []
"""The keys that the supervisor has checked, as in `Options.configured_keys`."""
_PINNED_ENTRY = "pinned"


def parse_server_key(text: str) -> ServerKey:
    text = text.strip()
    if MINIO_CIPHERTEXT.fullmatch(text):
        return text
    if not text.startswith("vault:"):
        return bytes(kinds.HEX_KEY.parse(text))
    if not CIPHERTEXT.fullmatch(text):
        raise ValueError("is not a ciphertext of the form vault:v1:BASE64 (see `anvil admin server-key wrap`)")
    return text


def _parse_previous_key(text: str) -> tuple[str, ServerKey]:
    key_id, colon, key = text.partition(":")
    if not colon or CIPHERTEXT.fullmatch(text) or MINIO_CIPHERTEXT.fullmatch(text):
        raise ValueError("is not ID:64 hexadecimal digits or ID:vault:v1:BASE64")
    return kinds.KEY_ID.parse(key_id.strip()), parse_server_key(key)


SERVER_KEY = kinds.OptionKind("64 hexadecimal digits or Vault ciphertext", parse_server_key)
PREVIOUS_KEY = kinds.OptionKind("ID:64 hexadecimal digits or ID:Vault ciphertext", _parse_previous_key)


def unwrap_server_key(ciphertext: str, vault: VaultTransit | None, transit_key: str | None) -> bytes:
    """Return the key, asking Vault only the first time. Raises `VaultUnavailable`."""
    if ciphertext not in _unwrapped and MINIO_CIPHERTEXT.fullmatch(ciphertext):
        _unwrapped[ciphertext] = unwrap_with_minio_key(ciphertext)
    elif ciphertext not in _unwrapped:
        vault = require_vault(vault)
        if transit_key is None:
            raise VaultUnavailable("Set VAULT_TRANSIT_KEY to the name of the transit key that wrapped it.")
        [key] = vault.unwrap(transit_key, [(ciphertext, "")])
        if len(key) != _KEY_BYTES:
            raise VaultUnavailable(
                f"Its plaintext has {len(key)} bytes instead of {_KEY_BYTES}. Use `anvil admin server-key wrap`."
            )
        _unwrapped[ciphertext] = key
    return _unwrapped[ciphertext]


def pin_server_keys(keys: Sequence[tuple[str, ServerKey]]) -> None:
    _pinned[:] = keys


def pinned_server_keys() -> Sequence[tuple[str, ServerKey]]:
    return _pinned


def export_server_keys() -> bytes:
    """Encode the keys for a child. All values are hexadecimal, which a child of version 0.2 requires."""
    pinned = ",".join(f"{key_id}:{key if isinstance(key, str) else key.hex()}" for key_id, key in _pinned)
    entries = {**_unwrapped, _PINNED_ENTRY: pinned.encode()}
    return json.dumps({name: value.hex() for name, value in entries.items()}).encode()


def import_server_keys(exported: bytes) -> None:
    """Adopt the supervisor's keys. The supervisor of an older version pins none, or sends nothing."""
    _unwrapped.update({name: bytes.fromhex(value) for name, value in json.loads(exported or b"{}").items()})
    pinned = _unwrapped.pop(_PINNED_ENTRY, b"").decode()
    pin_server_keys([_parse_previous_key(text) for text in pinned.split(",") if text])
