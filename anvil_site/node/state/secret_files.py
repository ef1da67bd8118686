"""Generates the secrets of a node that has none configured, and stores each in a 0600 file in the storage path."""

from __future__ import annotations

import secrets

from anvil_durability.durable_files import create_private, make_private_directory
from anvil_durability.storage_layout import StorageLayout
from anvil_site.configuration.wrapped_keys import ServerKey


def ensure_secrets(layout: StorageLayout, configured_key: ServerKey | None) -> dict[str, str]:
    """Create any missing secrets, and return the environment variables that name their files.

    If the configured server key is a Vault ciphertext, a new key file gets that instead of a plaintext key.
    """
    server_key = configured_key if isinstance(configured_key, str) else secrets.token_hex(32)
    make_private_directory(layout.secrets)
    create_private(layout.jwt_secret, secrets.token_urlsafe(48).encode() + b"\n")
    create_private(layout.secret_encryption_key, server_key.encode() + b"\n")
    return {
        "JWT_SECRET_FILE": str(layout.jwt_secret),
        "ANVIL_SECRET_ENCRYPTION_KEY_FILE": str(layout.secret_encryption_key),
    }
