"""The page, the command and the REST action that end a person's access, and the sessions that end with it."""

from __future__ import annotations

import re
import time
from datetime import timedelta

import pytest
from django.core.management import CommandError
from django.test import Client
from django.utils import timezone
from rest_framework.authtoken.models import Token

from control.directory.identities import load_external_source, role_principal
from control.iam import sts
from control.iam.call import IamCall, IamConfig
from control.iam.resource_types import IamResourceType
from control.models import AdminUser, AuditEntry, Credential, IamRole, Role
from control.services.accounts import admin_users, apps, credentials, external_identities, tenants
from control.services.origin import AuditOrigin
from control.services.root_user import set_root_user
from dataplane.access.sessions import open_claims, within_session
from dataplane.contracts.identity import Session
from dataplane.errors import AccessDenied
from dataplane.ports import AccountCall
from tests.integration.control_admin.test_members import ANN, command, member, session
from tests.support import console
from tests.support.console import KEY_RING, ORIGIN, PASSWORD
from tests.support.identities import trust

pytestmark = [pytest.mark.django_db(databases=["default", "regional"]), pytest.mark.usefixtures("installed")]


@pytest.mark.parametrize("interface", ["console", "rest", "command"])
def test_created_keys_are_listed_and_disabled_on_request(client: Client, interface: str) -> None:
    tenant, by_tom = tenants.create("ours", origin=ORIGIN), AuditOrigin("user:tom")
    apps.create(tenant, "of-an-earlier-tom", key_ring=KEY_RING, origin=by_tom)
    tom = console.tenant_admin(tenant)
    known, rotated = (apps.create(tenant, name, key_ring=KEY_RING, origin=by_tom) for name in ("known", "rotated"))
    credentials.reset_secret(rotated.credential, key_ring=KEY_RING, origin=ORIGIN)
    admin_users.create("colleague", password=PASSWORD, role=Role.MEMBER, tenant=tenant, origin=by_tom)
    session(tom)
    token, url = Token.objects.create(user=tom), f"/admin/control/adminuser/{tom.pk}/access/"
    page = client.get(url).text
    assert (
        page.count("Console session") == 1 and "REST token" in page and known.access_key in page and "colleague" in page
    )
    assert token.key not in page and rotated.access_key not in page
    assert command("users_end_access", "--username", "tom")["created_keys_still_enabled"] == [known.access_key]
    if interface == "console":
        client.post(url, {"disable_created_keys": "on", "sure": "yes"})
    elif interface == "rest":
        client.post("/api/v1/users/tom/end-access/", {"disable_created_keys": True}, "application/json")
    else:
        command("users_end_access", "--username", "tom", "--disable-created-keys")
    assert Credential.objects.get(enabled=False) == known.credential
    assert "There are none" in client.get(url).text


def test_ending_access_needs_a_super_admin_and_a_confirmation(client: Client, viewer_client: Client) -> None:
    tom = session(console.tenant_admin(tenants.create("ours", origin=ORIGIN)))
    url = f"/admin/control/adminuser/{member().pk}/access/"
    assert "End all access" not in viewer_client.get(url).text
    assert tom.get(url).status_code == 403
    assert [each.post(url, {"sure": "yes"}).status_code for each in (tom, viewer_client)] == [403, 403]
    assert "End all access of ann?" in client.post(url).text
    with pytest.raises(CommandError, match="only active super admin"):
        command("users_end_access", "--username", "ada")
    assert not AdminUser.objects.filter(is_active=False).exists()


@pytest.mark.parametrize(("method", "path"), [("POST", "end-access/"), ("PATCH", ""), ("DELETE", "")])
def test_the_root_users_key_ends_with_the_account_and_stays_disabled(client: Client, method: str, path: str) -> None:
    set_root_user("minioadmin", PASSWORD, key_ring=KEY_RING, origin=ORIGIN)
    body = '{"is_active": false}' if method == "PATCH" else ""
    client.generic(method, f"/api/v1/users/minioadmin/{path}", body, "application/json")
    set_root_user("minioadmin", PASSWORD, key_ring=KEY_RING, origin=ORIGIN)
    assert not Credential.objects.get().enabled


def test_service_accounts_of_the_root_user_are_reported() -> None:
    console.super_admin()
    set_root_user("minioadmin", PASSWORD, key_ring=KEY_RING, origin=ORIGIN)
    app, by_root = Credential.objects.get().app, AuditOrigin("app:default/root")
    key = credentials.issue(app, key_ring=KEY_RING, origin=by_root, service_account={})
    assert command("users_end_access", "--username", "minioadmin")["created_keys_still_enabled"] == [key.access_key]


