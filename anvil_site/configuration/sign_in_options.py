"""The options for signing in with OpenID Connect or LDAP."""

from __future__ import annotations

import dataclasses
import importlib.util
from collections.abc import Iterator
from typing import TYPE_CHECKING

from anvil_site.configuration import option_kinds as kinds
from anvil_site.configuration import sign_in_kinds
from anvil_site.configuration.option_definition import option
from anvil_site.configuration.tls_options import TlsOptions
from control.sign_in_config import LdapConfig, OidcConfig, RoleRule, SignInConfig, issuer_of

if TYPE_CHECKING:
    from anvil_site.configuration.options import Options


@dataclasses.dataclass(frozen=True, slots=True, kw_only=True)
class SignInOptions(TlsOptions):
    sign_in_roles: tuple[RoleRule, ...] = option(
        "SIGN_IN_ROLES",
        sign_in_kinds.CONSOLE_RULES,
        "",
        "Console roles for OpenID Connect and LDAP groups, such as ops=SuperAdmin,staff=Member:acme. The first "
        "matching entry applies. A person who matches none cannot sign in.",
    )
    oidc_issuer: str | None = option(
        "OIDC_ISSUER",
        kinds.SERVER_URL,
        "",
        "Issuer or discovery URL of the OpenID Connect provider for single sign-on to the console.",
        aliases=("MINIO_IDENTITY_OPENID_CONFIG_URL",),
    )
    oidc_client_id: str | None = option(
        "OIDC_CLIENT_ID",
        kinds.TEXT,
        "",
        "Client ID of the console at the provider.",
        aliases=("MINIO_IDENTITY_OPENID_CLIENT_ID",),
    )
    oidc_client_secret: str | None = option(
        "OIDC_CLIENT_SECRET",
        kinds.TEXT,
        "",
        "Client secret of the console. A public client has none.",
        aliases=("MINIO_IDENTITY_OPENID_CLIENT_SECRET",),
        secret=True,
    )
    oidc_scopes: tuple[str, ...] = option(
        "OIDC_SCOPES",
        sign_in_kinds.SCOPES,
        "openid,profile,email",
        "Scopes to request from the provider. Some providers send groups only for the scope groups.",
        aliases=("MINIO_IDENTITY_OPENID_SCOPES",),
    )
    oidc_groups_claim: str = option(
        "OIDC_GROUPS_CLAIM",
        kinds.TEXT,
        "groups",
        "Claim that lists a person's groups. Use dots for a nested claim, as in realm_access.roles.",
        aliases=("MINIO_IDENTITY_OPENID_CLAIM_NAME",),
    )
    oidc_display_name: str | None = option(
        "OIDC_DISPLAY_NAME",
        kinds.TEXT,
        "",
        "Name of the provider on the sign-in button.",
        aliases=("MINIO_IDENTITY_OPENID_DISPLAY_NAME",),
    )
    ldap_urls: tuple[str, ...] = option(
        "LDAP_URL",
        kinds.list_of(sign_in_kinds.LDAP_URL),
        "",
        "LDAP server, as ldaps://HOST or, for StartTLS, ldap://HOST. Several replicas are tried in order.",
        aliases=("MINIO_IDENTITY_LDAP_SERVER_ADDR",),
    )
    ldap_tls_required: bool = option(
        "LDAP_TLS_REQUIRED",
        kinds.BOOLEAN,
        "true",
        "Use StartTLS with ldap:// servers. If false, passwords are sent to them unencrypted.",
    )
    ldap_timeout_seconds: float = option(
        "LDAP_TIMEOUT_SECONDS",
        kinds.seconds(1, 60),
        "5",
        "Time to wait for a connection to the LDAP server, and for each response.",
        unit="seconds",
    )
    ldap_bind_dn: str | None = option(
        "LDAP_BIND_DN",
        kinds.TEXT,
        "",
        "Account that searches for users and groups. By default, searches are anonymous.",
        aliases=("MINIO_IDENTITY_LDAP_LOOKUP_BIND_DN",),
    )
    ldap_bind_password: str | None = option(
        "LDAP_BIND_PASSWORD",
        kinds.TEXT,
        "",
        "Password of LDAP_BIND_DN.",
        aliases=("MINIO_IDENTITY_LDAP_LOOKUP_BIND_PASSWORD",),
        secret=True,
    )
    ldap_user_base: str | None = option(
        "LDAP_USER_BASE",
        sign_in_kinds.BASES,
        "",
        "Subtree that contains the users.",
        aliases=("MINIO_IDENTITY_LDAP_USER_DN_SEARCH_BASE_DN",),
    )
    ldap_user_filter: str = option(
        "LDAP_USER_FILTER",
        sign_in_kinds.USER_FILTER,
        "(uid=%s)",
        "Filter that finds a user. %s stands for the name that the person entered.",
        aliases=("MINIO_IDENTITY_LDAP_USER_DN_SEARCH_FILTER",),
    )
    ldap_group_base: str | None = option(
        "LDAP_GROUP_BASE",
        sign_in_kinds.BASES,
        "",
        "Subtree that contains the groups.",
        aliases=("MINIO_IDENTITY_LDAP_GROUP_SEARCH_BASE_DN",),
    )
    ldap_group_filter: str = option(
        "LDAP_GROUP_FILTER",
        sign_in_kinds.GROUP_FILTER,
        "(member=%d)",
        "Filter that finds a user's groups. %d stands for the DN of the user or a nested group, %s for the user name.",
        aliases=("MINIO_IDENTITY_LDAP_GROUP_SEARCH_FILTER",),
    )
    ldap_sts_roles: tuple[RoleRule, ...] = option(
        "LDAP_STS_ROLES",
        sign_in_kinds.IAM_RULES,
        "",
        "IAM roles that LDAP groups get from AssumeRoleWithLDAPIdentity, such as analysts=reader:acme. The first "
        "matching entry applies.",
    )


