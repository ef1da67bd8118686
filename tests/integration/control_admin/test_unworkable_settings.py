"""The console and the REST API refuse accounts and policies that cannot work as they are meant."""

from __future__ import annotations

import json

import pytest
from django.contrib import admin
from django.test import Client
from django.urls import reverse

from control.models import AdminUser, Bucket, IamInlinePolicy, IamPolicy, Region, Role, Tenant
from control.services.accounts import admin_users, apps, tenants
from control.services.iam import managed_policies
from control.services.topology import regions
from dataplane.errors import InvalidArgument
from tests.support.console import KEY_RING, ORIGIN

pytestmark = pytest.mark.django_db(databases=["default", "regional"])

admin.autodiscover()
PASSWORD = "correct-horse-battery"


@pytest.fixture
def tenant() -> Tenant:
    return tenants.create("acme", origin=ORIGIN)


def page(name: str, *args: object) -> str:
    return reverse(f"admin:control_{name}", args=args)


def deny(*actions: str, resource: str | list[str] = "arn:aws:s3:::photos/*") -> str:
    statement = {"Effect": "Deny", "Action": actions, "Resource": resource}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


@pytest.mark.parametrize(
    ("document", "refusal"),
    [
        (deny("s3:DeleteObjects"), "Did you mean s3:DeleteObject?"),
        (deny("s3:Remove*"), "There is no action s3:Remove*"),
        (deny("object:delete"), "is an action of grants"),
        (deny("s3:GetObject", resource="arn:aws:s3:::photos/hr/"), "Write arn:aws:s3:::photos/hr/* instead"),
    ],
)
def test_a_policy_that_matches_nothing_is_refused(client: Client, tenant: Tenant, document: str, refusal: str) -> None:
    apps.create(tenant, "web", key_ring=KEY_RING, origin=ORIGIN)
    managed = client.post(page("iampolicy_add"), {"tenant": tenant.pk, "name": "p", "document": document})
    inline = client.post(page("iaminlinepolicy_add"), {"owner": "app acme/web", "name": "p", "text": document})
    assert refusal in managed.content.decode()
    assert refusal in inline.content.decode()
    assert not IamPolicy.objects.exists()
    assert not IamInlinePolicy.objects.exists()


def test_a_stored_mistake_is_shown_and_blocks_no_other_edit(client: Client, tenant: Tenant) -> None:
    row = managed_policies.create(tenant.pk, "p", deny("s3:Typo"), path="/", description="", tags={}, origin=ORIGIN)
    assert b"There is no action s3:Typo" in client.get(page("iampolicy_change", row.pk)).content
    valid = (
        "S3:getobject",
        "s3:Put*",
        "s3:Describe*",
        "s3:CreateAccessPoint",
        "s3:ForceDeleteBucket",
        "ec2:RunInstances",
    )
    document = deny("s3:Typo", *valid, resource=["arn:aws:s3:::photos/a/", "arn:aws:s3:::photos/a/*"])
    assert client.post(page("iampolicy_change", row.pk), {"document": document, "version": 1}).status_code == 302


def test_the_edit_beyond_the_last_version_says_what_to_do(client: Client, tenant: Tenant) -> None:
    row = managed_policies.create(tenant.pk, "p", deny("s3:*"), path="/", description="", tags={}, origin=ORIGIN)
    for version in range(1, managed_policies.MAX_VERSIONS + 1):
        given = {"document": deny("s3:*", resource=f"arn:aws:s3:::b{version}"), "version": version}
        answer = client.post(page("iampolicy_change", row.pk), given)
    assert b"Delete an old one under Versions" in answer.content


def test_a_command_in_a_message_is_code_and_the_rest_is_text(client: Client, tenant: Tenant) -> None:
    document = deny(*(f"s3:Typo{number}" for number in range(6)), resource="arn:aws:s3:::a/<b>`c`/")
    row = managed_policies.create(tenant.pk, "p", document, path="/", description="", tags={}, origin=ORIGIN)
    assert b"<code>anvil policy check</code>" in client.get(page("iampolicy_change", row.pk)).content
    refused = client.post(page("iampolicy_add"), {"tenant": tenant.pk, "name": "q", "document": document})
    assert b"The resource arn:aws:s3:::a/&lt;b&gt;`c`/ does not" in refused.content


def test_user_names_must_differ_in_more_than_case() -> None:
    admin_users.create("dora", password=PASSWORD, role=Role.READ_ONLY_VIEWER, origin=ORIGIN)
    with pytest.raises(InvalidArgument, match="differs from the user dora only in case"):
        admin_users.create("Dora", password=PASSWORD, role=Role.READ_ONLY_VIEWER, origin=ORIGIN)


def test_the_current_password_is_no_new_one() -> None:
    client = Client()
    client.force_login(user := admin_users.create("dora", password=PASSWORD, role=Role.READ_ONLY_VIEWER, origin=ORIGIN))
    typed = dict.fromkeys(("old_password", "new_password1", "new_password2"), PASSWORD)
    assert b"must differ" in client.post(reverse("admin:password_change"), typed, follow=True).content
    assert AdminUser.objects.get(pk=user.pk).password == user.password


def test_a_region_without_a_node_says_so_and_is_not_offered(client: Client, tenant: Tenant) -> None:
    region = regions.create("eu-west-1", origin=ORIGIN)
    assert b"Start a node with REGION=eu-west-1" in client.get(page("region_changelist")).content
    offered = client.get(page("bucket_add")).context["adminform"].form.fields["region"].queryset
    assert list(offered) == list(Region.objects.exclude(pk=region.pk))
    client.post(page("bucket_add"), {"name": "photos", "tenant": tenant.pk, "region": region.pk})
    assert not Bucket.objects.exists()


def test_a_tenant_is_created_with_its_quota_or_not_at_all(client: Client, viewer_client: Client) -> None:
    fields = {"name": "acme", "bucket_limit": 5, "quota_bytes": "10 GB"}
    assert client.post(page("tenant_add"), fields | {"quota_objects": -1}).status_code == 200
    assert client.post(page("tenant_add"), fields).status_code == 302
    tenant = Tenant.objects.get(quota_bytes=10**10)
    assert b'value="10GB"' in client.get(page("tenant_change", tenant.pk)).content
    assert b"of 10 GB allowed" in viewer_client.get(page("tenant_change", tenant.pk)).content