def test_only_unexpired_sessions_of_the_person_are_listed(client: Client) -> None:
    tenants.create("ours", origin=ORIGIN)
    url = f"/admin/control/adminuser/{member().pk}/access/"
    for name, subject, hours in (("live", ANN.subject, 1), ("expired", ANN.subject, -1), ("foreign", "2", 1)):
        expires = (timezone.now() + timedelta(hours=hours)).isoformat()
        after = {"issuer": ANN.issuer, "subject": subject, "expires_at": expires}
        AuditEntry.objects.create(action="auth.sts", target=f"assumed-role/{name}", after=after)
    assert re.findall(r"assumed-role/(\w+)", client.get(url).text) == ["live"]
    command("users_end_access", "--username", "ann")
    assert "There are none" in client.get(url).text
    assert set(AuditEntry.objects.filter(target="ann").values_list("tenant", flat=True)) == {"ours"}


def test_a_token_from_before_a_suspension_gets_no_new_session() -> None:
    tenants.create("ours", origin=ORIGIN)
    issued_at = int(time.time())
    admin_users.suspend(member(), origin=ORIGIN)
    with pytest.raises(AccessDenied, match="before ann was suspended"):
        external_identities.session_stamp(ANN.issuer, ANN.subject, token_issued_at=issued_at)
    assert external_identities.session_stamp(ANN.issuer, ANN.subject, token_issued_at=int(time.time()) + 1)


def test_commands_explain_a_name_of_the_wrong_kind(capsys: pytest.CaptureFixture[str]) -> None:
    apps.insert(tenants.create("ours", origin=ORIGIN), "carl", origin=ORIGIN)
    with pytest.raises(CommandError, match="anvil admin apps disable carl"):
        command("users_end_access", "--username", "carl")
    assert command("audit_list", "--actor", "carl") == []
    assert "user:carl" in capsys.readouterr().err


def test_the_admin_of_a_disabled_tenant_is_locked_out() -> None:
    tenant, form = tenants.create("ours", origin=ORIGIN), {"username": "tom", "password": PASSWORD}
    tom = session(console.tenant_admin(tenant))
    tenants.update(tenant, enabled=False, origin=ORIGIN)
    assert tom.get("/admin/control/app/add/")["Location"].startswith("/admin/login/")
    assert "tenant is disabled" in tom.post("/admin/login/", form).text
    tenants.update(tenant, enabled=True, origin=ORIGIN)
    assert tom.post("/admin/login/", form).status_code == 302


def test_a_web_identity_ends_with_an_account_that_was_created_later() -> None:
    tenants.create("ours", origin=ORIGIN)
    own, other = (f"0/{external_identities.session_stamp(ANN.issuer, subject)}" for subject in (ANN.subject, "\0"))
    ann = member()
    assert load_external_source(own)
    admin_users.update(ann, is_active=False, origin=ORIGIN)
    with pytest.raises(AccessDenied, match="disabled"):
        external_identities.session_stamp(ANN.issuer, ANN.subject)
    admin_users.delete(ann, origin=ORIGIN)
    assert load_external_source(other) and not load_external_source(own)


def test_role_chaining_cannot_extend_a_session_beyond_twelve_hours() -> None:
    arn, tenant = "arn:aws:iam::ours:role/loop", tenants.create("ours", origin=ORIGIN)
    role = IamRole.objects.create(tenant=tenant, name="loop", trust_policy=trust({"AWS": arn}))
    parameters = {"RoleArn": arn, "RoleSessionName": "again"}
    current, expiries = Session("from-an-earlier-release", 0, 3600), []
    for now in range(3000, 43_200, 3000):
        caller = within_session(role_principal(role, accountless_tenant=""), current)
        request = AccountCall(
            service="sts",
            parameters=parameters,
            principal=caller,
            values=lambda _key: None,
            now_seconds=now,
            request_id="",
        )
        issued = sts.assume_role(IamCall(request, IamResourceType.ROLE, IamConfig(KEY_RING)))
        current = open_claims(KEY_RING, issued["Credentials"]["SessionToken"]).session
        expiries.append(current.expires_epoch_seconds)
    assert expiries[-2:] == [42_600, 43_200]
