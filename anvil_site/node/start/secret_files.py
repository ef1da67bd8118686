"""Generates the secrets of a node that has none configured, and stores each in a 0600 file in the storage path."""

from __future__ import annotations

import secrets

from anvil_site.durable_files import create_private, make_private_directory
from anvil_site.storage_layout import StorageLayout


def ensure_secrets(layout: StorageLayout) -> dict[str, str]:
    """Create any missing secrets, and return the environment variables that name their files."""
    make_private_directory(layout.secrets)
    create_private(layout.jwt_secret, secrets.token_urlsafe(48).encode() + b"\n")
    create_private(layout.secret_encryption_key, secrets.token_hex(32).encode() + b"\n")
    return {
        "JWT_SECRET_FILE": str(layout.jwt_secret),
        "ANVIL_SECRET_ENCRYPTION_KEY_FILE": str(layout.secret_encryption_key),
    }
