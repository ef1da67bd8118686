"""What a superseded global database has given to a name does not pass to another holder of that name."""

from __future__ import annotations

from uuid import uuid4

import pytest

from control.models import App, Bucket, BucketPhase, Promotion, Region, Relation, Tenant
from control.relations import relationships, schemas
from control.services.accounts import apps, tenants
from control.services.names import stored_policies
from dataplane.errors import AlreadyExists
from dataplane.metadata.models import ObjectVersionRow, VectorBucketRow
from dataplane.relations.api_types import RelationshipUpdate, UpdateKind
from dataplane.relations.relationship import parse_relationship
from tests.integration.control.conftest import REGION
from tests.integration.control.test_global_copy import copy
from tests.integration.control.test_promotion import (
    BY,
    Fork,
    fork,
    new_bucket,
    new_key,
    relate,
    related,
    write_schema,
)
from tests.support.identities import document

__all__ = ["copy", "fork"]


def promote_another_region(fork: Fork) -> None:
    """Make the regional database that of the returning region."""
    promoted = Region.objects.create(name="promoted", database_id=uuid4())
    fork.promote()
    Promotion.objects.update(region=promoted.name, database_id=promoted.database_id)


def test_no_tenant_inherits_the_objects_of_the_returning_region(fork: Fork, tenant: Tenant) -> None:
    bucket = new_bucket(tenant, "shared")
    promote_another_region(fork)
    for name in ("reader", "writer", "deleted", "unrelated"):
        tenants.create(name, **BY)
    with fork.there():
        for name in ("reader", "writer", "unrelated", "later", "free"):
            tenants.create(name, **BY)
        tenants.delete(tenants.create("deleted", **BY), **BY)
    acl = "FULL_CONTROL acme,READ reader,READ deleted,READ later"
    for key, columns in (("granted", {"acl": acl}), ("written", {"owner": "writer"})):
        ObjectVersionRow.objects.create(bucket_id=bucket.pk, key=key, change=0, **columns)

    assert fork.rejoin()["namesake of the tenant 'reader'"] == "restricted"
    assert set(Tenant.objects.filter(enabled=True).values_list("name", flat=True)) == {"acme", "unrelated"}
    with pytest.raises(AlreadyExists, match="--inherit-access"):
        tenants.create("later", **BY)
    tenants.create("free", **BY)


def test_a_namesake_is_disabled_if_the_objects_cannot_be_checked(fork: Fork, tenant: Tenant) -> None:
    Bucket.objects.create(name="far", tenant=tenant, region=Region.objects.create(name="far"), state=BucketPhase.READY)
    tenants.delete(tenants.create("reused", **BY), **BY)
    fork.promote()
    for name in ("newcomer", "reused"):
        tenants.create(name, inherits=True, **BY)
    with fork.there():
        tenants.create("newcomer", **BY)
    fork.rejoin()
    assert [each.name for each in Tenant.objects.filter(enabled=False)] == ["newcomer"]


def test_no_app_inherits_adopted_relationships(fork: Fork, tenant: Tenant) -> None:
    write_schema(tenant, "reader - banned")
    new_key(tenant, "ann")
    fork.promote()
    for name in ("bob", "deleted", "unrelated"):
        new_key(tenant, name)
    with fork.there():
        made = {name: new_key(tenant, name).app for name in ("bob", "deleted", "unrelated", "later")}
        relate(tenant, UpdateKind.TOUCH, *(f"reader@user:{name}" for name in ("ann", "bob", "deleted", "later")))
        apps.delete(made["deleted"], **BY)

    fork.rejoin()
    assert set(App.objects.filter(enabled=True).values_list("name", flat=True)) == {"ann", "unrelated"}
    assert "reader ann" in related()
    with pytest.raises(AlreadyExists, match="would inherit relationships"):
        new_key(tenant, "later")


def test_no_bucket_inherits_adopted_relationships(fork: Fork, tenant: Tenant) -> None:
    body = "{\nrelation reader: user\nrelation banned: user\npermission read = reader - banned\n}"
    schemas.write(tenant, f"definition user {{}}\ndefinition bucket {body}\ndefinition folder {body}", **BY)
    new_bucket(tenant, "old")
    fork.promote()
    new_bucket(tenant, "both")
    with fork.there():
        new_bucket(tenant, "both")
        shares = (parse_relationship(f"{on}#reader@user:ann") for on in ("bucket:old", "bucket:both", "folder:both/a"))
        relationships.write(tenant, [RelationshipUpdate(UpdateKind.TOUCH, each) for each in shares], **BY)
    fork.rejoin()
    assert [row.object_id for row in Relation.objects.all()] == ["old"]


def test_no_app_inherits_the_vector_buckets_of_the_returning_region(fork: Fork, tenant: Tenant) -> None:
    new_key(tenant, "ann")
    promote_another_region(fork)
    new_key(tenant, "bob")
    with fork.there():
        new_key(tenant, "bob")
    principal = {"AWS": [f"arn:aws:iam::acme:user/{name}" for name in ("ann", "bob")]}
    policy = document({"Effect": "Allow", "Principal": principal, "Action": "s3vectors:*", "Resource": "*"})
    VectorBucketRow.objects.create(tenant_id=tenant.pk, name="media", policy=policy)
    fork.rejoin()
    stored_policies.finish_pending_rewrites(tenant.pk, REGION)
    rewritten = VectorBucketRow.objects.get().policy or ""
    assert "user/ann" in rewritten and "user/bob" not in rewritten
