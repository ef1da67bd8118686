"""Suggests what an unknown variable name was meant to be."""

from __future__ import annotations

import difflib
from collections.abc import Collection
from typing import Final

from anvil_site.configuration.minio_variables import EQUIVALENTS, ROOT_VARIABLES

_EQUIVALENTS: Final = {
    **EQUIVALENTS,
    **dict.fromkeys(ROOT_VARIABLES, "ROOT_USER and ROOT_PASSWORD"),
    "DATABASE_URL": "GLOBAL_DATABASE_URL and REGIONAL_DATABASE_URL",
    "MINIO_KMS_SECRET_KEY": "ANVIL_SECRET_ENCRYPTION_KEY",
    "MINIO_STORAGE_CLASS_STANDARD": "STORAGE_CLASS_PROFILES",
    "MINIO_VOLUMES": "STORAGE_PATH",
}
_ENVIRONMENT_ONLY: Final = ("AWS_", "OTEL_", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "SSL_CERT_")


def is_environment_only(name: str) -> bool:
    """Return whether a variable belongs to a library that reads it from the process environment."""
    return name.upper().startswith(_ENVIRONMENT_ONLY)


def suggest_option(name: str, options: Collection[str]) -> str:
    """Return a sentence about the likely meaning of `name`, or "" if there is none."""
    name = name.upper()
    if is_environment_only(name):
        return "Set it in the node's environment instead."
    if name in _EQUIVALENTS:
        return f"Did you mean {_EQUIVALENTS[name]}?"
    for spelling in (name.removeprefix("ANVIL_").removeprefix("MINIO_"), name):
        if close := difflib.get_close_matches(spelling, options, n=1, cutoff=0.75):
            return f"Did you mean {close[0]}?"
    return ""
