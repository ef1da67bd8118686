"""Parses server keys that Vault has wrapped, and keeps them in memory once they are unwrapped.

The supervisor passes the unwrapped keys to its children through a pipe, so that they restart without Vault.
"""

from __future__ import annotations

import json

from anvil_site.configuration import option_kinds as kinds
from dataplane.crypto.vault import CIPHERTEXT, VaultTransit, require_vault
from dataplane.errors import VaultUnavailable

ServerKey = bytes | str
"""A server key as it is configured: the key itself, or Vault's ciphertext of it."""

_KEY_BYTES = 32
_unwrapped: dict[str, bytes] = {}
"""The keys by ciphertext. They outlive `Options`, which a process loads repeatedly."""


def parse_server_key(text: str) -> ServerKey:
    text = text.strip()
    if not text.startswith("vault:"):
        return bytes(kinds.HEX_KEY.parse(text))
    if not CIPHERTEXT.fullmatch(text):
        raise ValueError("is not a ciphertext of the form vault:v1:BASE64 (see `anvil admin server-key wrap`)")
    return text


def _parse_previous_key(text: str) -> tuple[str, ServerKey]:
    key_id, colon, key = text.partition(":")
    if not colon or CIPHERTEXT.fullmatch(text):
        raise ValueError("is not ID:64 hexadecimal digits or ID:vault:v1:BASE64")
    return kinds.KEY_ID.parse(key_id.strip()), parse_server_key(key)


SERVER_KEY = kinds.OptionKind("64 hexadecimal digits or Vault ciphertext", parse_server_key)
PREVIOUS_KEY = kinds.OptionKind("ID:64 hexadecimal digits or ID:Vault ciphertext", _parse_previous_key)


def unwrap_server_key(ciphertext: str, vault: VaultTransit | None, transit_key: str | None) -> bytes:
    """Return the key, asking Vault only the first time. Raises `VaultUnavailable`."""
    if ciphertext not in _unwrapped:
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


def export_unwrapped_keys() -> bytes:
    return json.dumps({ciphertext: key.hex() for ciphertext, key in _unwrapped.items()}).encode()


def import_unwrapped_keys(exported: bytes) -> None:
    """Adopt the supervisor's keys. The supervisor of an older version sends nothing."""
    _unwrapped.update({ciphertext: bytes.fromhex(key) for ciphertext, key in json.loads(exported or b"{}").items()})
