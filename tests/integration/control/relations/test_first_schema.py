"""The built-in schema is installed only if the tenant has none."""

from __future__ import annotations

from control.deployment import RegionalServices
from control.models import Region, RelationSchema, Tenant
from control.relations import bucket_relations, schemas
from control.services.buckets import buckets
from tests.support.console import ORIGIN
from tests.support.interleaving import interleavings

OWN_SCHEMA = "definition person {}"


def test_enabling_relationships_keeps_a_concurrently_written_schema(
    tenant: Tenant, region: Region, regional: RegionalServices
) -> None:
    bucket = buckets.create(
        "files", tenant_id=tenant.pk, region=region.name, object_lock=False, origin=ORIGIN, regional=regional
    )
    for _ in interleavings(
        lambda: bucket_relations.set_enabled(bucket, on=True, origin=ORIGIN),
        lambda: schemas.write(tenant, OWN_SCHEMA, origin=ORIGIN),
        prepare=RelationSchema.objects.all().delete,
    ):
        assert schemas.read(tenant.pk) == OWN_SCHEMA
