"""Members' accounts and sessions, the pages that they can reach, and the management of access entries."""

from __future__ import annotations

import json
import re
from dataclasses import replace
from io import StringIO
from typing import Any

import pytest
from django.core.management import CommandError, call_command
from django.test import Client
from django.urls import get_resolver, reverse
from django.utils import timezone
from rest_framework.authtoken.models import Token

from control import deployment
from control.deployment import Deployment, get_deployment
from control.explanations import AccessQuery
from control.models import (
    AccessLevel,
    AdminUser,
    App,
    AuditEntry,
    Bucket,
    BucketAccess,
    Credential,
    Grant,
    Role,
    Tenant,
)
from control.services.accounts import admin_users, apps, bucket_access, credentials, external_users, grants, tenants
from control.services.accounts.app_entries import entries_of
from control.services.accounts.bucket_access import GivenAccess, RecipientKind
from control.services.accounts.credentials import IssuedCredential
from control.services.accounts.external_users import ExternalPerson
from control.sign_in_config import LDAP_ISSUER
from control.store_access import StoreAccess
from dataplane.errors import AccessDenied, InvalidArgument
from tests.integration.control_admin.test_tenant_admins import APP_PAGES, PARAMETER, fill, routes, silent
from tests.support import console
from tests.support.console import KEY_RING, ORIGIN, PASSWORD

pytestmark = pytest.mark.django_db(databases=["default", "regional"])

ANN = ExternalPerson("https://id.example", "1", "ann", "ann@example.com", ("staff",))
OBJECTS = "/admin/control/bucket/objects/"
ACCESS = f"{OBJECTS}ours-bucket/access/"
CREDENTIALS = "/admin/control/bucket/temporary-credentials/"
BROWSER_PAGES = (
    "",
    "object/",
    "search/",
    "download/",
    "upload/",
    "move/",
    "undo/",
    "unfinished/",
    "usage/",
    "delete/",
    "delete/count/",
    "zip/",
    "zip/check/",
)
REACHABLE = {
    *("/", "/admin/", "/admin/password_change/", "/admin/password_change/done/", "/admin/second-factor/"),
    *(OBJECTS, f"{OBJECTS}_mine/", CREDENTIALS, "/admin/control/bucket/tables/ours-bucket/"),
    *(f"{OBJECTS}ours-bucket/{page}" for page in BROWSER_PAGES),
}


@pytest.fixture(autouse=True)
def key(installed: Deployment) -> IssuedCredential:
    """Create the tenants `ours` and `theirs`, and return a key with all S3 permissions in the first."""
    deployment.install(replace(installed, store=StoreAccess("us-east-1", "", 9000, silent)))
    fill("theirs", installed)
    return fill("ours", installed)


def member(person: ExternalPerson = ANN, tenant: str = "ours") -> AdminUser:
    return external_users.sync_account(person, role=Role.MEMBER, tenant=Tenant.objects.get(name=tenant), origin=ORIGIN)


def session(user: AdminUser) -> Client:
    client = Client()
    client.force_login(user)
    return client


def key_session(key: IssuedCredential) -> Client:
    client = Client()
    assert client.post("/admin/login/", {"username": key.access_key, "password": key.secret_key}).status_code == 302
    assert client.get(CREDENTIALS).status_code == 200
    return client


def give(kind: str, name: str, level: AccessLevel = AccessLevel.READ) -> GivenAccess:
    bucket = Bucket.objects.get(name="ours-bucket")
    return bucket_access.give(bucket, RecipientKind(kind), name, folder="team", level=level, origin=ORIGIN)


def may(user: AdminUser, action: str = "s3:GetObject", path: str = "team/a") -> bool:
    explain = get_deployment().explain
    assert explain is not None
    assert user.app is not None
    return explain(AccessQuery(user.app, action, f"ours-bucket/{path}")).decision.allowed


def command(*arguments: str) -> Any:
    output = StringIO()
    call_command(*arguments, "--format", "json", stdout=output)
    return json.loads(output.getvalue())


def test_a_member_with_every_permission_reaches_only_the_listed_urls(key: IssuedCredential) -> None:
    grants.grant(key.credential.app, action="*", resource="*", origin=ORIGIN)
    client, reached, requests = key_session(key), set(), 0
    token = {"Authorization": f"Token {Token.objects.create(user=AdminUser.objects.get()).key}"}
    public = {f"/api/v1/{name}/" for name in ("docs", "schema", "token", "personaldb/keys")}
    for route in (*APP_PAGES, *routes(get_resolver())):
        path = PARAMETER.sub("1", re.sub("<str:(bucket|name)>", "ours-bucket", route))
        if path.startswith("/admin/login/"):
            continue
        if "(" in path:  # These routes catch unknown paths.
            path = path.partition("(")[0] + "unknown/"
        elif path.startswith("/api/") and path not in public:
            assert Client().get(path, headers=token).status_code == 403, path
        for method in ("GET", "POST"):
            response, requests = client.generic(method, path), requests + 1
            assert "theirs" not in response.content.decode(), path
            if response.status_code != 403:
                reached.add(path)
    assert reached == REACHABLE
    assert requests > 400
    assert client.get(f"{OBJECTS}theirs-bucket/").status_code == 404
    assert client.get(f"{OBJECTS}_mine/").status_code == 503, "an outage must not look like missing access"


