"""The administrator of one tenant: everything of that tenant, and no word of another."""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

import pytest
from django.contrib import admin
from django.db.models import Model
from django.test import Client
from django.urls import URLPattern, URLResolver, get_resolver, reverse
from django.utils import timezone

from control import deployment
from control.deployment import Deployment
from control.models import (
    App,
    Bucket,
    Credential,
    EncryptionKey,
    Grant,
    IamGroup,
    IamInlinePolicy,
    IamPolicy,
    IamRole,
    Region,
    Remote,
    Tenant,
    Webhook,
)
from control.services.accounts import apps, encryption_keys, grants, remotes, tenants, webhooks
from control.services.accounts.credentials import IssuedCredential
from control.services.buckets import buckets
from control.services.iam import groups, identity_policies, managed_policies, roles
from control.store_access import StoreAccess, StoreRequest, StoreResponse, StoreTimeout
from dataplane.contracts.log_lines import FailureKind
from dataplane.metadata.models import TierRow
from dataplane.metadata.models.trace import LogLineRow
from tests.support import console
from tests.support.console import KEY_RING, ORIGIN

pytestmark = pytest.mark.django_db(databases=["default", "regional"])

admin.autodiscover()
POLICY = '{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"s3:*","Resource":"*"}]}'
TRUST = '{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"*"},"Action":"sts:AssumeRole"}]}'
LINK = re.compile(r'href="(/[^"#]*)"')
SAID = re.compile(r'role="(?:alert|status)".*')
PARAMETER = re.compile(r"\(\?P<.*?\)(?=/)|<[^>]*>")
CHANGED = (App, Bucket, Credential, EncryptionKey, Grant, IamGroup, IamInlinePolicy, IamPolicy, IamRole)
READ = (Region, Remote, Tenant, Webhook)
OPEN = {
    "/admin/",
    "/admin/control/",
    "/admin/jsi18n/",
    "/admin/password_change/",
    "/admin/password_change/done/",
    "/admin/search/",
    "/admin/second-factor/",
    "/admin/tokens/",
    "/admin/control/app/access-check/",
    "/admin/control/bucket/objects/",
    "/admin/control/iampolicyversion/",
    "/admin/control/node/usage/",
    "/admin/control/openidprovider/",
    "/admin/metadata/",
    "/admin/metadata/tierrow/",
    *(f"/admin/control/{model._meta.model_name}/" for model in (*CHANGED, *READ)),
    *(f"/admin/control/{model._meta.model_name}/add/" for model in CHANGED),
}
"""Pages without a parameter. Whoever adds one here has seen to it that it shows one tenant only."""
FOR_EVERYBODY = {"/api/v1/docs/", "/api/v1/personaldb/keys/", "/api/v1/schema/", "/api/v1/token/"}
OPEN_IN_REST = {
    *(
        f"{name}/{row}"
        for name in ("access", "apps", "buckets", "credentials", "grants", "tokens")
        for row in ("", "1/")
    ),
    "apps/1/reset-secret/",
    "buckets/1/objects/",
    "buckets/1/presign/",
    "credentials/1/reset-secret/",
    "statistics/",
    "usage/",
}
APP_PAGES = ("/admin/control/", "/admin/metadata/")
"""Of a route with a choice in it."""


