"""Creates the temporary tenant in which the smoke checks run, and deletes it with all its resources."""

from __future__ import annotations

import secrets
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Final

from django.db.models.functions import Now

from anvil.s3.client import DELETE_BATCH_SIZE, ObjectPath, S3Client
from anvil.s3.connection import S3Connection
from anvil.s3.endpoints import Endpoint
from anvil.s3.errors import S3ResponseError
from anvil.s3.request_signing import Credential
from anvil_site.smoke.runner import SmokeCheckFailed
from anvil_site.smoke.signed_requests import call_vectors_api
from control.deployment import get_deployment
from control.models import Tenant
from control.services.accounts import apps, grants, tenants
from control.services.origin import AuditOrigin
from dataplane.metadata.models import VectorBucketRow

PREFIX: Final = "smoke-"
GROUP: Final = "group"
"""The name of the PersonalDB group that the checks create in their bucket."""
ORIGIN: Final = AuditOrigin(tenants.TEMPORARY_ACTOR)
STALE_AFTER: Final = timedelta(hours=1)
"""The age after which a smoke tenant is assumed to be left over from a killed run."""


@dataclass
class SmokeContext:
    url: str
    region: str
    name: str = field(default_factory=lambda: PREFIX + secrets.token_hex(6))
    """The name of both the tenant and its bucket."""
    credential: Credential | None = None
    """The credential of an app with full access to the tenant."""
    has_bucket: bool = False

    def begin(self) -> None:
        self.credential = new_app(tenants.create(self.name, origin=ORIGIN), "checks", allowed=True)

    @property
    def caller(self) -> Endpoint:
        return Endpoint(self.url, self.region, self.app)

    @property
    def store(self) -> S3Client:
        return create_client(self.url, self.region, self.app)

    @property
    def bucket(self) -> str:
        if not self.has_bucket:
            raise SmokeCheckFailed("needs the bucket of check 4")
        return self.name

    @property
    def app(self) -> Credential:
        if self.credential is None:
            raise SmokeCheckFailed("needs the credentials of check 2")
        return self.credential


def create_client(url: str, region: str, credential: Credential) -> S3Client:
    return S3Client(S3Connection(Endpoint(url, region, credential)))


def new_app(tenant: Tenant, name: str, *, allowed: bool) -> Credential:
    """Create an app and return its credential. It has full access to the tenant if `allowed`, and none otherwise."""
    issued = apps.create(tenant, name, key_ring=get_deployment().key_ring, origin=ORIGIN)
    if allowed:
        grants.grant(issued.credential.app, action="*", resource="*", origin=ORIGIN)
    return Credential(issued.access_key, issued.secret_key)


def remove_all(url: str, region: str, name: str) -> list[str]:
    """Delete the tenant `name`, if it exists, and any tenants left by killed runs. Return their names."""
    mine = Tenant.objects.filter(name=name)
    others = Tenant.objects.filter(name__startswith=PREFIX, created_at__lt=Now() - STALE_AFTER)
    found = [*mine, *others.exclude(name=name).filter(is_temporary=True)]
    for tenant in found:
        _remove(url, region, tenant)
    return [tenant.name for tenant in found]


def _remove(url: str, region: str, tenant: Tenant) -> None:
    # Only the database knows what the tenant owns. A proxy or another store at the URL may list anybody's buckets.
    buckets = set(tenant.buckets.values_list("name", flat=True))
    vector_buckets = list(VectorBucketRow.objects.filter(tenant_id=tenant.pk).values_list("name", flat=True))
    if buckets or vector_buckets:  # Otherwise, cleanup works without a running node.
        credential = new_app(tenant, f"cleaner-{secrets.token_hex(4)}", allowed=True)
        _remove_buckets(create_client(url, region, credential), buckets)
        _remove_vectors(Endpoint(url, region, credential), vector_buckets)
    for app in tenant.apps.all():
        apps.delete(app, origin=ORIGIN)
    tenants.delete(tenant, origin=ORIGIN)


def _remove_buckets(store: S3Client, owned: set[str]) -> None:
    for bucket in (name for name, _ in store.buckets() if name in owned):
        with suppress(S3ResponseError):  # The group does not exist, or PersonalDB is unavailable.
            store.connection.request("DELETE", f"/{bucket}/{GROUP}", {"personaldb": ""})
        try:
            _remove_bucket(store, bucket)
        except S3ResponseError as refusal:
            if refusal.code != "BucketNotEmpty":
                raise
            _remove_bucket(store, bucket)  # The upload of an interrupted check has finished meanwhile.


def _remove_bucket(store: S3Client, bucket: str) -> None:
    keys = [entry.key for entry in store.objects(ObjectPath(bucket))]
    for start in range(0, len(keys), DELETE_BATCH_SIZE):
        store.delete_many(bucket, keys[start : start + DELETE_BATCH_SIZE])
    store.remove_bucket(bucket)


def _remove_vectors(caller: Endpoint, owned: list[str]) -> None:
    for name in owned:
        for index in call_vectors_api(caller, "ListIndexes", {"vectorBucketName": name})["indexes"]:
            call_vectors_api(caller, "DeleteIndex", {"vectorBucketName": name, "indexName": index["indexName"]})
        call_vectors_api(caller, "DeleteVectorBucket", {"vectorBucketName": name})
