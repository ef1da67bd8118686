"""REST tokens: their scopes and lifetimes, onboarding, what the database holds, and nodes of earlier releases."""

from __future__ import annotations

import io
import json
import re
from dataclasses import replace
from datetime import timedelta
from typing import Any

import pytest
from django.contrib.auth.hashers import PBKDF2PasswordHasher, make_password
from django.contrib.sessions.backends.db import SessionStore as PlainSessionStore
from django.contrib.sessions.models import Session
from django.core.management import CommandError, call_command
from django.db import connection
from django.db.models import F
from django.test import Client
from django.utils import timezone
from rest_framework.authtoken.models import Token as PlainToken
from rest_framework.test import APIClient

from anvil_site.node.features.access.rest_tokens import clean_up
from control import deployment
from control.api.urls import router
from control.menu import ADMIN_MENU
from control.models import AdminUser, AuditEntry, Grant, IamRole, Node, Region, RestToken, Role, Tenant
from control.services import user_access
from control.services.accounts import admin_users, rest_tokens, tenants, webhooks
from tests.support.console import KEY_RING, ORIGIN, PASSWORD

pytestmark = pytest.mark.django_db(databases=["default", "regional"])

PAGE = "/admin/tokens/"


def sign_in(user: AdminUser, **fields: Any) -> Any:
    return APIClient().post("/api/v1/token/", {"username": user.username, "password": PASSWORD, **fields})


def holder(response: Any) -> APIClient:
    secret = response if isinstance(response, str) else response.json()["token"]
    return APIClient(headers={"Authorization": f"Token {secret}"})


def works(client: APIClient) -> bool:
    return client.get("/api/v1/tokens/").status_code == 200


def browser_of(user: AdminUser) -> Client:
    browser = Client()
    assert browser.post("/admin/login/", {"username": user.username, "password": PASSWORD}).status_code == 302
    return browser


def command(*arguments: str) -> str:
    call_command(*arguments, stdout=(output := io.StringIO()))
    return output.getvalue()


def database_text() -> str:
    rows = []
    with connection.cursor() as cursor:
        for table in connection.introspection.table_names():
            cursor.execute(f"SELECT row::text FROM {table} row")
            rows += cursor.fetchall()
    return str(rows)


def run_job() -> None:
    connection.check_constraints()  # TRUNCATE needs this in a test's transaction.
    clean_up(is_embedded=False)


@pytest.fixture
def onboarder() -> AdminUser:
    return admin_users.create("portal", password=PASSWORD, role=Role.ONBOARDER, origin=ORIGIN)


def test_a_user_has_several_tokens_and_revokes_one(admin: AdminUser) -> None:
    unnamed, named = sign_in(admin), sign_in(admin, name="ci", scope="read", expires_seconds=60)
    assert unnamed.text.split('"')[3] == unnamed.json()["token"]  # as the manual's script reads it
    listed = holder(unnamed).get("/api/v1/tokens/")
    assert [(each["scope"], bool(each["expires_at"])) for each in listed.json()["results"]] == [
        ("admin", True),
        ("read", True),
    ]
    assert sign_in(admin, name="ci").status_code == 409
    for response in (unnamed, named):
        assert response.json()["token"] not in listed.text + database_text()
    assert not works(holder(RestToken.objects.get(name="ci").digest))
    assert holder(unnamed).delete(f"/api/v1/tokens/{named.json()['id']}/").status_code == 204
    assert (works(holder(unnamed)), works(holder(named))) == (True, False)
    actions = AuditEntry.objects.filter(target=f"{admin.username}/ci").values_list("action", flat=True)
    assert set(actions) == {"token.create", "token.revoke"}


@pytest.mark.parametrize(
    "fields", [{"expires_seconds": 0}, {"expires_seconds": 10**30}, {"name": "a/b"}, {"scope": "all"}, {"scop": "read"}]
)
def test_an_invalid_request_creates_no_token(admin: AdminUser, fields: dict[str, Any]) -> None:
    assert sign_in(admin, **fields).status_code == 400
    assert not RestToken.objects.exists()