def fill(name: str, installed: Deployment) -> IssuedCredential:
    """A tenant that has one of everything, each with the name in its own."""
    tenant = tenants.create(name, origin=ORIGIN)
    issued = apps.create(tenant, f"{name}-app", key_ring=KEY_RING, origin=ORIGIN)
    app, side = issued.credential.app, installed.regional
    buckets.create(
        f"{name}-bucket", tenant_id=tenant.pk, region=side.region, object_lock=False, origin=ORIGIN, regional=side
    )
    grants.grant(app, action="*", resource=f"{name}-bucket", origin=ORIGIN)
    encryption_keys.create(tenant, f"{name}-key", key_ring=KEY_RING, origin=ORIGIN)
    webhooks.create(tenant, f"{name}-hook", f"https://{name}.example/", key_ring=KEY_RING, origin=ORIGIN)
    remote = {"url": f"http://127.0.0.1:9/{name}", "region": "us-east-1", "access_key": f"{name}-id", "secret_key": "x"}
    remotes.create(tenant, f"{name}-remote", remote, key_ring=KEY_RING, origin=ORIGIN)
    groups.create(tenant.pk, f"{name}-group", path="/", origin=ORIGIN)
    managed_policies.create(tenant.pk, f"{name}-policy", POLICY, path="/", description="", tags={}, origin=ORIGIN)
    identity_policies.put_inline(app, f"{name}-inline", POLICY, origin=ORIGIN)
    roles.create(
        tenant.pk,
        f"{name}-role",
        TRUST,
        path="/",
        description="",
        max_session_seconds=3600,
        tags={},
        boundary=None,
        accountless=False,
        origin=ORIGIN,
    )
    return issued


def silent(request: StoreRequest) -> StoreResponse:
    raise StoreTimeout("no reply")


@pytest.fixture
def ours(installed: Deployment, tmp_path: Path) -> IssuedCredential:
    """The node has made the first keys itself, which are not the tenant's."""
    first_keys = tmp_path / "credentials.env"
    first_keys.touch()
    store = StoreAccess("us-east-1", "", 9000, silent, credentials_file=first_keys)
    deployment.install(replace(installed, store=store))
    return fill("ours", installed)


@pytest.fixture
def theirs(installed: Deployment) -> IssuedCredential:
    return fill("theirs", installed)


@pytest.fixture
def tenant_client(ours: IssuedCredential) -> Client:
    client = Client()
    client.force_login(console.tenant_admin(ours.credential.app.tenant))
    return client


def routes(resolver: URLResolver, prefix: str = "/") -> Iterator[str]:
    for each in resolver.url_patterns:
        route = prefix + str(each.pattern).removeprefix("^").removesuffix("$")
        if isinstance(each, URLResolver):
            yield from routes(each, route)
        elif isinstance(each, URLPattern) and "logout" not in route:
            yield route


def row_of(route: str) -> str:
    """What stands in an address for a row of the other tenant."""
    models: dict[str, type[Model]] = {f"/{model._meta.model_name}/": model for model in admin.site._registry}
    model = next((model for part, model in models.items() if part in route), Tenant)
    newest = model._default_manager.order_by("-pk").first()
    return "1" if newest is None else str(newest.pk)


def test_no_console_url_reveals_another_tenant(tenant_client: Client, theirs: IssuedCredential) -> None:
    opened = set()
    for route in (*APP_PAGES, *routes(get_resolver())):
        if not route.startswith("/admin/") or "(" in route:
            continue
        path = PARAMETER.sub(row_of(route), route.replace("<str:bucket>", "theirs-bucket"))
        for method in ("POST", "GET"):
            response = tenant_client.generic(method, path)
            text = response.content.decode()
            assert "theirs" not in text, (method, path)
            assert "credentials.env" not in text, path
        if "<" not in route and response.status_code == 200:
            opened.add(path)
    assert opened == OPEN
    said = tenant_client.get(reverse("admin:index")).content.decode()  # of all rows that are not there for the person
    assert "doesn’t exist" in said
    assert "theirs" not in said


def test_a_tenant_sees_the_state_of_a_tier_but_not_its_location(tenant_client: Client, ours: IssuedCredential) -> None:
    hidden = dict.fromkeys(("url", "bucket", "access_key", "problem"), "hidden-value")
    tier = TierRow.objects.create(name="COLD", **hidden)
    listing = reverse("admin:metadata_tierrow_changelist")
    for address in (listing, f"{listing}{tier.pk}/change/"):
        text = tenant_client.get(address).content.decode()
        assert ("COLD" in text, "failing" in text, "hidden-value" in text) == (True, True, False)
    assert tenant_client.get(f"{listing}?bucket__startswith=h").status_code == 400
    assert tenant_client.post(f"{listing}{tier.pk}/test/").status_code == 403