def test_changing_the_password_does_not_make_a_member_staff() -> None:
    old = give("new-user", "bea").password
    fields = {"old_password": old, "new_password1": PASSWORD, "new_password2": PASSWORD}
    assert session(AdminUser.objects.get()).post("/admin/password_change/", fields).status_code == 302
    user = AdminUser.objects.get()
    assert (user.check_password(PASSWORD), user.is_staff) == (True, False)


@pytest.mark.parametrize("change", ["disable and enable", "reset", "delete", "disable app", "delete app", "tenant"])
def test_the_session_of_an_access_key_ends_with_the_key(key: IssuedCredential, change: str) -> None:
    client, row = key_session(key), key.credential
    match change:
        case "disable and enable":
            credentials.set_enabled(row, enabled=False, origin=ORIGIN)
            credentials.set_enabled(row, enabled=True, origin=ORIGIN)
        case "reset":
            key_session(credentials.reset_secret(row, key_ring=KEY_RING, origin=ORIGIN))
        case "delete":
            page = reverse("admin:control_credential_delete", args=[row.pk])
            session(console.tenant_admin(row.app.tenant)).post(page, {"post": "yes"})
        case "disable app":
            apps.set_enabled(row.app, enabled=False, origin=ORIGIN)
        case "delete app":
            apps.delete(row.app, origin=ORIGIN)
        case _:
            tenants.update(row.app.tenant, enabled=False, origin=ORIGIN)
    assert client.get(CREDENTIALS)["Location"].startswith("/admin/login/")


def test_the_account_of_a_key_cannot_be_promoted_and_does_not_own_the_app(key: IssuedCredential) -> None:
    assert external_users.member_for_access_key(key.access_key, "wröng", key_ring=KEY_RING, origin=ORIGIN) is None
    key_session(key)
    user = AdminUser.objects.get()
    with pytest.raises(InvalidArgument, match="always a Member"):
        admin_users.update(user, role=Role.SUPER_ADMIN, origin=ORIGIN)
    admin_users.update(user, is_active=False, origin=ORIGIN)
    admin_users.delete(user, origin=ORIGIN)
    assert Credential.objects.filter(pk=key.credential.pk, app__enabled=True).exists()


def test_accounts_are_not_linked_by_username_or_email() -> None:
    ann = member()
    give("user", "ann")
    assert member(replace(ANN, username="renamed")) == ann
    assert may(ann)
    assert not may(member(replace(ANN, subject="2")))
    assert not may(member(replace(ANN, issuer="ldap")))
    assert not may(member(replace(ANN, subject="3", username="ours-app")))
    admin_users.delete(ann, origin=ORIGIN)
    assert not App.objects.filter(pk=ann.app_id or 0).exists()
    assert not may(member())


def test_group_access_follows_the_last_sign_in() -> None:
    assert not may(member())
    give("group", "staff")
    assert may(member())
    assert not may(member(replace(ANN, groups=("other",))))
    ann = member()
    client = session(ann)
    external_users.end_access(ANN, origin=ORIGIN)
    assert not may(ann)
    assert client.get(CREDENTIALS).status_code == 302
    moved = member(tenant="theirs")
    assert moved.app is not None
    assert entries_of(moved.app) == []
    assert not App.objects.get(pk=ann.app_id or 0).enabled
    admin_users.update(ann, is_active=False, origin=ORIGIN)
    with pytest.raises(AccessDenied, match="disabled"):
        member()


def test_an_invitation_works_once_for_a_person_of_the_tenant(key: IssuedCredential, client: Client) -> None:
    replaced, link = give("invitation", "ann").invitation_path, give("invitation", "ann").invitation_path
    ann, other = member(), member(replace(ANN, subject="2"))
    assert "Accept invitation" in session(ann).get(link).content.decode()
    assert not may(ann)
    for stranger in (client, key_session(key), session(member(replace(ANN, subject="3"), "theirs"))):
        assert stranger.post(link).status_code == 403
    assert session(ann).post(replaced).status_code == 403
    assert session(ann).post(link).status_code == 200
    assert "Open your files" in session(ann).get(link).text
    assert session(other).post(link).status_code == 403
    expired = give("invitation", "late")
    BucketAccess.objects.filter(pk=expired.entry.pk).update(invitation_expires_at=timezone.now())
    assert session(other).post(expired.invitation_path).status_code == 403
    assert (may(ann), may(other)) == (True, False)
    assert link.partition("=")[2] not in str([*AuditEntry.objects.values(), *BucketAccess.objects.values()])


