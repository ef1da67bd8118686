"""Wraps server keys with MINIO_KMS_SECRET_KEY, so that the drives are useless without it, as they were under MinIO.

Every process unwraps with that variable, but only `anvil server` wraps: a variable that is left over from MinIO in the
environment of `anvil serve` must not become necessary.
"""

from __future__ import annotations

import base64
import hmac
import os
import re
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from cryptography.hazmat.primitives.keywrap import InvalidUnwrap, aes_key_unwrap, aes_key_wrap

from anvil.s3.errors import UsageError
from anvil.s3.text_files import UnreadableText, read_text_file
from anvil_site.configuration.env_file import parse_env_file
from anvil_site.configuration.option_definition import InvalidOptions
from dataplane.errors import VaultUnavailable

VARIABLE: Final = "MINIO_KMS_SECRET_KEY"
_PREFIX: Final = "minio-kms:v1:"
MINIO_CIPHERTEXT: Final = re.compile(f"{_PREFIX}[A-Za-z0-9+/]{{54}}==")
_DOCKER_SECRETS: Final = Path("/run/secrets")
_adopted: bytes | None = None


def adopt_minio_key(environ: Mapping[str, str]) -> None:
    """Make this process wrap with the variable's key, if it is set. Raises `InvalidOptions`.

    The key stays in memory, because its file may be unreadable once a container has dropped root.
    """
    global _adopted  # noqa: PLW0603 - it outlives `Options`, which a process loads repeatedly
    _adopted = _read_wrapping_key(environ)


def has_minio_key() -> bool:
    return _adopted is not None


def wrap_with_minio_key(key: bytes) -> str | None:
    """Return the ciphertext of a server key, which is always the same, or None if no key has been adopted."""
    return _PREFIX + base64.b64encode(aes_key_wrap(_adopted, key)).decode() if _adopted else None


def unwrap_with_minio_key(ciphertext: str) -> bytes:
    """Raises `VaultUnavailable`, like every key that cannot be unwrapped."""
    try:
        wrapping_key = _adopted or _read_wrapping_key(_with_option_files(os.environ))
    except InvalidOptions as error:
        raise VaultUnavailable(f"{error.problems[0]}.") from None
    advice = f"Set it, or {VARIABLE}_FILE, to the value with which `anvil server` has run."
    if wrapping_key is None:
        raise VaultUnavailable(f"It is protected by {VARIABLE}, which is not set. {advice}")
    try:
        return aes_key_unwrap(wrapping_key, base64.b64decode(ciphertext.removeprefix(_PREFIX)))
    except InvalidUnwrap:
        raise VaultUnavailable(f"It is protected by another {VARIABLE} than the given one. {advice}") from None


def read_secret(environ: Mapping[str, str], variable: str) -> str:
    """Return a variable or the content of its file. A relative file name may be that of a Docker secret."""
    value = environ.get(variable, "").strip()
    if not (name := environ.get(f"{variable}_FILE")):
        return value
    path = _DOCKER_SECRETS / name if os.access(_DOCKER_SECRETS / name, os.F_OK) else Path(name).absolute()
    if value and "/" not in name and not os.access(path, os.F_OK):
        return value  # MinIO also ignores the name of a secret that is not mounted.
    try:
        value = read_text_file(path, secret=True).strip()
    except UnreadableText as error:
        raise InvalidOptions([f"{variable}_FILE: {error}"]) from None
    if not value:
        raise InvalidOptions([f"{variable}_FILE: {path} is empty; write the value into it"])
    return value


def _read_wrapping_key(environ: Mapping[str, str]) -> bytes | None:
    if not (text := read_secret(environ, VARIABLE)):
        return None
    from anvil_cli.minio_volume.keys import MinioSecrets  # noqa: PLC0415 - few nodes have the key

    try:
        return hmac.digest(MinioSecrets.parse("", "", text).kms_key, b"anvil/v1/server-key", "sha256")
    except UsageError as error:
        raise InvalidOptions([str(error)]) from None


def _with_option_files(environ: Mapping[str, str]) -> dict[str, str]:
    """Add the variables of the files in which `anvil server` looks for the key, with the same precedence."""

    def read(source: Mapping[str, str], variable: str) -> dict[str, str]:
        path = source.get(variable, "").strip()
        try:
            return parse_env_file(read_text_file(Path(path).absolute()), ())[0] if path else {}
        except UnreadableText as error:
            raise InvalidOptions([f"{variable}: {error}"]) from None

    merged = {**read(environ, "ENV_FILE"), **environ}
    return merged | read(merged, "MINIO_CONFIG_ENV_FILE")
