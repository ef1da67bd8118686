"""Parsers for the values of the OpenID Connect and LDAP options."""

from __future__ import annotations

import itertools
import re
from typing import Final
from urllib.parse import urlsplit

from anvil_site.configuration.option_kinds import TEXT, OptionKind
from control.sign_in_config import RoleRule

NEEDS_TENANT: Final = {
    "SuperAdmin": False,
    "ReadOnlyViewer": False,
    "Onboarder": False,
    "TenantAdmin": True,
    "Member": True,
}
"""The console roles, and whether each belongs to a tenant. Options are parsed before the models can be imported."""
_ENTRY: Final = re.compile(r"(?:\[[^\]]*\]|[^,])+")
_RULE: Final = re.compile(r"(?:\[([^\]]+)\]|([^=\[\]]+?))\s*=\s*([\w+.@-]+)(?::([^\s:;=]+))?")
_BRACKETS: Final = "put a group that contains ',' or '=' in square brackets"


def _rules(text: str) -> tuple[RoleRule, ...]:
    rules: dict[str, RoleRule] = {}
    for entry in filter(None, map(str.strip, _ENTRY.findall(text))):
        match = _RULE.fullmatch(entry)
        if match is None:
            raise ValueError(f"has the entry {entry!r}, which is not GROUP=ROLE or GROUP=ROLE:TENANT; {_BRACKETS}")
        group = match[1] or match[2]
        if group == "*":
            raise ValueError("has the group '*', but wildcards are not supported; name a group")
        if group in rules:
            raise ValueError(f"names the group {group!r} twice, but a person has only one role; {_BRACKETS}")
        rules[group] = RoleRule(group, match[3], match[4] or "")
    return tuple(rules.values())


def _console_rules(text: str) -> tuple[RoleRule, ...]:
    rules = _rules(text)
    for rule in rules:
        if rule.role not in NEEDS_TENANT:
            raise ValueError(f"has the unknown role {rule.role!r}; use one of {', '.join(NEEDS_TENANT)}")
        if NEEDS_TENANT[rule.role] and not rule.tenant:
            raise ValueError(f"has no tenant for the role {rule.role}; write {rule}:TENANT")
        if rule.tenant and not NEEDS_TENANT[rule.role]:
            raise ValueError(f"has a tenant for {rule.role}, which covers all tenants; use TenantAdmin or Member")
    return rules


def _iam_rules(text: str) -> tuple[RoleRule, ...]:
    rules = _rules(text)
    for rule in rules:
        if not rule.tenant:
            raise ValueError(f"has no tenant for the role {rule.role!r}; write {rule}:TENANT")
    return rules


def _scopes(text: str) -> tuple[str, ...]:
    return tuple(dict.fromkeys(["openid", *text.replace(",", " ").split()]))


def _ldap_url(text: str) -> str:
    """Parse a server's URL. A bare HOST:PORT means LDAP over TLS, as it does in MinIO."""
    url = (text if "://" in text else f"ldaps://{text}").rstrip("/")
    if not re.fullmatch(r"ldaps?://([\w.-]+|\[[0-9a-fA-F:]+\])(:\d+)?", url, re.ASCII):
        raise ValueError("is not ldaps://HOST[:PORT] or ldap://HOST[:PORT]; the base DN belongs in LDAP_USER_BASE")
    try:
        port = urlsplit(url).port
    except ValueError:
        raise ValueError("has an invalid address or port") from None
    if port == 389 and "://" not in text:
        raise ValueError(f"has the port for StartTLS but no scheme; write ldap://{text}")
    return url


def split_bases(text: str | None) -> tuple[str, ...]:
    """Split a list of DNs at the semicolons that are not escaped."""
    return tuple(filter(None, map(str.strip, re.split(r"(?<!\\);", text or ""))))


def _bases(text: str) -> str:
    bases = split_bases(TEXT.parse(text))
    if not bases or not all("=" in base for base in bases):
        raise ValueError("is not a DN such as ou=people,dc=example,dc=com")
    return text


def _search_filter(placeholders: tuple[str, ...], example: str) -> OptionKind:
    def parse(text: str) -> str:
        text = str(TEXT.parse(text if text.startswith("(") else f"({text})"))
        depths = list(itertools.accumulate((character == "(") - (character == ")") for character in text))
        if depths[-1] != 0 or 0 in depths[:-1]:
            raise ValueError(f"is not a single filter with balanced parentheses, such as {example}")
        used = set(re.findall("%[sd]", text))
        if not used or not used.issubset(placeholders):
            raise ValueError(f"must refer to the user with {' or '.join(placeholders)}, as in {example}")
        return text

    return OptionKind("LDAP filter", parse)


CONSOLE_RULES = OptionKind("comma-separated list of GROUP=ROLE or GROUP=ROLE:TENANT", _console_rules, many=True)
IAM_RULES = OptionKind("comma-separated list of GROUP=ROLE:TENANT", _iam_rules, many=True)
SCOPES = OptionKind("comma-separated list of scope", _scopes, many=True)
LDAP_URL = OptionKind("LDAP URL", _ldap_url)
BASES = OptionKind("semicolon-separated list of DN", _bases)
USER_FILTER = _search_filter(("%s",), "(uid=%s)")
GROUP_FILTER = _search_filter(("%d", "%s"), "(member=%d)")
