"""Suggests what an unknown variable name was meant to be."""

from __future__ import annotations

import difflib
from collections.abc import Collection
from typing import Final

_EQUIVALENTS: Final = {
    "DATABASE_URL": "GLOBAL_DATABASE_URL and REGIONAL_DATABASE_URL",
    "MINIO_ADDRESS": "API_LISTEN_ADDR",
    "MINIO_BROWSER_REDIRECT_URL": "ADMIN_TRUSTED_ORIGINS",
    "MINIO_CONSOLE_ADDRESS": "ADMIN_LISTEN_ADDR",
    "MINIO_KMS_SECRET_KEY": "ANVIL_SECRET_ENCRYPTION_KEY",
    "MINIO_REGION_NAME": "REGION",
    "MINIO_SERVER_URL": "PUBLIC_API_ADDR",
    "MINIO_SITE_REGION": "REGION",
    "MINIO_VOLUMES": "STORAGE_PATH",
}
_ROOT_CREDENTIALS: Final = ("MINIO_ROOT_", "MINIO_ACCESS_KEY", "MINIO_SECRET_KEY")
_ENVIRONMENT_ONLY: Final = ("AWS_", "OTEL_", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "SSL_CERT_")


def is_environment_only(name: str) -> bool:
    """Return whether a variable belongs to a library that reads it from the process environment."""
    return name.upper().startswith(_ENVIRONMENT_ONLY)


def suggest_option(name: str, options: Collection[str]) -> str:
    """Return a sentence about the likely meaning of `name`, or "" if there is none."""
    name = name.upper()
    if is_environment_only(name):
        return "Set it in the node's environment instead."
    if name.startswith(_ROOT_CREDENTIALS):
        return "The node generates its first credentials and writes them to credentials.env."
    if name in _EQUIVALENTS:
        return f"Did you mean {_EQUIVALENTS[name]}?"
    for spelling in (name.removeprefix("ANVIL_").removeprefix("MINIO_"), name):
        if close := difflib.get_close_matches(spelling, options, n=1, cutoff=0.75):
            return f"Did you mean {close[0]}?"
    return ""
