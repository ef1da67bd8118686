"""Suggests what an unknown variable name was meant to be."""

from __future__ import annotations

import difflib
from collections.abc import Collection
from typing import Final

from anvil_site.configuration.minio_variables import Handling, find_variable

_ENVIRONMENT_ONLY: Final = ("AWS_", "OTEL_", "HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "SSL_CERT_")


def is_environment_only(name: str) -> bool:
    """Return whether a variable belongs to a library that reads it from the process environment."""
    return name.upper().startswith(_ENVIRONMENT_ONLY)


def suggest_option(name: str, options: Collection[str]) -> str:
    """Return a sentence about the likely meaning of `name`, or "" if there is none."""
    name = name.upper()
    if is_environment_only(name):
        return "Set it in the node's environment instead."
    if name == "DATABASE_URL":
        return "Did you mean GLOBAL_DATABASE_URL and REGIONAL_DATABASE_URL?"
    if (row := find_variable(name)) is not None and (row.option or row.handling is Handling.IGNORED):
        return f"Did you mean {row.option}?" if row.option else row.note
    for spelling in (name.removeprefix("ANVIL_").removeprefix("MINIO_"), name):
        if close := difflib.get_close_matches(spelling, options, n=1, cutoff=0.75):
            return f"Did you mean {close[0]}?"
    return ""