def test_console_links_stay_within_the_tenant(tenant_client: Client, theirs: IssuedCredential) -> None:
    waiting, seen = deque([reverse("admin:index")]), set()
    while waiting:
        path = waiting.popleft().replace("&amp;", "&")
        if path in seen or path.startswith("/static/") or "_changelist_filters" in path:
            continue
        seen.add(path)
        response = tenant_client.get(path, follow=True)
        assert response.status_code in (200, 503), path  # the store is silent
        assert "?e=1" not in response.request.get("QUERY_STRING", ""), path  # Django did not understand the link
        text = response.content.decode()
        assert "theirs" not in text, path
        waiting.extend(LINK.findall(text))
    for model in (*CHANGED, *READ):
        assert reverse(f"admin:control_{model._meta.model_name}_changelist") in seen


def test_rows_of_other_tenants_cannot_be_changed_or_referenced(tenant_client: Client, theirs: IssuedCredential) -> None:
    app, tenant = theirs.credential.app, theirs.credential.app.tenant
    before = {model: set(model._default_manager.values_list("pk", flat=True)) for model in (*CHANGED, *READ)}
    of_tenant = {"tenant": tenant.pk, "name": "new"}
    for model, given in {
        "app": of_tenant,
        "bucket": {"name": "new-bucket", "tenant": tenant.pk, "region": Region.objects.get().pk},
        "credential": {"app": app.pk},
        "encryptionkey": of_tenant,
        "grant": {"app": app.pk, "action": "*", "resource": "*"},
        "iamgroup": of_tenant,
        "iaminlinepolicy": {"owner": "app theirs/theirs-app", "name": "new", "text": POLICY},
        "iampolicy": {**of_tenant, "document": POLICY},
        "iamrole": {**of_tenant, "trust": TRUST},
    }.items():
        assert tenant_client.post(reverse(f"admin:control_{model}_add"), given).status_code == 200, model
    for changed in CHANGED:
        row = changed._default_manager.order_by("-pk").first()
        assert row is not None
        tenant_client.post(reverse(f"admin:control_{changed._meta.model_name}_delete", args=[row.pk]), {"post": "yes"})
    assert before == {model: set(model._default_manager.values_list("pk", flat=True)) for model in before}
    choices = {"app_label": "control", "model_name": "credential", "field_name": "app", "term": "theirs"}
    assert tenant_client.get(reverse("admin:autocomplete"), choices).json()["results"] == []
    filtered = tenant_client.get(reverse("admin:control_app_changelist"), {"tenant__id__exact": tenant.pk})
    assert "theirs" not in filtered.content.decode()
    tenant_client.post(reverse("admin:control_credential_reset_secret", args=[theirs.credential.pk]))
    assert Credential.objects.get(pk=theirs.credential.pk).rotated_at == theirs.credential.rotated_at


def test_a_tenant_admin_can_create_apps_but_not_raise_limits(tenant_client: Client, ours: IssuedCredential) -> None:
    tenant = ours.credential.app.tenant
    response = tenant_client.post(reverse("admin:control_app_add"), {"tenant": tenant.pk, "name": "web"})
    assert 'id="client-secret"' in response.content.decode()
    assert App.objects.filter(tenant=tenant, name="web").exists()
    raised = tenant_client.post(reverse("admin:control_tenant_change", args=[tenant.pk]), {"bucket_limit": "99999"})
    assert raised.status_code == 403
    assert "ask a super admin" in raised.content.decode()
    bucket = tenant_client.get(reverse("admin:control_bucket_change", args=[tenant.buckets.get().pk]))
    assert "A super admin can change it" in bucket.content.decode()


