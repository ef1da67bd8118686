"""Tests bucket creation, confirmations and the public status in the console, the commands and the REST API."""

from __future__ import annotations

import io
import json
import re
from unittest.mock import patch

import pytest
from django.core.management import call_command
from django.db.models import F
from django.test import Client

from control.models import Bucket, Region, Tenant
from control.services.accounts import tenants
from control.services.buckets import bucket_documents, public_access
from dataplane.access.rules import PublicAccessBlock
from dataplane.contracts.buckets import DocumentKind, Versioning
from dataplane.metadata.models import BucketStateRow
from s3gateway.shapes.public_access import public_access_document
from tests.support.bucket_policies import statement
from tests.support.console import ORIGIN, tenant_admin

pytestmark = pytest.mark.django_db(databases=["default", "regional"])

LIST = "/admin/control/bucket/"
PUBLIC_POLICY = {DocumentKind.POLICY: json.dumps({"Statement": statement("photos", "s3:GetObject", "/press/*")})}
PUBLIC_ACL = {DocumentKind.ACL: "READ @AllUsers"}


def block(**settings: bool) -> dict[DocumentKind, str]:
    return {DocumentKind.PUBLIC_ACCESS_BLOCK: public_access_document(PublicAccessBlock(**settings)).decode()}


@pytest.fixture
def tenant() -> Tenant:
    return tenants.create("acme", origin=ORIGIN)


def add_bucket(tenant: Tenant, name: str = "photos", *, public_read: bool = False) -> Bucket:
    return Bucket.objects.create(
        name=name, tenant=tenant, region=Region.objects.get(), state="ready", public_read=public_read
    )


def listed(client: Client, access: str) -> list[str]:
    return [row.name for row in client.get(LIST, {"access": access}).context["cl"].result_list]


@pytest.mark.parametrize(
    ("flag", "documents", "sources"),
    [
        (False, PUBLIC_POLICY, ["policy"]),
        (True, PUBLIC_ACL | block(block_public_acls=True, block_public_policy=True), ["public_read", "acl"]),
        (True, PUBLIC_POLICY | PUBLIC_ACL | block(restrict_public_buckets=True), ["acl"]),
        (True, PUBLIC_ACL | block(ignore_public_acls=True), []),
        (False, PUBLIC_ACL | {DocumentKind.OWNERSHIP: "BucketOwnerEnforced", DocumentKind.POLICY: "{}"}, []),
    ],
)
def test_all_interfaces_agree_on_the_public_status(
    client: Client, tenant: Tenant, flag: bool, documents: dict[DocumentKind, str], sources: list[str]
) -> None:
    bucket, is_public = add_bucket(tenant, public_read=flag), bool(sources)
    for kind, text in documents.items():
        bucket_documents.put(bucket, kind, text, origin=ORIGIN)
    printed = io.StringIO()
    call_command("buckets_list", "--format", "json", stdout=printed)
    for [row] in (json.loads(printed.getvalue()), client.get("/api/v1/buckets/").json()["results"]):
        assert (row["public"], row["public_through"], row["public_read"]) == (is_public, sources, flag)
    assert ("1 public" if is_public else "all private") in client.get("/admin/").text
    assert ("This bucket is public" in client.get(f"{LIST}{bucket.pk}/change/").text) == is_public
    access = "public" if is_public else "private"
    assert re.findall(r">\s*(public|private)\s*<", client.get(LIST, {"access": access}).text) == [access]


def test_a_tenant_administrator_counts_only_their_own_public_buckets(
    tenant: Tenant, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(public_access, "BATCH_SIZE", 1)
    add_bucket(tenants.create("other", origin=ORIGIN), "theirs", public_read=True)
    for name in ("one", "two", "closed"):
        add_bucket(tenant, name, public_read=name != "closed")
    client = Client()
    client.force_login(tenant_admin(tenant))
    assert "2 public" in client.get("/admin/").text
    assert (listed(client, "public"), listed(client, "private")) == (["one", "two"], ["closed"])


def test_the_overview_parses_only_policies_that_an_earlier_version_changed(client: Client, tenant: Tenant) -> None:
    bucket, policy = add_bucket(tenant), PUBLIC_POLICY[DocumentKind.POLICY]
    bucket_documents.put(bucket, DocumentKind.POLICY, policy, origin=ORIGIN)
    with patch.object(public_access, "parse_policy", wraps=public_access.parse_policy) as parse:
        assert "1 public" in client.get("/admin/").text
        for text, shown in ((policy.replace("Allow", "Deny"), "all private"), (policy, "1 public")):
            bucket.documents.update(text=text)
            Bucket.objects.update(generation=F("generation") + 1)
            for _ in range(2):
                assert shown in client.get("/admin/").text
    assert parse.call_count == 2


def test_turning_off_public_read_warns_of_a_public_policy(tenant: Tenant) -> None:
    bucket_documents.put(add_bucket(tenant), DocumentKind.POLICY, PUBLIC_POLICY[DocumentKind.POLICY], origin=ORIGIN)
    warning = io.StringIO()
    call_command("buckets_set_public_access", "--bucket", "photos", "--allow", "false", stderr=warning)
    assert "still public through its bucket policy" in warning.getvalue()


def test_publishing_and_deleting_ask_before_anything_changes(client: Client, tenant: Tenant) -> None:
    url = f"{LIST}{add_bucket(tenant).pk}"
    question = client.post(f"{url}/change/", {"public_read": "on", "relations": "on"})
    assert "Make photos public?" in question.text
    assert Bucket.objects.get().generation == 1
    client.post(f"{url}/change/", dict(question.context["submitted_fields"]))
    assert Bucket.objects.get().public_read
    assert "This cannot be undone. The bucket is empty." in client.get(f"{url}/delete/").text


@pytest.mark.parametrize("switch", ["enable_versioning", "enable_lock", "neither"])
def test_a_new_bucket_gets_versioning_lock_and_quota(client: Client, tenant: Tenant, switch: str) -> None:
    form = {"name": "new", "tenant": tenant.pk, "region": Region.objects.get().pk, "quota_bytes": "2GiB", switch: "on"}
    assert client.post(f"{LIST}add/", form | {"quota_objects": "-1"}).status_code == 200
    assert not Bucket.objects.exists()
    client.post(f"{LIST}add/", form | {"quota_objects": "7"})
    bucket = Bucket.objects.get()
    state = BucketStateRow.objects.get(pk=bucket.pk)
    assert (bucket.quota_bytes, bucket.quota_objects) == (2 << 30, 7)
    assert (state.versioning == Versioning.ENABLED, state.object_lock) == (switch != "neither", switch == "enable_lock")


def test_the_empty_overview_offers_a_bucket_to_administrators(
    client: Client, viewer_client: Client, tenant: Tenant
) -> None:
    assert "Create a bucket" in client.get("/admin/").text
    assert "Create a bucket" not in viewer_client.get("/admin/").text
    add_bucket(tenant)
    assert "Create a bucket" not in client.get("/admin/").text
