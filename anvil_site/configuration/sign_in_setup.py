"""Checks the options for OpenID Connect and LDAP, and converts them to the control plane's configuration."""

from __future__ import annotations

import importlib.util
import re
from collections import ChainMap
from collections.abc import Iterator

from anvil_site.configuration import sign_in_kinds
from anvil_site.configuration.minio_variables import OFF, ON
from anvil_site.configuration.options import Options
from control.sign_in_config import LdapConfig, OidcConfig, SignInConfig, issuer_of
from dataplane.runtime.extras import install_advice


def sign_in_config(options: Options) -> SignInConfig:
    return SignInConfig(
        options.sign_in_roles, _oidc_config(options), _ldap_config(options), options.sign_in_unconfirmed_days
    )


def sign_in_problems(options: Options) -> list[str]:
    """Return an error message for each sign-in option that is missing or conflicts with another."""
    return [*_oidc_problems(options), *_ldap_problems(options)]


def apply_minio_switches(sources: list[dict[str, str]]) -> list[dict[str, str]]:
    """Drop the variables of MinIO's providers that are disabled, and apply its switches for LDAP's transport.

    Both providers count as disabled until a group has a role, so that a file kept from MinIO still starts a node.
    """

    def is_set(*names: str) -> bool:
        return any(each.get(name + end, "").strip() for each in sources for name in names for end in ("", "_FILE"))

    def setting(name: str) -> str:
        return ChainMap(*sources).get(f"MINIO_IDENTITY_{name}", "").strip().lower()

    dropped: tuple[str, ...] = () if is_set("SIGN_IN_ROLES", "LDAP_STS_ROLES") else ("MINIO_IDENTITY_",)
    if setting("OPENID_ENABLE") in OFF and not is_set("OIDC_ISSUER", "OIDC_CLIENT_ID"):
        dropped += ("MINIO_IDENTITY_OPENID_",)
    if setting("LDAP_ENABLE") in OFF and not is_set("LDAP_URL", "LDAP_USER_BASE", "LDAP_STS_ROLES"):
        dropped += ("MINIO_IDENTITY_LDAP_",)
    sources = [{name: text for name, text in each.items() if not name.startswith(dropped)} for each in sources]
    # Other addresses may work with TLS today, and a leftover switch must not break or downgrade them.
    if is_set("LDAP_URL") or not re.fullmatch(r"[^/,]+:\d*389", address := setting("LDAP_SERVER_ADDR")):
        return sources
    if setting("LDAP_SERVER_STARTTLS") in ON:
        return [{"LDAP_URL": f"ldap://{address}"}, *sources]
    if setting("LDAP_SERVER_INSECURE") in ON:
        return [{"LDAP_URL": f"ldap://{address}"}, *sources, {"LDAP_TLS_REQUIRED": "false"}]
    return sources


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
        steps = "install the system packages libldap-dev and libsasl2-dev, then run: pip install 'anvil-store[ldap]'"
        yield f"LDAP_URL is set, but python-ldap is not installed; {install_advice('ldap', steps)}"