def test_an_expired_token_says_so_and_frees_its_name(admin: AdminUser, monkeypatch: pytest.MonkeyPatch) -> None:
    client, later = holder(sign_in(admin, name="ci", expires_seconds=60)), timezone.now() + timedelta(seconds=61)
    monkeypatch.setattr(timezone, "now", lambda: later)
    response = client.get("/api/v1/tenants/")
    assert response.status_code == 401 and "expired at" in response.json()["detail"]
    assert sign_in(admin, name="ci").status_code == 200


def test_a_read_token_of_a_super_admin_is_a_viewer(admin: AdminUser) -> None:
    tenant, reader = tenants.create("acme", origin=ORIGIN), holder(sign_in(admin, scope="read"))
    webhooks.create(tenant, "hook", url="https://example.com/hidden", key_ring=KEY_RING, origin=ORIGIN)
    listed = reader.get("/api/v1/webhooks/").text
    assert "example.com" in listed and "hidden" not in listed
    for response in (reader.post("/api/v1/tenants/", {"name": "new"}), reader.get("/api/v1/logs/")):
        assert response.status_code == 403 and "scope read" in response.json()["detail"]
    assert reader.post("/api/v1/onboarding/", {"tenant": "new"}).status_code == 403


def test_a_token_follows_a_demotion_but_not_a_promotion(admin: AdminUser, viewer: AdminUser) -> None:
    assert sign_in(viewer, scope="admin").status_code == 403
    of_viewer, of_admin, onboards = (
        holder(each) for each in (sign_in(viewer), sign_in(admin), sign_in(admin, scope="onboard"))
    )
    admin_users.update(viewer, role=Role.SUPER_ADMIN, origin=ORIGIN)
    admin_users.update(admin, role=Role.READ_ONLY_VIEWER, origin=ORIGIN)
    for client, status in ((of_viewer, 200), (of_admin, 200), (onboards, 403)):
        assert client.get("/api/v1/tenants/").status_code == status
        assert client.post("/api/v1/onboarding/", {"tenant": "new"}).status_code == 403


def test_a_token_creates_only_lesser_ones_which_end_with_it(admin: AdminUser) -> None:
    other, given = sign_in(admin), sign_in(admin, scope="read", expires_seconds=600)
    parent = holder(given)
    for fields in ({"scope": "admin"}, {"scope": "onboard"}, {"scope": "read", "expires_seconds": 601}):
        assert parent.post("/api/v1/tokens/", {"name": "child", **fields}).status_code == 403
    child = parent.post("/api/v1/tokens/", {"name": "child", "scope": "read"})
    assert child.json()["expires_at"] == given.json()["expires_at"] and works(holder(child))
    assert parent.delete(f"/api/v1/tokens/{other.json()['id']}/").status_code == 404
    assert parent.delete(f"/api/v1/tokens/{given.json()['id']}/").status_code == 204
    assert (works(holder(child)), works(holder(other))) == (False, True)


def test_only_a_super_admin_manages_the_tokens_of_others(admin: AdminUser, viewer: AdminUser) -> None:
    of_admin, of_viewer = sign_in(admin, name="of-admin"), sign_in(viewer)
    assert holder(of_viewer).delete(f"/api/v1/tokens/{of_admin.json()['id']}/").status_code == 404
    page = browser_of(viewer).post(PAGE, {"revoke": of_admin.json()["id"], "sure": "yes"}, follow=True)
    assert "no such token" in page.text and "of-admin" not in page.text
    assert holder(of_admin).delete(f"/api/v1/tokens/{of_viewer.json()['id']}/").status_code == 204


