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


def groups_problem(claims: Mapping[str, Any], path: str) -> str | None:
    """Explain why the claims do not tell the person's groups, although the person has some, or return None."""
    value = _find_claim(claims, path)
    if value is None and (
        _find_claim(claims.get("_claim_names"), path) or (path == "groups" and claims.get("hasgroups"))
    ):
        return (
            f"The provider left out the claim {path!r}, as Entra ID does for more than 200 groups. Have it send only "
            "the groups that are assigned to the application, or use app roles."
        )
    if value and not read_groups(claims, path) and value != [""]:
        return f"The claim {path!r} is neither a name nor a list of names. Correct it, or OIDC_GROUPS_CLAIM."
    return None


def _find_claim(claims: Any, path: str) -> Any:
    """Follow a dotted path. A claim's own name may contain dots, as `https://example.com/groups` does."""
    if not isinstance(claims, Mapping):
        return None
    if path in claims:
        return claims[path]
    nested = (_find_claim(claims[name], path[len(name) + 1 :]) for name in claims if path.startswith(f"{name}."))
    return next((value for value in nested if value is not None), None)