def test_only_ldap_groups_ignore_case() -> None:
    give("group", "ärzte")
    lena = ExternalPerson(LDAP_ISSUER, "2", "lena", "", ("Ärzte",))
    assert may(member(lena))
    assert not may(member(replace(lena, groups=("Arzte",))))
    assert not may(member(replace(lena, subject="3", username="otto"), "theirs"))
    assert not may(member(replace(ANN, groups=("Ärzte",))))


def test_commands_grant_change_list_and_remove_access() -> None:
    folder = ("--bucket", "s3://ours-bucket/team")
    assert command("access_give", *folder, "--new-user", "bea", "--access", "read-write")["password"]
    bea = AdminUser.objects.get()
    assert may(bea, "s3:PutObject")
    assert not may(bea, path="team-secrets/a")
    for _ in range(2):
        command("access_give", *folder, "--user", "bea")
    assert (may(bea), may(bea, "s3:PutObject"), may(bea, "s3:DeleteObject")) == (True, False, False)
    assert [(row["recipient"], row["folder"]) for row in command("access_list")] == [("bea", "team/")]
    assert AuditEntry.objects.filter(action="access.give").count() == 2
    with pytest.raises(CommandError, match="There is no access entry"):
        command("access_remove", "--bucket", "ours-bucket", "--user", "bea")
    command("access_remove", *folder, "--user", "bea")
    assert not may(bea)


def test_the_rest_api_grants_lists_and_removes_access(client: Client) -> None:
    body = {"bucket": "ours-bucket", "recipient_type": "invitation", "recipient": "Ann", "access": "read"}
    given, ann = client.post("/api/v1/access/", body, "application/json").json(), member()
    session(ann).post(given["invitation_url"])
    [entry] = client.get("/api/v1/access/?bucket=ours-bucket").json()["results"]
    assert (entry["recipient_type"], entry["recipient"], may(ann, path="any")) == ("user", "ann", True)
    assert client.delete(f"/api/v1/access/{entry['id']}/").status_code == 204
    assert not may(ann)


def test_the_form_refuses_bad_input_and_other_tenants(key: IssuedCredential, viewer_client: Client) -> None:
    admin = session(console.tenant_admin(key.credential.app.tenant))
    member(tenant="theirs")
    fields = {"recipient_type": "group", "recipient": "<b>staff", "access": "read"}
    for change, message in (
        ({"folder": "team/*"}, "wildcards"),
        ({"folder": "/team"}, "within the bucket"),
        ({"recipient": " "}, "required"),
        ({"recipient_type": "user", "recipient": "ann"}, "no such member"),
        ({"recipient_type": "app", "recipient": "theirs-app"}, "There is no app"),
        ({"recipient_type": "new-user", "recipient": "tom"}, "exists already"),
        ({"remove": "x"}, "no access entry"),
    ):
        response = admin.post(ACCESS, fields | change)
        assert (response.status_code, message in response.content.decode()) == (400, True), change
    assert admin.post(ACCESS.replace("ours", "theirs"), fields).status_code == 404
    assert viewer_client.post(ACCESS, fields).status_code == 403
    assert not BucketAccess.objects.exists()
    page = admin.post(ACCESS, fields, follow=True).content.decode()
    assert ("&lt;b&gt;staff" in page, "<b>staff" in page) == (True, False)
    foreign = command("access_give", "--bucket", "theirs-bucket", "--user", "ann")
    assert admin.post(ACCESS, {"remove": foreign["id"]}).status_code == 400


def test_a_stored_grant_that_cannot_match_can_be_repeated_and_revoked(key: IssuedCredential) -> None:
    grant = ("--app-name", "ours-app", "--action", "object:*", "--resource", "photos")
    Grant.objects.create(app=key.credential.app, action="object:*", resource="photos")
    command("policies_grant", *grant)
    command("policies_revoke", *grant)
    with pytest.raises(CommandError, match=r"Did you mean 'photos/\*'"):
        command("policies_grant", *grant)


def test_a_likely_mistake_in_the_folder_gets_a_warning(client: Client) -> None:
    for folder, is_warned in (("ours-bucket/team", True), ("team ", True), ("our team/ours-bucket", False)):
        fields = {"recipient_type": "invitation", "recipient": "Ann", "folder": folder, "access": "read"}
        assert ("If that is a mistake" in client.post(ACCESS, fields).text) == is_warned


def test_deleting_the_app_does_not_undo_a_deactivation() -> None:
    ann = admin_users.update(member(), is_active=False, origin=ORIGIN)
    apps.delete(ann.app, origin=ORIGIN)
    with pytest.raises(AccessDenied, match="disabled"):
        member()
    admin_users.update(ann, is_active=True, origin=ORIGIN)
    assert member().pk == ann.pk
