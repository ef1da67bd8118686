"""Access check and the lists agree with the gateway about who works, and failed requests stay with their tenant."""

from __future__ import annotations

import re
from datetime import UTC, datetime

import pytest
from django.test import Client
from django.utils.html import strip_tags

from control.directory.identities import load_credentials
from control.models import AdminUser, App, Credential, IamRole, Role, Tenant
from control.services.accounts import admin_users, apps, credentials, grants, tenants
from dataplane.contracts.log_lines import FailureKind
from dataplane.metadata.models.trace import LogLineRow
from tests.support.console import KEY_RING, ORIGIN, tenant_admin

pytestmark = pytest.mark.django_db(databases=["default", "regional"])

URL = "/admin/control/app/access-check/"


@pytest.fixture
def key() -> Credential:
    """The access key of the member dora of acme, who may do everything."""
    tenant = tenants.create("acme", origin=ORIGIN)
    member = admin_users.insert(AdminUser(username="dora", role=Role.MEMBER, tenant=tenant), origin=ORIGIN)
    assert member.app is not None
    grants.grant(member.app, action="*", resource="*", origin=ORIGIN)
    return credentials.issue(member.app, key_ring=KEY_RING, origin=ORIGIN).credential


def answer(client: Client, who: str) -> str:
    page = client.get(URL, {"who": who, "action": "s3:CreateBucket", "resource": "photos"}).content.decode()
    return strip_tags(re.findall(r'<p role="(?:status|alert)".*?</p>', page)[-1])


def row_of(client: Client, model: str, name: str) -> str:
    page = client.get(f"/admin/control/{model}/", {"q": name}).content.decode()
    return strip_tags(page.partition("<tbody")[2].partition("</table>")[0])


@pytest.mark.parametrize("cause", ["", "app disabled", "tenant disabled"])
def test_a_caller_is_refused_if_the_gateway_would_refuse_it(client: Client, key: Credential, cause: str) -> None:
    apps.set_enabled(key.app, enabled=cause != "app disabled", origin=ORIGIN)
    tenants.update(key.app.tenant, enabled=cause != "tenant disabled", origin=ORIGIN)
    assert bool(load_credentials([key.access_key], KEY_RING, "")) == (not cause)
    for who in ("dora", "acme/dora", "app acme/dora", key.access_key):
        expected = f"Refused: the caller cannot authenticate. {cause.capitalize()}." if cause else "Allowed"
        assert answer(client, who).startswith(expected)
    for model, name in (("credential", key.access_key), ("app", "dora"), ("adminuser", "dora")):
        assert (cause or "active") in row_of(client, model, name)


def test_a_disabled_key_is_refused_although_its_app_works(client: Client, key: Credential) -> None:
    credentials.set_enabled(key, enabled=False, origin=ORIGIN)
    assert "Key disabled." in answer(client, key.access_key)
    assert answer(client, "acme/dora").startswith("Allowed")


def test_a_name_is_never_guessed_and_never_reveals_another_tenant(client: Client, key: Credential) -> None:
    other = tenants.create("other", origin=ORIGIN)
    App.objects.create(tenant=key.app.tenant, name="web")
    IamRole.objects.create(tenant=other, name="web", trust_policy="{}")
    assert "enter one of app acme/web, role other/web" in answer(client, "web")
    client.force_login(tenant_admin(other))
    assert answer(client, "web").startswith("Refused")
    for who in ("dora", "acme/dora", key.access_key):
        assert answer(client, who).startswith("There is no")


def test_only_super_admins_see_the_internal_cause_of_a_failure(client: Client, key: Credential) -> None:
    fields = dict.fromkeys(("client", "operation", "resource"), "") | {"request_id": "ABC", "status": "503"}
    fields |= {"logger": "anvil.failures", "error": "ServiceUnavailable", "cause": "/mnt/d3 hangs"}
    stored = {**fields, "tenant_id": key.app.tenant_id}
    LogLineRow.objects.create(at=datetime.now(UTC), node=FailureKind.SERVER, level=20, fields=stored)
    assert b"/mnt/d3 hangs" in client.get("/admin/control/node/logs/", {"text": "ABC"}).content
    client.force_login(tenant_admin(Tenant.objects.get(name="acme")))
    page = client.get(URL, {"request_id": "ABC"}).content
    assert (b"ServiceUnavailable" in page, b"/mnt/d3" in page) == (True, False)
