"""Generates the secrets of a node that has none configured, and stores each in a 0600 file in the storage path."""

from __future__ import annotations

import os
import secrets

from anvil_durability.durable_files import create_private, make_private_directory
from anvil_durability.storage_layout import StorageError, StorageLayout
from anvil_site.configuration.options import Options
from anvil_site.configuration.wrapped_keys import wrap_with_minio_key
from anvil_site.node.state.recorded_options import SERVER_KEY, describe_key_source


def ensure_secrets(layout: StorageLayout, options: Options, *, is_new: bool = True) -> None:
    """Create the file of each secret that is not configured, unless it exists.

    Only a deployment that `is_new` gets a key file. If its configured server key is a Vault ciphertext, the file holds
    that, so that commands need only the options for Vault.
    """
    make_private_directory(layout.secrets)
    if options.jwt_secret is None:
        create_private(layout.jwt_secret, secrets.token_urlsafe(48).encode() + b"\n")
    if is_new and not isinstance(key := options.secret_encryption_key, bytes):
        generated = secrets.token_bytes(32)
        text = key or wrap_with_minio_key(generated) or generated.hex()
        create_private(layout.secret_encryption_key, f"{text}\n".encode())


def refuse_missing_key(layout: StorageLayout) -> None:
    """Raise `StorageError` if a node with an existing database and no configured server key has no key file."""
    if not layout.secret_encryption_key.exists():
        raise StorageError(
            f"ANVIL_SECRET_ENCRYPTION_KEY is not set and {layout.secret_encryption_key} is missing, but no object can "
            f"be decrypted without the server key. {describe_key_source(layout)} If the key is lost, see "
            "docs/security/keys.md."
        )


def describe_key_refusal(problem: str, layout: StorageLayout) -> str:
    """Return the message for a process that refuses its server keys, with the place of the right ones."""
    if os.environ.get(f"{SERVER_KEY}_FILE") == str(layout.secret_encryption_key):
        problem += f" This process has read its key from {layout.secret_encryption_key}."
    return f"{problem} {describe_key_source(layout)} Nothing was changed."


def secret_file_variables(layout: StorageLayout, options: Options) -> dict[str, str]:
    """Return the variables that name the existing files of the secrets that are not configured."""
    files = (
        ("JWT_SECRET_FILE", options.jwt_secret, layout.jwt_secret),
        ("ANVIL_SECRET_ENCRYPTION_KEY_FILE", options.secret_encryption_key, layout.secret_encryption_key),
    )
    return {variable: str(path) for variable, configured, path in files if configured is None and path.exists()}
