"""The configuration of single sign-on and LDAP. It does not import Django, because the option parser uses it."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Final

DISCOVERY_PATH: Final = "/.well-known/openid-configuration"
START_PATH: Final = "/admin/login/oidc/"
CALLBACK_PATH: Final = "/admin/login/oidc/callback/"
LDAP_ISSUER: Final = "ldap"
"""The issuer of LDAP accounts. It names no server, so accounts survive a change of LDAP_URL."""


@dataclass(frozen=True, slots=True)
class RoleRule:
    """Gives the members of a group a console role (SIGN_IN_ROLES) or an IAM role (LDAP_STS_ROLES)."""

    group: str
    role: str
    tenant: str = ""

    def __str__(self) -> str:
        group = f"[{self.group}]" if "," in self.group or "=" in self.group else self.group
        return f"{group}={self.role}:{self.tenant}" if self.tenant else f"{group}={self.role}"


def first_match(rules: Iterable[RoleRule], is_member: Callable[[str], bool]) -> RoleRule | None:
    """Return the first rule that names one of a person's groups."""
    return next((rule for rule in rules if is_member(rule.group)), None)


@dataclass(frozen=True, slots=True, kw_only=True)
class OidcConfig:
    url: str
    """The issuer or its discovery URL, as the operator wrote it."""
    client_id: str
    client_secret: str | None = field(repr=False)
    scopes: tuple[str, ...]
    groups_claim: str
    display_name: str
    console_origin: str
    plain_http: bool
    """Whether the provider may be contacted without TLS."""

    @property
    def issuer(self) -> str:
        return issuer_of(self.url)

    @property
    def discovery_url(self) -> str:
        return self.url if DISCOVERY_PATH in self.url else self.issuer + DISCOVERY_PATH

    @property
    def redirect_uri(self) -> str:
        return self.console_origin + CALLBACK_PATH


def issuer_of(url: str) -> str:
    """Return an issuer or discovery URL without the discovery path and the trailing slash."""
    return url.partition(DISCOVERY_PATH)[0].rstrip("/")


@dataclass(frozen=True, slots=True, kw_only=True)
class LdapConfig:
    urls: tuple[str, ...]
    tls_required: bool
    timeout_seconds: float
    bind_dn: str
    bind_password: str = field(repr=False)
    user_bases: tuple[str, ...]
    user_filter: str
    group_bases: tuple[str, ...]
    group_filter: str
    sts_roles: tuple[RoleRule, ...]


@dataclass(frozen=True, slots=True)
class SignInConfig:
    roles: tuple[RoleRule, ...] = ()
    oidc: OidcConfig | None = None
    ldap: LdapConfig | None = None
    unconfirmed_days: int = 30
