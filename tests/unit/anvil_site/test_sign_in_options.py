"""The options for OpenID Connect and LDAP, as operators write them."""

from __future__ import annotations

import importlib.util
import io
import re

import pytest
from django.core.management import call_command

from anvil_site.configuration.ignored_options import ignored_option_warnings
from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.option_sources import format_option_value, load_options
from anvil_site.configuration.sign_in_kinds import NEEDS_TENANT
from anvil_site.configuration.sign_in_setup import sign_in_config
from control.models.admin_user import TENANT_ROLES, Role
from control.sign_in_config import RoleRule

CONSOLE = {"SIGN_IN_ROLES": "ops=SuperAdmin", "ADMIN_TRUSTED_ORIGINS": "https://*.example.com,https://s3.example.com"}
OIDC = {**CONSOLE, "OIDC_ISSUER": "https://id.example.com/", "OIDC_CLIENT_ID": "anvil"}
LDAP = {**CONSOLE, "LDAP_URL": "ldap://dc.example.com", "LDAP_USER_BASE": "dc=a", "LDAP_GROUP_BASE": "dc=a"}


def test_the_roles_are_those_of_the_user_model() -> None:
    assert {role.value: role in TENANT_ROLES for role in Role} == NEEDS_TENANT


def test_groups_may_be_paths_names_with_spaces_or_dns() -> None:
    text = "/it/ops = SuperAdmin, Domain Users=Member:acme,[cn=a,dc=b]=TenantAdmin:acme,org:team=ReadOnlyViewer,"
    rules = load_options({"SIGN_IN_ROLES": text}).sign_in_roles
    assert rules == (
        RoleRule("/it/ops", "SuperAdmin"),
        RoleRule("Domain Users", "Member", "acme"),
        RoleRule("cn=a,dc=b", "TenantAdmin", "acme"),
        RoleRule("org:team", "ReadOnlyViewer"),
    )
    assert load_options({"SIGN_IN_ROLES": format_option_value(rules)}).sign_in_roles == rules


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({"SIGN_IN_ROLES": "ops=Admin"}, "unknown role 'Admin'"),
        ({"SIGN_IN_ROLES": "staff=Member"}, "write staff=Member:TENANT"),
        ({"SIGN_IN_ROLES": "ops=SuperAdmin:acme"}, "covers all tenants"),
        ({"SIGN_IN_ROLES": "cn=ops,dc=com=SuperAdmin"}, "square brackets"),
        ({"SIGN_IN_ROLES": "a=Member:acme;b=SuperAdmin"}, "is not GROUP=ROLE"),
        ({"SIGN_IN_ROLES": "a=Member:acme,a=Member:other"}, "'a' twice"),
        ({"SIGN_IN_ROLES": "*=Member:acme"}, "wildcards"),
        ({**OIDC, "SIGN_IN_ROLES": ""}, "SIGN_IN_ROLES is missing"),
        ({**OIDC, "OIDC_CLIENT_ID": ""}, "OIDC_CLIENT_ID is missing"),
        ({**OIDC, "OIDC_ISSUER": ""}, "OIDC_ISSUER is missing"),
        ({**OIDC, "ADMIN_TRUSTED_ORIGINS": ""}, "needs the console's address"),
        ({**OIDC, "OIDC_ISSUER": "http://id.example.com"}, "OIDC_PLAIN_HTTP_ISSUERS=http://id.example.com"),
        ({**LDAP, "LDAP_URL": "ldap://dc.example.com/dc=a"}, "belongs in LDAP_USER_BASE"),
        ({**LDAP, "LDAP_URL": "dc.example.com:389"}, "write ldap://dc.example.com:389"),
        ({**LDAP, "LDAP_BIND_DN": "cn=search"}, "set both"),
        ({**LDAP, "LDAP_GROUP_BASE": ""}, "LDAP_GROUP_BASE is missing"),
        ({**LDAP, "LDAP_USER_FILTER": "(uid=%(user)s)"}, "as in (uid=%s)"),
        ({**LDAP, "LDAP_GROUP_FILTER": "(objectClass=group)"}, "as in (member=%d)"),
        ({**LDAP, "LDAP_GROUP_FILTER": "(objectClass=group)(member=%d)"}, "not a single filter"),
        ({**LDAP, "LDAP_STS_ROLES": "staff=reader"}, "write staff=reader:TENANT"),
    ],
)
def test_invalid_sign_in_options_are_explained(options: dict[str, str], message: str) -> None:
    with pytest.raises(InvalidOptions, match=re.escape(message)):
        load_options(options)


