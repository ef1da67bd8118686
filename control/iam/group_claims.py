"""Reads a person's groups from the claims of an OpenID Connect provider."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any


def read_groups(claims: Mapping[str, Any], path: str) -> tuple[str, ...] | None:
    """Return the groups in the claim at a dotted path, or None if there is no such claim.

    A string is one group. It is not split, because a group's name can contain commas and spaces.
    """
    value = _find_claim(claims, path)
    if value is None:
        return None
    values = value if isinstance(value, list) else [value]
    return tuple(dict.fromkeys(str(group) for group in values if type(group) in (str, int) and group != ""))


def _find_claim(claims: Any, path: str) -> Any:
    """Follow a dotted path. A claim's own name may contain dots, as `https://example.com/groups` does."""
    if not isinstance(claims, Mapping):
        return None
    if path in claims:
        return claims[path]
    nested = (_find_claim(claims[name], path[len(name) + 1 :]) for name in claims if path.startswith(f"{name}."))
    return next((value for value in nested if value is not None), None)
