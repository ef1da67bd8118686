"""A provider's response must not restore access that was revoked while the response was being processed."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import replace
from typing import Any

import pytest
from django.test import Client
from pytest_django import DjangoDbBlocker

from anvil_site.configuration.option_sources import load_options
from anvil_site.configuration.sign_in_setup import sign_in_config
from control.iam.call import IamCall, IamConfig
from control.iam.resource_types import IamResourceType
from control.models import AdminUser, IamRole
from control.services.accounts import external_identities, external_users, tenants
from control.services.accounts.external_users import ExternalPerson
from control.sign_in import oidc_grants
from control.sign_in_config import CALLBACK_PATH, LDAP_ISSUER
from dataplane.access.sessions import open_claims
from dataplane.errors import AccessDenied
from dataplane.ports import AccountCall
from tests.support.console import KEY_RING, ORIGIN, check_providers
from tests.support.interleaving import interleavings
from tests.support.postgres import Databases, django_connected_to

# The tests replace the providers' responses, so these addresses are never contacted.
LDAP = {
    "LDAP_URL": "ldaps://127.0.0.1",
    "LDAP_BIND_DN": "cn=search",
    "LDAP_BIND_PASSWORD": "secret",
    "LDAP_USER_BASE": "ou=people",
    "LDAP_GROUP_BASE": "ou=groups",
    "LDAP_STS_ROLES": "analysts=home:acme",
    "SIGN_IN_ROLES": "staff=Member:acme",
}
OIDC = {"OIDC_ISSUER": "https://127.0.0.1", "OIDC_CLIENT_ID": "anvil", "ADMIN_TRUSTED_ORIGINS": "https://testserver"}
BEA = ExternalPerson(LDAP_ISSUER, "bea-id", "bea", "", ("staff",))
GRANT = oidc_grants.RefreshGrant(token="t", client_id="anvil", claims={}, is_offline=True, has_groups_in_id_token=True)


def assume() -> dict[str, Any]:
    from control.sign_in import ldap_identity  # Only the slow tests have python-ldap.

    request = AccountCall("sts", {"LDAPUsername": "bea", "LDAPPassword": "x"}, None, lambda _: None, time.time(), "")
    call = IamCall(request, IamResourceType.ROLE, IamConfig(KEY_RING))
    return ldap_identity.assume(sign_in_config(load_options(LDAP)), call)


def ldap_sign_in() -> None:
    Client().post("/admin/login/", {"username": "bea", "password": "x"})


def oidc_sign_in() -> None:
    Client().get(CALLBACK_PATH)


@pytest.mark.parametrize(
    ("sign_in", "action"),
    [
        (ldap_sign_in, check_providers),
        (ldap_sign_in, ldap_sign_in),
        (ldap_sign_in, assume),
        (oidc_sign_in, check_providers),
        (oidc_sign_in, oidc_sign_in),
    ],
)
def test_only_a_later_response_lifts_a_suspension(
    set_options: Callable[..., None],
    monkeypatch: pytest.MonkeyPatch,
    sign_in: Callable[[], None],
    action: Callable[[], object],
) -> None:
    person = BEA if sign_in is ldap_sign_in else replace(BEA, issuer="https://127.0.0.1")
    set_options(**(LDAP if sign_in is ldap_sign_in else OIDC))
    is_overtaken = False

    def respond(*_: object) -> ExternalPerson:
        if is_overtaken:
            external_users.end_access(person, origin=ORIGIN)
        return person

    for name in ("ldap_directory.authenticate", "ldap_directory.look_up", "oidc_client.look_up"):
        monkeypatch.setattr(f"control.sign_in.{name}", respond)
    monkeypatch.setattr("control.sign_in.oidc_client.verify_callback", lambda *_: (respond(), "/", GRANT, False))
    sign_in()

    is_overtaken = True
    with suppress(AccessDenied):
        action()
    assert not AdminUser.objects.get(username="bea").is_active

    is_overtaken = False
    sign_in()
    assert AdminUser.objects.get(username="bea").is_active


@pytest.fixture
def role(databases: Databases, django_db_blocker: DjangoDbBlocker) -> Iterator[IamRole]:
    with django_db_blocker.unblock(), django_connected_to(databases):
        yield IamRole.objects.create(tenant=tenants.create("acme", origin=ORIGIN), name="home", trust_policy="{}")


@pytest.mark.usefixtures("role")
def test_a_role_session_does_not_escape_revocation(monkeypatch: pytest.MonkeyPatch, settings: Any) -> None:
    settings.CACHES = {"default": {"BACKEND": "django.core.cache.backends.dummy.DummyCache"}}
    monkeypatch.setattr("control.sign_in.ldap_directory.authenticate", lambda *_: replace(BEA, groups=("analysts",)))

    def revoke() -> None:
        external_identities.set_ldap_role(BEA.subject, None, origin=ORIGIN)

    for result in interleavings(assume, revoke, prepare=assume):
        revoke()  # The next background check must catch a session that was issued after the first one.
        claims = open_claims(KEY_RING, result["Credentials"]["SessionToken"])
        assert not external_identities.is_current(claims.session.source.person)
