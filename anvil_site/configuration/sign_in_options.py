"""The options for signing in with OpenID Connect or LDAP."""

from __future__ import annotations

import dataclasses

from anvil_site.configuration import option_kinds as kinds
from anvil_site.configuration import sign_in_kinds
from anvil_site.configuration.option_definition import option
from anvil_site.configuration.tls_options import TlsOptions
from control.sign_in_config import RoleRule


@dataclasses.dataclass(frozen=True, slots=True, kw_only=True)
class SignInOptions(TlsOptions):
    sign_in_roles: tuple[RoleRule, ...] = option(
        "SIGN_IN_ROLES",
        sign_in_kinds.CONSOLE_RULES,
        "",
        "Console roles for OpenID Connect and LDAP groups, such as ops=SuperAdmin,staff=Member:acme. The first "
        "matching entry applies. A person who matches none cannot sign in.",
    )
    sign_in_check_seconds: float = option(
        "SIGN_IN_CHECK_SECONDS",
        kinds.seconds(1, 86_400),
        "300",
        "Interval at which each person is checked against the LDAP directory or the OpenID Connect provider.",
        unit="seconds",
    )
    sign_in_unconfirmed_days: int = option(
        "SIGN_IN_UNCONFIRMED_DAYS",
        kinds.integer(1, 3_650),
        "30",
        "Days for which a person keeps access without signing in, if the checks cannot tell whether they have left.",
    )
    oidc_private_issuers: tuple[str, ...] = option(
        "OIDC_PRIVATE_ISSUERS",
        kinds.list_of(kinds.SERVER_URL),
        "",
        "Issuers of web identities that may have a private or loopback address, comma separated. OIDC_ISSUER and "
        "OIDC_PLAIN_HTTP_ISSUERS are always allowed.",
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
        "Scopes to request from the provider. Some providers send groups only for the scope groups. "
        "offline_access is added if the provider offers it.",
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