def test_ldap_without_its_library_says_what_to_install(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(importlib.util, "find_spec", lambda name: None)
    with pytest.raises(InvalidOptions, match=re.escape("anvil-store[ldap]")):
        load_options(LDAP)


def test_minios_names_are_accepted(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(importlib.util, "find_spec", lambda name: object())
    minio = {
        "OPENID_CONFIG_URL": "https://id.example.com/a/.well-known/openid-configuration",
        "OPENID_CLIENT_ID": "minio",
        "OPENID_CLIENT_SECRET": "hidden",
        "OPENID_SCOPES": "email,groups",
        "LDAP_SERVER_ADDR": "dc.example.com:636",
        "LDAP_USER_DN_SEARCH_BASE_DN": "ou=a,dc=c;ou=b,dc=c",
        "LDAP_GROUP_SEARCH_BASE_DN": "dc=c",
    }
    config = sign_in_config(load_options(CONSOLE | {f"MINIO_IDENTITY_{name}": text for name, text in minio.items()}))
    oidc, ldap = config.oidc, config.ldap
    assert oidc is not None and ldap is not None
    assert (oidc.issuer, oidc.client_id, oidc.client_secret) == ("https://id.example.com/a", "minio", "hidden")
    assert oidc.scopes == ("openid", "email", "groups")
    assert (ldap.urls, ldap.user_bases) == (("ldaps://dc.example.com:636",), ("ou=a,dc=c", "ou=b,dc=c"))


def test_anvil_config_shows_the_redirect_uri_but_not_the_secret(monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in {**OIDC, "OIDC_CLIENT_SECRET": "hidden"}.items():
        monkeypatch.setenv(name, value)
    output = io.StringIO()
    call_command("config", stdout=output)
    assert "https://s3.example.com/admin/login/oidc/callback/" in output.getvalue()
    assert "hidden" not in output.getvalue()


@pytest.mark.parametrize(
    "environ",
    [
        {"MINIO_IDENTITY_OPENID_CONFIG_URL": "https://id.example"},
        {"MINIO_IDENTITY_LDAP_SERVER_ADDR": "ldap.example:636"},
    ],
)
def test_settings_left_from_minio_cause_only_a_warning(environ: dict[str, str]) -> None:
    options = load_options(environ)
    assert (options.oidc_issuer, options.ldap_urls) == (None, ())
    (warning,) = ignored_option_warnings(environ, options, embedded=True)
    assert "SIGN_IN_ROLES" in warning


@pytest.mark.parametrize(
    ("address", "switch", "urls", "tls_required", "warns"),
    [
        ("dc:389", "SERVER_STARTTLS=on", ("ldap://dc:389",), True, False),
        ("dc:1389", "SERVER_INSECURE=on", ("ldap://dc:1389",), False, False),
        ("dc:636", "SERVER_INSECURE=on", ("ldaps://dc:636",), True, True),
        ("ldap://dc:389", "SERVER_INSECURE=on", ("ldap://dc:389",), True, True),
        ("dc:636", "ENABLE=off", (), True, False),
    ],
)
def test_minio_switches_for_ldap(
    *,
    address: str,
    switch: str,
    urls: tuple[str, ...],
    tls_required: bool,
    warns: bool,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr("importlib.util.find_spec", lambda _: object())  # The quick tests run without python-ldap.
    name, _, value = switch.partition("=")
    minio = {"SERVER_ADDR": address, "USER_DN_SEARCH_BASE_DN": "dc=a", "GROUP_SEARCH_BASE_DN": "dc=a", name: value}
    environ = CONSOLE | {f"MINIO_IDENTITY_LDAP_{name}": text for name, text in minio.items()}
    options = load_options(environ)
    assert (options.ldap_urls, options.ldap_tls_required) == (urls, tls_required)
    assert bool(ignored_option_warnings(environ, options, embedded=True)) == warns


def test_a_provider_that_minio_disables_is_off_or_reported() -> None:
    environ = CONSOLE | {"MINIO_IDENTITY_OPENID_ENABLE": "off", "MINIO_IDENTITY_OPENID_CONFIG_URL": "https://id.test"}
    assert load_options(environ).oidc_issuer is None
    environ["OIDC_CLIENT_ID"] = "console"
    [warning] = ignored_option_warnings(environ, load_options(environ), embedded=True)
    assert warning.startswith("MINIO_IDENTITY_OPENID_ENABLE is ignored, so its protection does not apply")
