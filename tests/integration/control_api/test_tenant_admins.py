"""What a tenant admin can do through REST, and the tokens of that role."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from rest_framework.authtoken.models import Token as PlainToken
from rest_framework.test import APIClient

from control.models import AdminUser, App, Bucket, BucketAccess, Credential, Grant, Node, Region, Role, Tenant
from control.services.accounts import admin_users, tenants
from dataplane.metadata.models import StatisticsRow
from tests.integration.control_api.test_tokens import PAGE, browser_of, holder, sign_in
from tests.support import console
from tests.support.console import ORIGIN

pytestmark = pytest.mark.django_db(databases=["default", "regional"])

V1 = "/api/v1/"
LISTS = ("apps", "credentials", "grants", "access", "buckets")


def fill(client: APIClient, name: str) -> dict[str, str]:
    """Create one of everything for a tenant, and return the path of each."""

    def create(resource: str, /, **fields: Any) -> Any:
        response = client.post(f"{V1}{resource}/", fields)
        assert response.status_code == 201, response.json()
        return response.json()

    bucket, app = f"{name}-bucket", f"{name}/{name}-app"
    create("buckets", name=bucket, tenant=name, region="us-east-1")
    create("apps", tenant=name, name=f"{name}-app")
    key = create("credentials", app=app)["client_id"]
    grant = create("grants", app=app, action="*", resource=bucket)["id"]
    entry = create("access", bucket=bucket, recipient_type="app", recipient=f"{name}-app", access="read")["id"]
    ids = {"access": entry, "grants": grant, "credentials": key, "apps": app, "buckets": bucket}
    return {resource: f"{V1}{resource}/{each}/" for resource, each in ids.items()}


@pytest.fixture
def theirs(client: APIClient) -> dict[str, str]:
    tenants.create("globex", origin=ORIGIN)
    return fill(client, "globex")


@pytest.fixture
def tom(theirs: dict[str, str]) -> AdminUser:
    return console.tenant_admin(tenants.create("acme", origin=ORIGIN))


@pytest.fixture
def program(tom: AdminUser) -> APIClient:
    return holder(sign_in(tom))


def test_a_tenant_admin_creates_lists_changes_and_deletes_the_tenants_own(program: APIClient) -> None:
    ours = fill(program, "acme")
    for resource in LISTS:
        listed = program.get(f"{V1}{resource}/")
        assert listed.json()["results"]
        assert b"globex" not in listed.content
        assert program.get(f"{V1}{resource}/?tenant=globex").json()["results"] == []
    changed = program.patch(ours["buckets"], {"quota_objects": 7, "public_read": True}).json()
    assert (changed["quota_objects"], changed["public_read"]) == (7, True)
    assert program.post(f"{ours['credentials']}reset-secret/").json()["client_secret"]
    assert program.patch(ours["apps"], {"enabled": False}).json()["enabled"] is False
    assert [program.delete(path).status_code for path in ours.values()] == [204] * 5
    assert all(program.get(f"{V1}{resource}/").json()["results"] == [] for resource in LISTS)


def test_another_tenants_rows_are_answered_as_if_they_did_not_exist(
    program: APIClient, client: APIClient, theirs: dict[str, str]
) -> None:
    app_id, new_user = App.objects.get().pk, {"recipient_type": "new-user", "recipient": "eve"}
    requests: list[tuple[str, str, dict[str, Any]]] = [
        *((method, path, {}) for path in theirs.values() for method in ("get", "patch", "delete")),
        *(("post", f"{theirs[each]}reset-secret/", {}) for each in ("apps", "credentials")),
        *(("get", f"{V1}{each}/?app={app_id}", {}) for each in ("credentials", "grants")),
        *(("post", f"{V1}credentials/", {"app": app}) for app in (app_id, "globex/globex-app")),
        ("get", f"{V1}apps/{app_id}/", {}),
        ("get", f"{theirs['buckets']}objects/", {}),
        ("post", f"{theirs['buckets']}presign/", {"key": "a"}),
        ("post", f"{V1}apps/", {"tenant": "globex", "name": "mine"}),
        ("post", f"{V1}buckets/", {"tenant": "globex", "name": "mine", "region": "us-east-1"}),
        ("post", f"{V1}grants/", {"app": app_id, "action": "*", "resource": "*"}),
        ("post", f"{V1}access/", {"bucket": "globex-bucket", "access": "read", **new_user}),
        ("get", f"{V1}statistics/?bucket=globex-bucket", {}),
        ("get", f"{V1}statistics/?tenant=globex", {}),
    ]  # fmt: skip

    def answers() -> list[Any]:
        responses = [getattr(program, method)(path, fields or None) for method, path, fields in requests]
        assert all(400 <= each.status_code < 500 for each in responses)
        return [each.json() | {"request_id": ""} for each in responses]

    def rows() -> list[Any]:
        return [list(model.objects.values()) for model in (App, Bucket, BucketAccess, Credential, Grant)]

    before, while_they_exist = rows(), answers()
    assert rows() == before
    assert [client.delete(path).status_code for path in (*theirs.values(), f"{V1}tenants/globex/")] == [204] * 6
    assert answers() == while_they_exist


def test_statistics_cover_only_the_tenant(program: APIClient, tom: AdminUser) -> None:
    fill(program, "acme")
    starts = datetime.now(UTC).replace(minute=0, second=0, microsecond=0) - timedelta(hours=3)
    counts = {"region": 9, f"tenant/{tom.tenant_id}": 3, f"bucket/{Bucket.objects.get(name='acme-bucket').pk}": 2}
    for subject, requests in counts.items():
        StatisticsRow.objects.create(subject=subject, starts=starts, minutes=10, requests=requests)
    for query, expected in (("", 3), ("tenant=acme", 3), ("bucket=acme-bucket", 2)):
        assert sum(step["requests"] for step in program.get(f"{V1}statistics/?{query}").json()) == expected
    assert program.get(f"{V1}statistics/?node=any").status_code == 403


def test_the_operators_settings_stay(program: APIClient) -> None:
    bucket = fill(program, "acme")["buckets"]
    Bucket.objects.filter(name="acme-bucket").update(profile="4+2")
    for profile in ("", "1+0"):
        refused = program.patch(bucket, {"profile": profile, "public_read": True})
        assert (refused.status_code, "SuperAdmin" in refused.json()["detail"]) == (403, True)
    shown = program.get(bucket).json()
    assert (shown["profile"], shown["public_read"]) == ("4+2", False)
    assert program.patch(bucket, shown).status_code == 200
    Tenant.objects.filter(name="acme").update(bucket_limit=1)
    assert program.patch(f"{V1}tenants/acme/", {"bucket_limit": 9}).status_code == 403
    second = program.post(f"{V1}buckets/", {"name": "second", "tenant": "acme", "region": "us-east-1"})
    assert second.json()["type"] == "urn:anvil:problem:too-many-buckets"


def test_a_read_token_changes_nothing_and_no_token_onboards(program: APIClient, tom: AdminUser) -> None:
    ours, reader = fill(program, "acme"), holder(sign_in(tom, scope="read"))
    assert reader.get(ours["buckets"]).status_code == 200
    assert b"globex" not in reader.get(f"{V1}buckets/").content
    assert {reader.delete(path).status_code for path in ours.values()} == {403}
    assert reader.post(f"{V1}tokens/", {"name": "wider", "scope": "admin"}).status_code == 403
    assert sign_in(tom, scope="onboard").status_code == 403


def test_a_tenant_admin_manages_only_their_own_tokens(program: APIClient, admin: AdminUser, tom: AdminUser) -> None:
    foreign = sign_in(admin, name="operators").json()["id"]
    assert {each["username"] for each in program.get(f"{V1}tokens/").json()["results"]} == {"tom"}
    assert program.delete(f"{V1}tokens/{foreign}/").status_code == 404
    page = browser_of(tom).post(PAGE, {"name": "billing", "scope": "read", "days": "7"})
    assert b"operators" not in page.content
    assert holder(page.context["issued"][0][2]).get(f"{V1}buckets/").status_code == 200


def test_nothing_works_while_the_tenant_is_disabled(program: APIClient, tom: AdminUser) -> None:
    browser = browser_of(tom)
    Tenant.objects.filter(name="acme").update(enabled=False)
    assert program.get(f"{V1}buckets/").status_code == 401
    assert browser.get(f"{V1}buckets/").status_code in (401, 403)
    assert "its tenant is disabled" in sign_in(tom).json()["detail"]
    Tenant.objects.filter(name="acme").update(enabled=True)
    assert program.get(f"{V1}buckets/").status_code == 200


@pytest.mark.parametrize("role", [Role.TENANT_ADMIN, Role.SUPER_ADMIN, Role.READ_ONLY_VIEWER])
def test_a_token_does_not_follow_its_user_out_of_the_tenant(role: Role, program: APIClient, tom: AdminUser) -> None:
    tenant = Tenant.objects.get(name="globex") if role is Role.TENANT_ADMIN else None
    admin_users.update(tom, role=role, tenant=tenant, origin=ORIGIN)
    refused = program.get(f"{V1}buckets/")
    assert (refused.status_code, "Create a new one" in refused.json()["detail"]) == (403, True)
    assert program.post(f"{V1}tokens/", {"name": "heir", "scope": "read"}).status_code == 403
    assert b"globex-bucket" in holder(sign_in(tom)).get(f"{V1}buckets/").content


def test_a_token_does_not_follow_its_user_into_a_tenant(viewer: AdminUser, tom: AdminUser) -> None:
    reader = holder(sign_in(viewer))
    admin_users.update(viewer, role=Role.TENANT_ADMIN, tenant=tom.tenant, origin=ORIGIN)
    assert reader.get(f"{V1}buckets/").status_code == 403


def test_the_token_of_an_earlier_release_gains_no_power(tom: AdminUser) -> None:
    Node.objects.create(node_id="old", region=Region.objects.get(), version="0.4.0")
    refused = holder(PlainToken.objects.create(user=tom).key).get(f"{V1}buckets/")
    assert (refused.status_code, "Create a new one" in refused.json()["detail"]) == (403, True)
    issued = sign_in(tom)
    assert issued.json()["expires_at"]
    assert holder(issued).get(f"{V1}buckets/").status_code == 200
