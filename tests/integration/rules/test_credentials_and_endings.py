"""Every kind of credential against every way of ending access, with real LDAP and OpenID Connect servers.

`docs/security/end-access.md` describes the same matrix.
"""

from __future__ import annotations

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

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

JOBS = {"job", "role job"}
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
ENDINGS = (
    Ending("nothing", ("LDAP member", "OIDC member", "LDAP role", "web identity"), lambda _: None, lambda _: True),
    Ending("key disabled", ("app",), rest("PATCH", KEY, OFF), is_independent_of_key),
    Ending("key reset", ("app",), rest("POST", KEY + "reset-secret/"), is_independent_of_key),
    Ending("key deleted and its name reused", ("app",), recreate_key, is_independent_of_key),
    Ending("app disabled", ("app", "LDAP member"), rest("PATCH", "apps/{app_id}/", OFF)),
    Ending("app deleted", ("app", "local member"), rest("DELETE", "apps/{app_id}/")),
    Ending("tenant disabled", ("local member", "local tenant admin"), rest("PATCH", "tenants/{name}/", OFF)),
    Ending("new password", ("local member",), set_password, lambda credential: credential not in CONSOLE),
    Ending("new password", ("local super admin",), set_password, lambda credential: credential == "share link"),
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


def role_options() -> dict[str, str]:
    roles = {name: CONSOLE_ROLES.get(kind.partition(" ")[2]) for name, (_, kind) in CASES.items()}
    console = (f"{name}={role}" + f":{name}" * (role != "SuperAdmin") for name, role in roles.items() if role)
    sts = (f"{name}=work:{name}-host" for name, role in roles.items() if not role)
    return {"SIGN_IN_ROLES": ",".join(console), "LDAP_STS_ROLES": ",".join(sts)}


@pytest.fixture(scope="module")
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
            "OIDC_SCOPES": "profile,groups,offline_access",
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


def test_each_ending_stops_exactly_its_credentials(site: Site) -> None:
    """The cases run together, because an open watch checks its permission only twice a minute."""
    holders = [Holder(site, name, kind) for name, (_, kind) in CASES.items()]
    with ThreadPoolExecutor(len(holders)) as pool:

        def unexpected(is_expected: Callable[[Ending, str], bool]) -> list[tuple[str, str, str]]:
            return [
                (ending.name, kind, credential)
                for (ending, kind), holder, found in zip(
                    CASES.values(), holders, pool.map(working, holders), strict=True
                )
                for credential in holder.probes
                if (credential in found) != is_expected(ending, credential)
            ]

        assert unexpected(lambda _ending, _credential: True) == []
        for holder in holders:
            CASES[holder.name][0].apply(holder)
        list(pool.map(settle, holders))
        # Stop both providers: the people who remain must keep everything, and the others must regain nothing.
        node = site.administrator.node
        console = ConsolePerson(node, node.credentials["ANVIL_ADMIN_USER"], node.credentials["ANVIL_ADMIN_PASSWORD"])
        for holder, server in zip(holders, (site.slapd, site.provider), strict=False):
            url = f"control/adminuser/{holder.rest('GET', f'users/{holder.name}/')['id']}/access/"
            listed = ("Service account", holder.key.access_key, f"{holder.name}/file", f"{holder.name}-host")
            assert [text for text in (*listed, "attempt failed") if text in console.get(url)[1]] == list(listed)
            server.program.kill()
            wait_until(lambda url=url: "attempt failed" in console.get(url)[1], "a check fails", pause_seconds=1)
        assert unexpected(lambda ending, credential: ending.spares(credential)) == []
