"""Parses server keys that Vault or MinIO's key has wrapped, and keeps them in memory once they are unwrapped.

The supervisor passes its keys to its children through a pipe, so that they restart without Vault, and with the same
keys even if ENV_FILE or a key file has changed since the node started.

Every process unwraps with MINIO_KMS_SECRET_KEY, but only `anvil server` wraps: a variable that is left over from MinIO
in the environment of `anvil serve` must not become necessary.
"""

from __future__ import annotations

import base64
import hmac
import json
import os
import re
from collections.abc import Mapping, Sequence
from typing import Final

from cryptography.hazmat.primitives.keywrap import InvalidUnwrap, aes_key_unwrap, aes_key_wrap

from anvil.s3.errors import UsageError
from anvil_site.configuration import option_kinds as kinds
from anvil_site.configuration.minio_sources import read_secret, with_minio_files
from anvil_site.configuration.option_definition import InvalidOptions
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
_MINIO_KEY: Final = "MINIO_KMS_SECRET_KEY"
_MINIO_PREFIX: Final = "minio-kms:v1:"
MINIO_CIPHERTEXT: Final = re.compile(f"{_MINIO_PREFIX}[A-Za-z0-9+/]{{54}}==")
_adopted: bytes | None = None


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
        _unwrapped[ciphertext] = _unwrap_with_minio_key(ciphertext)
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
    """Encode the keys for a child."""
    pinned = ",".join(f"{key_id}:{key if isinstance(key, str) else key.hex()}" for key_id, key in _pinned)
    entries = {**_unwrapped, _PINNED_ENTRY: pinned.encode()}
    return json.dumps({name: value.hex() for name, value in entries.items()}).encode()


def import_server_keys(exported: bytes) -> None:
    """Adopt the supervisor's keys."""
    _unwrapped.update({name: bytes.fromhex(value) for name, value in json.loads(exported).items()})
    pinned = _unwrapped.pop(_PINNED_ENTRY).decode()
    pin_server_keys([_parse_previous_key(text) for text in pinned.split(",") if text])


def adopt_minio_key(environ: Mapping[str, str]) -> None:
    """Make this process wrap with MinIO's key, if it is set. Raises `InvalidOptions`.

    The key stays in memory, because its file may be unreadable once a container has dropped root.
    """
    global _adopted  # noqa: PLW0603 - it outlives `Options`, which a process loads repeatedly
    _adopted = _read_wrapping_key(environ)


def has_minio_key() -> bool:
    return _adopted is not None


def wrap_with_minio_key(key: bytes) -> str | None:
    """Return the ciphertext of a server key, which is always the same, or None if no key has been adopted."""
    return _MINIO_PREFIX + base64.b64encode(aes_key_wrap(_adopted, key)).decode() if _adopted else None


def _unwrap_with_minio_key(ciphertext: str) -> bytes:
    """Raises `VaultUnavailable`, like every key that cannot be unwrapped."""
    try:
        wrapping_key = _adopted or _read_wrapping_key(with_minio_files(os.environ, []))
    except InvalidOptions as error:
        raise VaultUnavailable(f"{error.problems[0]}.") from None
    advice = f"Set it, or {_MINIO_KEY}_FILE, to the value with which `anvil server` has run."
    if wrapping_key is None:
        raise VaultUnavailable(f"It is protected by {_MINIO_KEY}, which is not set. {advice}")
    try:
        return aes_key_unwrap(wrapping_key, base64.b64decode(ciphertext.removeprefix(_MINIO_PREFIX)))
    except InvalidUnwrap:
        raise VaultUnavailable(f"It is protected by another {_MINIO_KEY} than the given one. {advice}") from None


def _read_wrapping_key(environ: Mapping[str, str]) -> bytes | None:
    if not (text := read_secret(environ, _MINIO_KEY)):
        return None
    from anvil_cli.minio_volume.keys import MinioSecrets  # noqa: PLC0415 - few nodes have the key

    try:
        return hmac.digest(MinioSecrets.parse("", "", text).kms_key, b"anvil/v1/server-key", "sha256")
    except UsageError as error:
        raise InvalidOptions([str(error)]) from None
