"""Parses and matches the `Principal` and `NotPrincipal` elements. Tenants act as accounts, and apps as their users."""

from __future__ import annotations

import re
from base64 import b32encode
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Final

from dataplane.contracts.identity import PrincipalKind
from dataplane.contracts.principals import Principal
from dataplane.errors import MalformedPolicy
from dataplane.runtime.sized_cache import register_constants

_NAME: Final = r"[A-Za-z0-9][A-Za-z0-9._-]{0,62}"
_WORD: Final = r"[\w+=,.@-]{1,128}"
_PATH: Final = r"(?:[\x21-\x2e\x30-\x7e]{1,510}/){0,32}"
_ARN: Final = re.compile(
    rf"arn:aws:(?:iam|sts)::((?:{_NAME})?):(root|(?:user|role)/{_PATH}{_WORD}|assumed-role/{_WORD}/{_WORD}"
    rf"|federated-user/{_WORD})",
    re.ASCII,
)
_PROVIDER: Final = re.compile(rf"arn:aws:iam::((?:{_NAME})?):(oidc-provider/[\x21-\x7e]{{1,255}})")
_TENANT: Final = re.compile(_NAME)
_SERVICE: Final = re.compile(r"[a-z0-9][a-z0-9.-]{0,200}\.amazonaws\.com")

ROOT_APP: Final = "root"
"""The name of the app that represents the AWS account root user. Its permissions still come from its grants."""


def principal_arn(principal: Principal) -> str:
    """Return the principal's ARN. For an assumed role, this is the role's ARN."""
    if principal.kind is PrincipalKind.USER and principal.app_name == ROOT_APP:
        return f"arn:aws:iam::{principal.account}:root"
    service = "sts" if principal.kind is PrincipalKind.FEDERATED else "iam"
    return f"arn:aws:{service}::{_names(principal, principal.account)[-1]}"


def caller_arn(principal: Principal) -> str:
    """Return the ARN that GetCallerIdentity reports, which includes the session name for an assumed role."""
    if principal.kind is PrincipalKind.ROLE:
        return f"arn:aws:sts::{_names(principal, principal.account)[0]}"
    return principal_arn(principal)


def unique_id(prefix: str, number: int) -> str:
    """Return an AWS-style unique ID for a number that is never reused.

    The prefix is AIDA for users, AROA for roles, AGPA for groups and ANPA for policies.
    """
    return prefix + b32encode(number.to_bytes(10, "big")).decode()


def user_id(principal: Principal) -> str:
    """Return the value of `aws:userid`, which GetCallerIdentity reports as UserId."""
    name = "" if principal.session is None else principal.session.name
    match principal.kind:
        case PrincipalKind.ROLE:
            return f"{unique_id('AROA', principal.app_id)}:{name}"
        case PrincipalKind.FEDERATED:
            return f"{principal.account}:{name}"
        case _ if principal.app_name == ROOT_APP:
            return principal.account
        case _:
            return unique_id("AIDA", principal.app_id)


def _names(principal: Principal, account: str) -> tuple[str, ...]:
    """Return `account:kind/name` for each ARN that identifies the caller, with the session before the role."""
    name = principal.app_name
    match principal.kind:
        case PrincipalKind.ROLE:
            session = "" if principal.session is None else principal.session.name
            return f"{account}:assumed-role/{name}/{session}", f"{account}:role{principal.path}{name}"
        case PrincipalKind.FEDERATED:
            session = "" if principal.session is None else principal.session.name
            return (f"{account}:federated-user/{session}",)
        case kind:
            return (f"{account}:{kind.value}{principal.path}{name}",)


@dataclass(frozen=True, slots=True)
class PrincipalSet:
    """The principals of a statement.

    `everyone` includes anonymous callers but not Anvil's internal services, which must be named explicitly.
    """

    everyone: bool
    tenants: frozenset[str]
    named: frozenset[str]
    """The individually named principals, as `account:kind/name`."""
    services: frozenset[str] = frozenset()

    @property
    def accountless(self) -> bool:
        """Whether any of the ARNs omits its account."""
        return "" in self.tenants or any(name.startswith(":") for name in self.named)

    def include(self, principal: Principal | None) -> bool:
        return self.matches_directly(principal) or (
            principal is not None
            and principal.kind is not PrincipalKind.WEB_IDENTITY
            and (principal.tenant_name in self.tenants or principal.account in self.tenants)
        )

    def matches_directly(self, principal: Principal | None, *, session_only: bool = False) -> bool:
        """Return whether the caller matches directly, rather than only through its tenant.

        With `session_only`, matching through its role or the wildcard is not sufficient either.
        """
        if principal is None:
            return self.everyone
        if self.everyone and not session_only and principal.kind is not PrincipalKind.WEB_IDENTITY:
            return True
        if not self.named:
            return False
        if session_only and principal.kind is PrincipalKind.USER and principal.has_credential_policy:
            return False  # The ARN names the user, whose rights the policy of this key or session limits.
        # ARNs written before the tenant became accountless must still match.
        for account in {principal.account, principal.tenant_name}:
            names = _names(principal, account)
            if not self.named.isdisjoint(names[:1] if session_only else names):
                return True
        return False


NOBODY: Final = PrincipalSet(False, frozenset(), frozenset())
EVERYONE: Final = PrincipalSet(True, frozenset(), frozenset())


def parse_principals(given: Any, *, federated: bool = False) -> PrincipalSet:
    """Parse a principal element: `"*"`, or a mapping such as `{"AWS": ...}` of strings or lists of strings.

    `federated` also allows OpenID Connect providers. Raises `MalformedPolicy`.
    """
    if given in ("*", {"AWS": "*"}, {"AWS": ["*"]}):
        return EVERYONE
    everyone = False
    tenants: set[str] = set()
    named: set[str] = set()
    services: set[str] = set()
    for kind, name in _entries(given):
        match = _ARN.fullmatch(name)
        if kind == "AWS" and name == "*":
            everyone = True
        elif kind == "AWS" and match is not None:
            account, what = match.groups()
            if what == "root":
                tenants.add(account)
            else:
                named.add(f"{account}:{what}")
        elif kind in ("AWS", "CanonicalUser") and _TENANT.fullmatch(name):
            tenants.add(name)
        elif federated and kind == "Federated" and (provider := _PROVIDER.fullmatch(name)) is not None:
            named.add(":".join(provider.groups()))
        elif kind == "Service" and _SERVICE.fullmatch(name):
            services.add(name)
        else:
            raise _invalid()
    return PrincipalSet(everyone, frozenset(tenants), frozenset(named), frozenset(services))


def _entries(given: Any) -> Iterator[tuple[str, str]]:
    if not isinstance(given, dict) or not given:
        raise _invalid()
    for kind, names in given.items():
        listed = names if isinstance(names, list) else [names]
        if not listed or not all(isinstance(name, str) for name in listed):
            raise _invalid()
        for name in listed:
            yield kind, name


def _invalid() -> MalformedPolicy:
    return MalformedPolicy("Invalid principal in policy")


register_constants(NOBODY, EVERYONE)