def test_frequent_sign_ins_displace_only_unused_unnamed_tokens(
    admin: AdminUser, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(rest_tokens, "MAX_UNNAMED", 2)
    named, busy, idle = (holder(each) for each in (sign_in(admin, name="ci"), sign_in(admin), sign_in(admin)))
    assert works(busy) and works(holder(sign_in(admin)))
    assert [works(each) for each in (named, busy, idle)] == [True, True, False]


def test_a_stronger_hash_of_the_same_password_keeps_tokens(admin: AdminUser, settings: Any) -> None:
    settings.PASSWORD_HASHERS = [*settings.PASSWORD_HASHERS, "django.contrib.auth.hashers.PBKDF2PasswordHasher"]
    AdminUser.objects.update(password=(weak := PBKDF2PasswordHasher().encode(PASSWORD, "salt", 1)))
    client = holder(rest_tokens.create(AdminUser.objects.get(), origin=ORIGIN).secret)
    assert sign_in(admin).status_code == 200 and AdminUser.objects.get().password != weak
    assert works(client)


def test_an_onboarder_creates_a_working_tenant(onboarder: AdminUser) -> None:
    client = holder(sign_in(onboarder))
    response = client.post("/api/v1/onboarding/", {"tenant": "acme", "admin_username": "ann", "quota_bytes": 1000})
    assert response.status_code == 201
    created = response.json()
    assert Tenant.objects.get().quota_bytes == 1000
    assert Grant.objects.get(app__credentials__access_key=created["client_id"], app__tenant__name="acme").action == "*"
    assert Client().login(username="ann", password=created["admin_password"])
    for fields in ({"tenant": "acme"}, {"tenant": "other", "admin_username": "ann"}):
        assert client.post("/api/v1/onboarding/", fields).status_code == 409
    assert Tenant.objects.count() == 1


def test_onboarding_cannot_take_a_name_with_special_rights(onboarder: AdminUser, installed: Any) -> None:
    deployment.install(replace(installed, operator_tenant="ops"))
    for name in ("ops", "default"):
        assert holder(sign_in(onboarder)).post("/api/v1/onboarding/", {"tenant": name}).status_code == 403


@pytest.mark.parametrize("principal", ["partner", "arn:aws:iam::partner:root", "arn:aws:iam::partner:user/web"])
def test_onboarding_cannot_take_a_name_that_a_policy_trusts(onboarder: AdminUser, principal: str) -> None:
    trust = json.dumps({"Statement": {"Effect": "Allow", "Principal": {"AWS": principal}, "Action": "sts:AssumeRole"}})
    IamRole.objects.create(tenant=tenants.create("acme", origin=ORIGIN), name="reader", trust_policy=trust)
    client = holder(sign_in(onboarder))
    statuses = [client.post("/api/v1/onboarding/", {"tenant": name}).status_code for name in ("partner", "part", "aws")]
    assert statuses == [403, 201, 201]
    assert not Tenant.objects.filter(name="partner").exists()


def test_onboarding_rights_reach_nothing_else(admin: AdminUser, onboarder: AdminUser) -> None:
    tenants.create("customer-one", origin=ORIGIN)
    browser = browser_of(onboarder)
    paths = [prefix for prefix, _, _ in router.registry if prefix != "tokens"]
    paths += ["iam/users", "cluster", "metrics", "statistics", "search", "repair/run", "users/portal/set-password"]
    for client in (holder(sign_in(admin, scope="onboard")), holder(sign_in(onboarder)), browser):
        for path in paths:
            assert {each(f"/api/v1/{path}/").status_code for each in (client.get, client.post)} == {403}, path
        wider = {"name": "wider", "scope": "read"}
        assert client.post("/api/v1/tokens/", json.dumps(wider), content_type="application/json").status_code == 403
    for url in {page.url for entry in ADMIN_MENU for page in entry.pages} - {"/admin/"}:
        assert browser.get(url).status_code == 403, url
    start = browser.get("/admin/", follow=True)
    assert start.redirect_chain == [(PAGE, 302)] and "customer-one" not in start.text
    assert browser.post(PAGE, {"name": "wider", "scope": "admin", "days": "1"}).status_code == 400
    assert not AdminUser.objects.get(pk=onboarder.pk).is_staff  # Older nodes show their overview to all staff.


def test_the_console_shows_a_token_once_and_revokes_it(viewer: AdminUser) -> None:
    browser = browser_of(viewer)
    [secret] = re.findall(r">([0-9a-f]{40})<", browser.post(PAGE, {"name": "ci", "scope": "read", "days": "7"}).text)
    assert secret not in browser.get(PAGE).text
    fields = {"revoke": RestToken.objects.get().pk}
    assert "Revoke the token vic/ci?" in browser.post(PAGE, fields).text and works(holder(secret))
    browser.post(PAGE, fields | {"sure": "yes"})
    assert not works(holder(secret))


@pytest.mark.parametrize("ttl", ["30d", "2592000"])
def test_the_command_takes_seconds_or_a_duration(viewer: AdminUser, ttl: str) -> None:
    command("tokens_create", "--username", "vic", "--name", "ci", "--scope", "read", "--ttl", ttl)
    assert timedelta(days=29) < RestToken.objects.get().expires_at - timezone.now() <= timedelta(days=30)


def test_a_bearer_token_is_refused_with_the_right_scheme(admin: AdminUser) -> None:
    response = APIClient(headers={"Authorization": f"Bearer {sign_in(admin).json()['token']}"}).get("/api/v1/tokens/")
    assert response.status_code == 401 and "`Authorization: Token ...`" in response.json()["detail"]


def test_the_commands(viewer: AdminUser) -> None:
    which = ("--username", "vic", "--name", "ci")
    with pytest.raises(CommandError, match="would exceed the role ReadOnlyViewer"):
        command("tokens_create", *which, "--scope", "admin")
    named = holder(json.loads(command("tokens_create", *which, "--scope", "read", "--format", "json"))["token"])
    first = command("drf_create_token", "vic").split()[2]
    assert works(named) and re.search(r"vic +ci +read", command("tokens_list"))
    command("tokens_revoke", *which)
    assert (works(named), works(holder(first))) == (False, True)
    second = command("drf_create_token", "--reset", "vic").split()[2]
    assert (works(holder(first)), works(holder(second))) == (False, True)
    assert second not in database_text()


def test_the_database_holds_no_usable_session(admin: AdminUser) -> None:
    browser, thief = browser_of(admin), Client()
    session = browser.session
    session["next"] = "an invitation link"
    session.save()
    row = Session.objects.get()
    assert str(session.session_key) not in database_text() and PlainSessionStore().decode(row.session_data) == {}
    thief.cookies["anvil_session"] = row.session_key
    assert (browser.get(PAGE).status_code, thief.get(PAGE).status_code) == (200, 302)
    assert len(user_access.console_sessions(AdminUser.objects.get())) == 1
    browser.post("/admin/logout/")
    assert not Session.objects.exists()


def test_plain_tokens_and_sessions_are_hashed_when_the_last_old_node_is_upgraded(admin: AdminUser) -> None:
    Node.objects.create(node_id="old", region=Region.objects.create(name="elsewhere"), version="0.4.0")
    browser, secret = browser_of(admin), sign_in(admin).json()["token"]
    cookie, scoped = browser.cookies["anvil_session"].value, sign_in(admin, scope="read").json()["token"]
    run_job()
    assert PlainToken.objects.get().key == secret != scoped
    assert PlainSessionStore(cookie)["_auth_user_id"] == str(admin.pk)
    Node.objects.update(version="0.5.0")
    for _ in range(2):
        run_job()
        assert secret not in database_text() and cookie not in database_text()
        assert holder(secret).post("/api/v1/tenants/", {"name": f"tenant-{_}"}).status_code == 201
        assert browser.get(PAGE).status_code == 200


@pytest.mark.parametrize("is_hashed", [False, True])
def test_a_token_of_an_earlier_release_works_until_it_is_revoked(admin: AdminUser, is_hashed: bool) -> None:
    client = holder(PlainToken.objects.create(user=admin).key)
    if is_hashed:
        run_job()
    [listed] = client.get("/api/v1/tokens/").json()["results"]
    assert listed["expires_at"] is None
    successor = client.post("/api/v1/tokens/", {"name": "ci", "scope": "admin"})
    assert client.delete(f"/api/v1/tokens/{listed['id']}/").status_code == 204
    assert (works(client), works(holder(successor)), PlainToken.objects.exists()) == (False, True, False)


@pytest.mark.parametrize("change", ["password", "end access", "delete"])
def test_a_revocation_on_an_old_node_ends_all_tokens(viewer: AdminUser, change: str) -> None:
    clients = [holder(PlainToken.objects.create(user=viewer).key), holder(sign_in(viewer, name="ci"))]
    assert all(map(works, clients))
    PlainToken.objects.all().delete()
    if change == "delete":
        with connection.cursor() as cursor:
            cursor.execute("DELETE FROM control_adminuser")
    elif change == "password":
        AdminUser.objects.update(password=make_password("another good password"))
    else:
        AdminUser.objects.update(generation=F("generation") + 1)
    assert not any(map(works, clients))
    run_job()
    assert not RestToken.objects.exists()