def sign_in_config(options: Options) -> SignInConfig:
    return SignInConfig(options.sign_in_roles, _oidc_config(options), _ldap_config(options))


def sign_in_problems(options: Options) -> list[str]:
    """Return an error message for each sign-in option that is missing or conflicts with another."""
    return [*_oidc_problems(options), *_ldap_problems(options)]


def without_unused_minio_variables(sources: list[dict[str, str]]) -> list[dict[str, str]]:
    """Drop MinIO's provider settings unless a group has a role, so that a file kept from MinIO still starts a node."""
    names = [f"{name}{suffix}" for name in ("SIGN_IN_ROLES", "LDAP_STS_ROLES") for suffix in ("", "_FILE")]
    if any(source.get(name, "").strip() for source in sources for name in names):
        return sources
    return [{name: text for name, text in each.items() if not name.startswith("MINIO_IDENTITY_")} for each in sources]


def _oidc_config(options: Options) -> OidcConfig | None:
    if options.oidc_issuer is None:
        return None
    origins = (origin.rstrip("/") for origin in options.admin_trusted_origins if "*" not in origin)
    return OidcConfig(
        url=options.oidc_issuer,
        client_id=options.oidc_client_id or "",
        client_secret=options.oidc_client_secret,
        scopes=options.oidc_scopes,
        groups_claim=options.oidc_groups_claim,
        display_name=options.oidc_display_name or "",
        console_origin=next(origins, ""),
        plain_http=issuer_of(options.oidc_issuer) in map(issuer_of, options.oidc_plain_http_issuers),
    )


def _ldap_config(options: Options) -> LdapConfig | None:
    if not options.ldap_urls:
        return None
    return LdapConfig(
        urls=options.ldap_urls,
        tls_required=options.ldap_tls_required,
        timeout_seconds=options.ldap_timeout_seconds,
        bind_dn=options.ldap_bind_dn or "",
        bind_password=options.ldap_bind_password or "",
        user_bases=sign_in_kinds.split_bases(options.ldap_user_base),
        user_filter=options.ldap_user_filter,
        group_bases=sign_in_kinds.split_bases(options.ldap_group_base),
        group_filter=options.ldap_group_filter,
        sts_roles=options.ldap_sts_roles,
    )


def _oidc_problems(options: Options) -> Iterator[str]:
    config = _oidc_config(options)
    if config is None:
        if options.oidc_client_id:
            yield "OIDC_ISSUER is missing: OIDC_CLIENT_ID is set"
        return
    if not config.client_id:
        yield "OIDC_CLIENT_ID is missing: OIDC_ISSUER is set"
    if not options.sign_in_roles:
        yield "SIGN_IN_ROLES is missing: OIDC_ISSUER is set; give groups a role, as in ops=SuperAdmin,staff=Member:acme"
    if not config.console_origin.startswith(("http://", "https://")):
        yield (
            "ADMIN_TRUSTED_ORIGINS needs the console's address, such as https://console.example.com: OIDC_ISSUER is "
            "set, and the provider redirects to that address"
        )
    if config.url.startswith("http://") and not config.plain_http:
        yield f"OIDC_ISSUER: {config.url!r} is not HTTPS; to allow it, set OIDC_PLAIN_HTTP_ISSUERS={config.issuer}"


def _ldap_problems(options: Options) -> Iterator[str]:
    config = _ldap_config(options)
    if config is None:
        if options.ldap_user_base or options.ldap_sts_roles:
            yield "LDAP_URL is missing: LDAP_USER_BASE or LDAP_STS_ROLES is set"
        return
    for variable, bases in (("LDAP_USER_BASE", config.user_bases), ("LDAP_GROUP_BASE", config.group_bases)):
        if not bases:
            yield f"{variable} is missing: LDAP_URL is set"
    if bool(config.bind_dn) != bool(config.bind_password):
        yield "LDAP_BIND_DN and LDAP_BIND_PASSWORD belong together; set both, or neither for anonymous searches"
    if not options.sign_in_roles and not config.sts_roles:
        yield "SIGN_IN_ROLES or LDAP_STS_ROLES is missing: LDAP_URL is set, and no group has a role"
    if importlib.util.find_spec("ldap") is None:
        yield (
            "LDAP_URL is set, but python-ldap is not installed; install the system packages libldap-dev and "
            "libsasl2-dev, then run: pip install 'anvil-store[ldap]'"
        )
