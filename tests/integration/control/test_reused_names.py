"""Deletions end the access of a name, including those of earlier releases, and leave all other rules as they are."""

from __future__ import annotations

import json
from importlib import import_module
from typing import Any

import pytest
from django.db import connection

from control.deployment import RegionalServices
from control.models import App, Bucket, DeletedName, Region, Role, Tenant
from control.relations import bucket_relations, relationships
from control.services import audit
from control.services.accounts import admin_users, apps, tenants
from control.services.buckets import bucket_documents, buckets
from control.services.origin import AuditOrigin
from dataplane.access.policy.parse import MAX_POLICY_BYTES, parse_policy
from dataplane.contracts.buckets import DocumentKind
from dataplane.errors import AlreadyExists
from dataplane.metadata.models import BucketStateRow, UploadRow
from dataplane.relations.api_types import RelationshipUpdate, UpdateKind
from dataplane.relations.relationship import parse_relationship
from tests.support.bucket_policies import statement
from tests.support.identities import document

UPLOADER = "arn:aws:iam::acme:user/uploader"


@pytest.fixture
def bucket(tenant: Tenant, region: Region, regional: RegionalServices, origin: AuditOrigin) -> Bucket:
    return buckets.create(
        "photos", tenant_id=tenant.pk, region=region.name, object_lock=False, origin=origin, regional=regional
    )


def put_policy(bucket: Bucket, origin: AuditOrigin, *changes: dict[str, Any]) -> str:
    text = document(*(statement(bucket.name, "s3:GetObject", **each) for each in changes))
    bucket_documents.put(bucket, DocumentKind.POLICY, text, origin=origin)
    return text


def stored_policy(bucket: Bucket) -> str:
    return bucket_documents.get(bucket.pk, DocumentKind.POLICY) or ""


def named_callers(bucket: Bucket) -> set[str]:
    statements = parse_policy(stored_policy(bucket), bucket.name).statements
    return {name for each in statements for name in (*each.principals.named, *each.principals.tenants)}


@pytest.mark.parametrize("when", ["before the upgrade", "on an old node"])
def test_a_deletion_by_an_earlier_release_is_completed(
    tenant: Tenant, app: App, bucket: Bucket, origin: AuditOrigin, when: str
) -> None:
    partner = tenants.create("partner", origin=origin)
    put_policy(bucket, origin, {"Principal": {"AWS": [UPLOADER, "acme"], "CanonicalUser": "partner"}})
    app.delete()
    partner.delete()
    if when == "before the upgrade":
        DeletedName.objects.all().delete()
        with connection.schema_editor() as editor:
            audit.record(origin, "app.delete", "acme/uploader", tenant="acme")
            audit.record(origin, "tenant.delete", "partner", tenant="partner")
            import_module("control.migrations.0059_remember_names").record_earlier_deletions(None, editor)

    apps.insert(tenant, "uploader", origin=origin)
    tenants.create("partner", origin=origin)
    assert named_callers(bucket) == {"acme", "acme:user/(deleted)/uploader", "partner:user/(deleted)/root"}


def test_a_policy_written_after_the_deletion_is_for_the_next_app(
    tenant: Tenant, app: App, bucket: Bucket, origin: AuditOrigin
) -> None:
    apps.delete(app, origin=origin)
    text = put_policy(bucket, origin, {"Principal": {"AWS": UPLOADER}})
    apps.insert(tenant, "uploader", origin=origin)
    assert stored_policy(bucket) == text


def test_another_tenant_cannot_change_a_policy_by_deleting_a_namesake(bucket: Bucket, origin: AuditOrigin) -> None:
    by_name = {"Condition": {"StringEquals": {"aws:username": "uploader"}}}
    text = put_policy(bucket, origin, {"Principal": {"AWS": UPLOADER}}, by_name)
    apps.delete(apps.insert(tenants.create("stranger", origin=origin), "uploader", origin=origin), origin=origin)
    assert stored_policy(bucket) == text


def test_a_name_in_escapes_is_found(app: App, bucket: Bucket, origin: AuditOrigin) -> None:
    text = put_policy(bucket, origin, {"Principal": {"AWS": UPLOADER}})
    bucket_documents.put(bucket, DocumentKind.POLICY, text.replace("uploader", r"\u0075ploader"), origin=origin)
    apps.delete(app, origin=origin)
    assert named_callers(bucket) == {"acme:user/(deleted)/uploader"}


def test_a_policy_of_the_maximum_size_stays_valid(app: App, bucket: Bucket, origin: AuditOrigin) -> None:
    rules: list[dict[str, Any]] = [{"Principal": {"AWS": UPLOADER}}, {"Principal": {"AWS": [UPLOADER, "b"]}, "Sid": ""}]
    size = len(json.dumps(json.loads(put_policy(bucket, origin, *rules)), separators=(",", ":")))
    rules[1]["Sid"] = "x" * (MAX_POLICY_BYTES - size)
    put_policy(bucket, origin, *rules)
    apps.delete(app, origin=origin)
    assert named_callers(bucket) == {"b"}


def test_a_member_gets_another_app_than_the_one_in_relationships(
    tenant: Tenant, app: App, bucket: Bucket, origin: AuditOrigin
) -> None:
    bucket_relations.set_enabled(bucket, on=True, origin=origin)
    share = RelationshipUpdate(UpdateKind.TOUCH, parse_relationship("bucket:photos#reader@user:uploader"))
    relationships.write(tenant, [share], origin=origin)
    apps.delete(app, origin=origin)
    member = admin_users.create(
        "uploader", password="a long passphrase", role=Role.MEMBER, tenant=tenant, origin=origin
    )
    assert member.app is not None and member.app.name.startswith("uploader-")


def test_a_tenant_does_not_get_the_uploads_of_a_deleted_one(bucket: Bucket, origin: AuditOrigin) -> None:
    tenants.delete(tenants.create("partner", origin=origin), origin=origin)
    BucketStateRow.objects.create(bucket_id=bucket.pk)
    UploadRow.objects.create(bucket_id=bucket.pk, key="k", upload_id="u", owner="partner")
    with pytest.raises(AlreadyExists, match="bucket 'photos'"):
        tenants.create("partner", origin=origin)
    tenants.create("partner", origin=origin, inherits=True)


def test_a_customer_does_not_become_the_operator(region: Region, origin: AuditOrigin) -> None:
    tenants.delete(tenants.create("default", origin=origin), origin=origin)
    with pytest.raises(AlreadyExists, match="monitor the nodes"):
        tenants.create("default", origin=origin)