def test_the_events_tab_offers_a_new_webhook_only_to_super_admins(
    tenant_client: Client, client: Client, installed: Deployment
) -> None:
    def nothing_set(request: StoreRequest) -> StoreResponse:
        return StoreResponse(200, {}, b"<NotificationConfiguration/>")

    deployment.install(replace(installed, store=StoreAccess("us-east-1", "", 9000, nothing_set)))
    events, add = reverse("admin:control_bucket_events", args=["ours-bucket"]), reverse("admin:control_webhook_add")
    Webhook.objects.update(url="https://hooks.example/in?token=SECRET")
    of_tenant, of_operator = (each.get(events).content.decode() for each in (tenant_client, client))
    assert "Only a super admin can add one" in of_tenant
    assert add not in of_tenant
    assert "https://hooks.example/***" in of_tenant and "SECRET" not in of_tenant
    assert f'href="{add}?tenant={Tenant.objects.get(name="ours").pk}"' in of_operator


def test_an_unset_tab_sends_no_request_that_would_count_as_an_error(tenant_client: Client) -> None:
    url = reverse("admin:control_bucket_cors", args=["ours-bucket"])
    assert tenant_client.get(url).status_code == 200
    assert tenant_client.get(url, {"as": "app:ours-app"}).status_code == 503  # Every request to the store times out.


def test_access_check_explains_the_tenants_own_buckets(tenant_client: Client, theirs: IssuedCredential) -> None:
    def answer(who: str, bucket: str, action: str = "s3:GetObject") -> str:
        asked = {"who": who, "action": action, "resource": f"{bucket}/a"}
        page = tenant_client.post(reverse("admin:control_access_check"), asked).content.decode()
        return " ".join(SAID.findall(page))

    assert "Allowed" in answer("app ours/ours-app", "ours-bucket")
    for bucket in ("theirs-bucket", "no-such-bucket"):
        assert "There is no bucket of your tenant" in answer("app ours/ours-app", bucket)
        arn = f"arn:aws:s3tables:us-east-1:ours:bucket/{bucket}/namespace"
        assert "There is no bucket of your tenant" in answer("app ours/ours-app", arn, "s3tables:ListTables")
    assert "There is no app" in answer("app theirs/theirs-app", "ours-bucket")


def test_identities_of_other_tenants_cannot_be_assumed(tenant_client: Client, theirs: IssuedCredential) -> None:
    pages = [
        route.replace("<str:bucket>", "ours-bucket") for route in routes(get_resolver()) if "<str:bucket>" in route
    ]
    assert len(pages) > 10
    for page in pages:
        if not page.endswith("/quota/"):  # no identity is needed there
            for identity in ("app:theirs-app", "role:theirs-role"):
                assert tenant_client.get(page, {"as": identity, "key": "a"}).status_code == 404, page
            assert tenant_client.get(page, {"as": "app:ours-app", "key": "a"}).status_code != 404, page


def test_every_rest_route_refuses_tenant_admins_or_shows_only_their_tenant(tenant_client: Client) -> None:
    refused, opened = 0, set()
    for route in routes(get_resolver()):
        path = PARAMETER.sub("1", route)
        if not path.startswith("/api/v1/") or path == "/api/v1/(?:.*/)?" or path in FOR_EVERYBODY:
            continue
        for method in ("GET", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"):
            response = tenant_client.generic(method, path)
            assert b"theirs" not in response.content, (method, path)
            if response.status_code == 403:
                assert "SuperAdmin" in response.json()["detail"]
                refused += 1
            else:
                opened.add(path.removeprefix("/api/v1/"))
    assert opened == OPEN_IN_REST
    assert refused > 300


def test_denials_of_other_tenants_are_not_found(tenant_client: Client, ours: IssuedCredential) -> None:
    own = ours.credential.app.tenant_id
    for request_id, tenant_id in (("A" * 16, own), ("B" * 16, own + 1000)):
        fields: dict[str, object] = dict.fromkeys(("client", "operation", "error", "reason", "actions", "caller"), "")
        fields |= {"request_id": request_id, "tenant_id": tenant_id, "resource": "b/dismissal"}
        LogLineRow.objects.create(at=timezone.now(), node=FailureKind.DENIED, level=20, fields=fields)
        page = tenant_client.get(reverse("admin:control_access_check"), {"request_id": request_id}).content.decode()
        assert ("dismissal" in page) == (tenant_id == own)
    assert not LogLineRow.objects.exists(), "denials are not part of the nodes' logs"
