"""Every kind of credential against every way of ending access, with real LDAP and OpenID Connect servers.

`docs/security/sign-in.md` describes the same matrix.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import replace
from typing import Any, NamedTuple

import grpc
import pytest

from tests.support.console_person import ConsolePerson
from tests.support.node_process import running_node
from tests.support.ports import free_ports
from tests.support.programs.oidc_provider import oidc_provider
from tests.support.programs.open_id import OpenIdIssuer
from tests.support.programs.slapd import running_slapd
from tests.support.tls import Authority
from tests.support.waiting import wait_until
from tests.support.ways.credentials import CONSOLE_ROLES, Holder, Site
from tests.support.ways.scene import Administrator

pytestmark = pytest.mark.timeout(900)

JOBS = {"job", "role job", "console job"}
CONSOLE = {"cookie", "share link", "console credentials", "console role session"}
LOCAL = ("local member", "local super admin")
MIXED = ("LDAP member", "local super admin")
LDAP = ("LDAP member", "LDAP super admin", "LDAP role")
OIDC = ("OIDC member", "OIDC super admin")
OFF = {"enabled": False}


class Ending(NamedTuple):
    name: str
    holders: tuple[str, ...]
    apply: Callable[[Holder], Any]
    spares: Callable[[str], bool] = lambda _credential: False


def rest(method: str, path: str, body: Any = None) -> Callable[[Holder], Any]:
    return lambda holder: holder.rest(method, path.format_map(vars(holder)), body)


def is_independent_of_key(credential: str) -> bool:
    return credential in {"service account", *JOBS}


def recreate_key(holder: Holder) -> None:
    key = holder.key
    holder.rest("DELETE", f"credentials/{key.access_key}/")
    holder.rest("POST", "credentials/", {"app": holder.app_id, "client_id": key.access_key})


def end_and_reactivate(holder: Holder) -> None:
    holder.rest("POST", f"users/{holder.name}/end-access/")
    holder.rest("PATCH", f"users/{holder.name}/", {"is_active": True})


def delete_provider(holder: Holder) -> None:
    holder.host.client("iam").delete_open_id_connect_provider(OpenIDConnectProviderArn=holder.provider_arn)


KEY = "credentials/{key.access_key}/"
set_password = rest("POST", "users/{name}/set-password/", {"password": "another long phrase"})
demote = rest("PATCH", "users/{name}/", {"role": "ReadOnlyViewer"})
ENDINGS = (
    Ending("nothing", ("LDAP member", "OIDC member", "LDAP role", "web identity"), lambda _: None, lambda _: True),
    Ending("key disabled", ("app",), rest("PATCH", KEY, OFF), is_independent_of_key),
    Ending("key reset", ("app",), rest("POST", KEY + "reset-secret/"), is_independent_of_key),
    Ending("key deleted and its name reused", ("app",), recreate_key, is_independent_of_key),
    Ending("app disabled", ("app", "LDAP member"), rest("PATCH", "apps/{app_id}/", OFF)),
    Ending("app deleted", ("app", "local member"), rest("DELETE", "apps/{app_id}/")),
    Ending("tenant disabled", ("local member", "local tenant admin"), rest("PATCH", "tenants/{name}/", OFF)),
    Ending("new password", ("local member",), set_password, lambda credential: credential not in CONSOLE),
    Ending("new password", ("local super admin",), set_password, lambda credential: credential in JOBS),
    Ending("demoted", ("local tenant admin",), demote, lambda credential: credential == "cookie"),
    Ending("user deactivated", MIXED, rest("PATCH", "users/{name}/", {"is_active": False})),
    Ending("user deleted", MIXED, rest("DELETE", "users/{name}/")),
    Ending("all access ended", OIDC, rest("POST", "users/{name}/end-access/")),
    Ending("ended and reactivated", LOCAL, end_and_reactivate, lambda credential: credential in JOBS),
    Ending("group lost", LDAP, lambda holder: holder.site.slapd.delete(holder.group)),
    Ending("person deleted", LDAP, lambda holder: holder.site.slapd.delete(holder.dn)),
    Ending("group lost", OIDC, lambda holder: holder.site.provider.set_person(holder.name, "alumni")),
    Ending("person deleted", OIDC, lambda holder: holder.site.provider.delete_person(holder.name)),
    Ending("provider deleted", ("web identity",), delete_provider),
)
CASES = {
    f"case-{row}-{column}": (ending, kind)
    for row, ending in enumerate(ENDINGS)
    for column, kind in enumerate(ending.holders)
}
CORE = {
    ("key reset", "app"),
    ("tenant disabled", "local member"),
    ("new password", "local super admin"),
    ("demoted", "local tenant admin"),
    ("all access ended", "OIDC super admin"),
    ("group lost", "LDAP member"),
    ("person deleted", "LDAP role"),
    ("provider deleted", "web identity"),
}
"""The cases of every CI run. Together they have every kind of credential."""


def role_options() -> dict[str, str]:
    roles = {name: CONSOLE_ROLES.get(kind.partition(" ")[2]) for name, (_, kind) in CASES.items()}
    console = (f"{name}={role}" + f":{name}" * (role != "SuperAdmin") for name, role in roles.items() if role)
    sts = (f"{name}=work:{name}-host" for name, role in roles.items() if not role)
    return {"SIGN_IN_ROLES": ",".join(console), "LDAP_STS_ROLES": ",".join(sts)}


@pytest.fixture
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    (port,) = free_ports(1)
    folder, address = tmp_path_factory.mktemp("providers"), f"127.0.0.1:{port}"
    authority = Authority(folder)
    with ExitStack() as stack:
        slapd = stack.enter_context(running_slapd(folder, authority.ca))
        provider = stack.enter_context(oidc_provider(folder, authority.ca, f"http://{address}"))
        issuer = stack.enter_context(OpenIdIssuer())
        options = {
            **slapd.options,
            **provider.options,
            **role_options(),
            **dict.fromkeys(("SSL_CERT_FILE", "LDAPTLS_CACERT"), str(authority.file)),
            "OIDC_PLAIN_HTTP_ISSUERS": issuer.url,
            "ADMIN_LISTEN_ADDR": address,
            "ADMIN_TRUSTED_ORIGINS": f"http://{address}",
            "SIGN_IN_CHECK_SECONDS": "4",
        }
        node = stack.enter_context(running_node(tmp_path_factory.mktemp("node"), workers=1, options=options))
        channel = stack.enter_context(grpc.insecure_channel(f"127.0.0.1:{node.port}"))
        yield Site(
            Administrator(replace(node, admin_port=port)), slapd, provider, issuer, authority.file, channel, stack
        )


def working(holder: Holder) -> set[str]:
    return {credential for credential, probe in holder.probes.items() if probe()}


def settle(holder: Holder) -> None:
    for credential, probe in holder.probes.items():
        if not CASES[holder.name][0].spares(credential):
            wait_until(lambda probe=probe: not probe(), f"the {credential} of {holder.name} ends", pause_seconds=2)


def access_url(holder: Holder) -> str:
    return f"control/adminuser/{holder.rest('GET', f'users/{holder.name}/')['id']}/access/"


def check_records(console: ConsolePerson, by_kind: dict[str, Holder]) -> None:
    """Check that the audit trail and the access page attribute sessions and jobs to their holders."""

    def sts_entry(holder: Holder, prefix: str) -> Any:
        path = f"audit/?action=auth.sts&actor={prefix}:{holder.name}"
        return wait_until(lambda: holder.rest("GET", path)["results"], "the STS call is audited")[0]

    for holder, prefix in ((by_kind["LDAP role"], "ldap"), (by_kind["web identity"], "web-identity")):
        assert sts_entry(holder, prefix)["tenant"] == holder.host.tenant
    member, admin = by_kind["LDAP member"], by_kind["local super admin"]
    entry, page = sts_entry(member, "ldap"), console.get(access_url(member))[1]
    assert entry["tenant"] == member.name
    assert entry["after"]["issued_key"] in page and f"assumed-role/work/{member.name}" in page
    assert re.findall(r"settings/([^/]+)/replication/", console.get(access_url(admin))[1]) == [admin.name]


def unexpected(holders: list[Holder], *, ended: bool) -> list[tuple[str, str, str]]:
    """Return the cells of the matrix whose credential works although it should not, or the reverse."""
    with ThreadPoolExecutor(len(holders)) as pool:
        return [
            (ending.name, kind, credential)
            for holder, found in zip(holders, pool.map(working, holders), strict=True)
            for ending, kind in [CASES[holder.name]]
            for credential in holder.probes
            if (credential in found) != (not ended or ending.spares(credential))
        ]


def apply_endings(holders: list[Holder]) -> None:
    """The cases run together, so that they share the waits for the periodic checks of watches and providers."""
    assert unexpected(holders, ended=False) == []
    for holder in holders:
        CASES[holder.name][0].apply(holder)
    with ThreadPoolExecutor(len(holders)) as pool:
        list(pool.map(settle, holders))


@pytest.fixture
def console(site: Site) -> ConsolePerson:
    node = site.administrator.node
    return ConsolePerson(node, node.credentials["ANVIL_ADMIN_USER"], node.credentials["ANVIL_ADMIN_PASSWORD"])


def test_the_core_endings_stop_exactly_their_credentials(site: Site, console: ConsolePerson) -> None:
    holders = [Holder(site, name, kind) for name, (ending, kind) in CASES.items() if (ending.name, kind) in CORE]
    assert len(holders) == len(CORE)
    check_records(console, {CASES[holder.name][1]: holder for holder in holders})
    apply_endings(holders)
    assert unexpected(holders, ended=True) == []


@pytest.mark.long
def test_the_other_endings_and_an_outage_of_the_providers(site: Site, console: ConsolePerson) -> None:
    holders = [Holder(site, name, kind) for name, (ending, kind) in CASES.items() if (ending.name, kind) not in CORE]
    apply_endings(holders)
    # Stop both providers: the people who remain must keep everything, and the others must regain nothing.
    for holder, server in zip(holders, (site.slapd, site.provider), strict=False):
        url = access_url(holder)
        listed = ("Service account", holder.key.access_key, f"{holder.name}/file", f"{holder.name}-host")
        assert [text for text in (*listed, "attempt failed") if text in console.get(url)[1]] == list(listed)
        server.program.kill()
        wait_until(lambda url=url: "attempt failed" in console.get(url)[1], "a check fails", pause_seconds=1)
    assert unexpected(holders, ended=True) == []
