"""Implements `dataplane.ports.Directory`, the data plane's view of the global database, with Django's ORM.

Reads are cached (see `lookup_cache`), and `control/directory/invalidation.py` invalidates entries through `forget`. The
ORM is synchronous, so queries run in two small thread pools, which keeps reads from waiting behind slow writes.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Mapping
from datetime import datetime
from functools import partial
from typing import Any

from django.db import transaction
from django.db.models import Prefetch, QuerySet

from control.deployment import RegionalServices
from control.directory.identities import (
    credential_principal,
    is_administrator,
    load_app,
    load_console_user,
    load_external_source,
    load_role,
)
from control.directory.lookup_cache import LookupCache
from control.directory.orm_threads import WAITING_LIMIT, OrmThreadPool
from control.directory.sessions import SessionResolver
from control.directory.standby_threads import StandbyThreadPool
from control.directory.vault_keys import VaultKeyCache
from control.models import Bucket, BucketDocument, BucketPhase
from control.models import Credential as CredentialRow
from control.models.bucket import BucketCompression
from control.services import audit
from control.services.accounts import credentials, encryption_keys, tenants
from control.services.accounts.limits import quotas_of, rates_of
from control.services.buckets import bucket_documents, buckets
from control.services.invalidations import InvalidationKind
from control.services.origin import AuditOrigin
from control.services.snapshot import read_snapshot
from dataplane.contracts.buckets import EMPTY_DOCUMENTS, BucketRecord, DocumentKind
from dataplane.contracts.identity import SessionSource
from dataplane.contracts.principals import Credential, Principal
from dataplane.contracts.seals import NamedKey
from dataplane.crypto.keys import KeyRing
from dataplane.crypto.vault import VaultTransit
from dataplane.erasure.profile import parse_profile
from dataplane.errors import NoSuchBucket

CAPACITY = 10_000
"""The maximum number of credentials, and of buckets, cached per process. They take up to about 20 MB."""
DOCUMENT_CAPACITY = 500
"""The maximum number of bucket documents cached per process. Most are about 1 KB, and the largest about 100 KB."""
ENCRYPTION_KEY_CAPACITY = 1_000
"""The maximum number of tenant encryption keys cached per process. A key has a few versions of 32 bytes each."""
TTL_SECONDS = 300.0
NEGATIVE_TTL_SECONDS = 5.0
DISCONNECTED_TTL_SECONDS = 1.0
READ_THREADS = 4
WRITE_THREADS = 4

_DOCUMENT_KINDS = Prefetch("documents", BucketDocument.objects.only("bucket_id", "kind"))
_KIND_OF = {kind.value: kind for kind in DocumentKind}
_VISIBLE = (BucketPhase.READY, BucketPhase.DELETING)


class DjangoDirectory:
    """A caching directory of credentials, roles, buckets and encryption keys.

    It is bound to the event loop that first uses it. Call `close()` when the process ends.
    """

    def __init__(
        self,
        *,
        key_ring: KeyRing,
        regional: RegionalServices,
        vault: VaultTransit | None = None,
        ttl_seconds: float = TTL_SECONDS,
        negative_ttl_seconds: float = NEGATIVE_TTL_SECONDS,
        capacity: int = CAPACITY,
        accountless_tenant: str = "",
        standby: dict[str, Any] | None = None,
        clock: Callable[[], float] = time.monotonic,
        threads: OrmThreadPool | None = None,
    ) -> None:
        """Create the caches and thread pools. `accountless_tenant` is the tenant whose ARNs have no account.

        `standby` has Django's settings for the database that answers reads during a failover. `threads` replaces the
        thread pools.
        """
        self._key_ring = key_ring
        self._regional = regional
        self._accountless_tenant = accountless_tenant
        readers = threads or OrmThreadPool("directory-read", READ_THREADS, repeatable=True)
        self._readers = readers if standby is None else StandbyThreadPool(readers, standby)
        self._writers = threads or OrmThreadPool("directory-write", WRITE_THREADS, repeatable=False)
        cache = partial(
            LookupCache,
            ttl_seconds=ttl_seconds,
            negative_ttl_seconds=negative_ttl_seconds,
            lookups_limit=WAITING_LIMIT,
            clock=clock,
        )
        self._credentials: LookupCache[Credential] = cache(
            "credentials",
            lambda access_key: self._readers.submit(_load_credential, access_key, self._key_ring, accountless_tenant),
            capacity=capacity,
        )
        self._roles: LookupCache[Principal] = cache(
            "roles", lambda role_id: self._readers.submit(load_role, role_id, accountless_tenant), capacity=capacity
        )
        self._apps: LookupCache[Principal] = cache(
            "apps", lambda app_id: self._readers.submit(load_app, int(app_id), accountless_tenant), capacity=capacity
        )
        self._sessions = self._session_resolver(partial(cache, capacity=capacity))
        self._buckets: LookupCache[BucketRecord] = cache(
            "buckets", lambda name: self._readers.submit(load_bucket, name), capacity=capacity
        )
        self._documents: LookupCache[str] = cache(
            "documents",
            lambda key: self._readers.submit(_load_document, key),
            capacity=DOCUMENT_CAPACITY,
        )
        self._encryption_keys: LookupCache[NamedKey] = cache(
            "encryption keys",
            lambda key: self._readers.submit(_load_encryption_key, key, self._key_ring),
            capacity=ENCRYPTION_KEY_CAPACITY,
        )
        self._vault_keys = VaultKeyCache(vault, capacity=ENCRYPTION_KEY_CAPACITY)
        # Keep cache lifetimes short until the invalidation listener has connected.
        self.on_listener_disconnected()

    def _session_resolver(self, cache: Callable[..., LookupCache[str]]) -> SessionResolver:
        users = cache("console users", partial(self._readers.submit, load_console_user))
        external = cache("external identities", partial(self._readers.submit, load_external_source))
        # Changes of people and providers are not announced, so these entries always expire within a second.
        users.cap_age(DISCONNECTED_TTL_SECONDS)
        external.cap_age(DISCONNECTED_TTL_SECONDS)
        return SessionResolver(
            self._key_ring, self.credential, self._roles.get, users.get, self._apps.get, external=external.get
        )

    def close(self) -> None:
        self._readers.close()
        self._writers.close()
        self._vault_keys.close()

    # Reads

    def cached_credential(self, access_key: str) -> Credential | None:
        found = self._credentials.cached(access_key)
        return found if found is None or found.principal.service_account is None else _unless_expired(found)

    async def credential(self, access_key: str) -> Credential | None:
        """Return the credential for an access key, or None if it is unknown or expired, or it, its app or its tenant
        is disabled.
        """
        if "\0" in access_key:
            return None  # The native API accepts any string, but PostgreSQL text cannot contain NUL.
        found = await self._credentials.get(access_key)
        return None if found is None else _unless_expired(found)

    async def session(self, access_key: str, token: str) -> Credential | None:
        return await self._sessions.find(access_key, token)

    async def has_access(self, source: SessionSource) -> bool:
        return await self._sessions.has_access(source)

    async def is_administrator(self, user_id: int, tenant_id: int) -> bool:
        return await self._readers.submit(is_administrator, user_id, tenant_id)

    async def app(self, app_id: int) -> Principal | None:
        """Return the app with its rights, bypassing the cache. None means that it or its tenant is gone or disabled."""
        return await self._readers.submit(load_app, app_id, self._accountless_tenant)

    async def key_principal(self, access_key: str) -> Principal | None:
        """Return the principal of a usable access key, bypassing the cache."""
        found = await self._readers.submit(_load_credential, access_key, self._key_ring, self._accountless_tenant)
        return None if found is None or _unless_expired(found) is None else found.principal

    async def role(self, role_id: int) -> Principal | None:
        return await self._readers.submit(load_role, str(role_id), self._accountless_tenant)

    async def bucket_by_id(self, bucket_id: int) -> BucketRecord | None:
        """Return the bucket from the database, bypassing the cache."""
        return await self._readers.submit(_load_bucket_by_id, bucket_id)

    def cached_bucket(self, name: str) -> BucketRecord | None:
        return self._buckets.cached(name)

    async def bucket(self, name: str) -> BucketRecord | None:
        return await self._buckets.get(name)

    async def list_buckets(
        self, tenant_id: int, *, prefix: str = "", after: str = "", limit: int = 1000
    ) -> list[BucketRecord]:
        return await self._readers.submit(_load_buckets, tenant_id, prefix, after, limit)

    async def bucket_ids(self, tenant_id: int) -> list[int]:
        """Return the IDs of the tenant's buckets in this region."""
        return await self._readers.submit(bucket_ids_of, tenant_id, self._regional.region)

    async def find_tenants(self, names: Collection[str]) -> Mapping[str, str]:
        return await self._readers.submit(tenants.find, names)

    # Writes

    async def create_bucket(
        self,
        *,
        name: str,
        tenant_id: int,
        region: str,
        object_lock: bool,
        documents: Mapping[DocumentKind, str] = EMPTY_DOCUMENTS,
        actor: str,
    ) -> BucketRecord:
        def create() -> BucketRecord:
            row = buckets.create(
                name,
                tenant_id=tenant_id,
                region=region,
                object_lock=object_lock,
                documents=documents,
                origin=AuditOrigin(actor),
                regional=self._regional,
            )
            return _bucket_record(row)

        try:
            return await self._writers.submit(create)
        finally:
            self._buckets.drop(name)

    async def delete_bucket(self, bucket: BucketRecord, *, actor: str) -> None:
        def delete() -> None:
            buckets.delete(_row_of(bucket), origin=AuditOrigin(actor), regional=self._regional)

        try:
            await self._writers.submit(delete)
        finally:
            self._buckets.drop(bucket.name)

    async def set_public_read(self, bucket: BucketRecord, *, allowed: bool, actor: str) -> BucketRecord:
        return await self._change(
            bucket, lambda row: buckets.set_public_access(row, allowed=allowed, origin=AuditOrigin(actor))
        )

    async def enable_object_lock(self, bucket: BucketRecord, *, actor: str) -> BucketRecord:
        return await self._change(bucket, lambda row: buckets.enable_object_lock(row, origin=AuditOrigin(actor)))

    async def audit(
        self, bucket: BucketRecord, key: str, action: str, after: Mapping[str, object], *, actor: str
    ) -> None:
        def record() -> None:
            with transaction.atomic():
                audit.record(AuditOrigin(actor), action, f"{bucket.name}/{key}", tenant=bucket.tenant_name, after=after)

        await self._writers.submit(record)

    async def _change(self, bucket: BucketRecord, service: Callable[[Bucket], Bucket]) -> BucketRecord:
        try:
            return await self._writers.submit(lambda: _bucket_record(service(_row_of(bucket))))
        finally:
            self._buckets.drop(bucket.name)

    # Configuration documents of buckets

    async def document(self, bucket: BucketRecord, kind: DocumentKind) -> str | None:
        return await self._documents.get(_document_key(bucket, kind)) if kind in bucket.documents else None

    async def read_document(self, bucket: BucketRecord, kind: DocumentKind, name: str = "") -> str | None:
        return await self._readers.submit(bucket_documents.get, bucket.id, kind, name)

    async def list_documents(
        self, bucket: BucketRecord, kind: DocumentKind, *, after: str = "", limit: int = 100
    ) -> list[tuple[str, str]]:
        return await self._readers.submit(bucket_documents.page, bucket.id, kind, after, limit)

    async def put_document(
        self, bucket: BucketRecord, kind: DocumentKind, text: str | None, *, name: str = "", actor: str
    ) -> None:
        await self._change(
            bucket, lambda row: bucket_documents.put(row, kind, text, name=name, origin=AuditOrigin(actor))
        )

    async def change_document(
        self, bucket: BucketRecord, kind: DocumentKind, new_text: Callable[[str | None], str | None], *, actor: str
    ) -> None:
        await self._change(bucket, lambda row: bucket_documents.change(row, kind, new_text, origin=AuditOrigin(actor)))

    # Encryption keys

    async def encryption_key(self, tenant_id: int, reference: str) -> NamedKey | None:
        key = None if "\0" in reference else await self._encryption_keys.get(f"{tenant_id}/{reference}")
        return await self._vault_keys.unwrap(key) if key is not None and key.vault_key and key.enabled else key

    async def ensure_encryption_key(self, tenant_id: int, name: str, *, actor: str) -> NamedKey | None:
        try:
            await self._writers.submit(
                lambda: encryption_keys.ensure(tenant_id, name, key_ring=self._key_ring, origin=AuditOrigin(actor))
            )
        finally:
            self._encryption_keys.drop(f"{tenant_id}/{name}")
        return await self.encryption_key(tenant_id, name)

    # Invalidation

    def forget(self, kind: str, key: str) -> None:
        """Invalidate the cache entries that a change affects, so that the next lookup reads the database."""
        match kind:
            case InvalidationKind.BUCKET:
                self._buckets.drop(key)
            case InvalidationKind.CREDENTIAL:
                self._credentials.drop(key)
            case InvalidationKind.APP:
                self._apps.drop(key)
                self._credentials.drop_where(lambda credential: str(credential.principal.app_id) == key)
            case InvalidationKind.TENANT:
                self._apps.drop_where(lambda app: str(app.tenant_id) == key)
                self._credentials.drop_where(lambda credential: str(credential.principal.tenant_id) == key)
                self._roles.drop_where(lambda role: str(role.tenant_id) == key)
                self._buckets.drop_where(lambda bucket: str(bucket.tenant_id) == key)
            case InvalidationKind.ENCRYPTION_KEY:
                self._encryption_keys.drop_where(lambda found: str(found.tenant_id) == key)
            case InvalidationKind.TRACE:
                pass  # Trace notifications affect no cache.
            case _:  # This includes the unknown kinds that a newer version can send during a rolling upgrade.
                self.invalidate_all()

    def invalidate_all(self) -> None:
        self._credentials.clear()
        self._roles.clear()
        self._apps.clear()
        self._buckets.clear()
        self._encryption_keys.clear()

    def on_listener_connected(self) -> None:
        """Restore the full cache lifetime once change notifications arrive, and clear entries that may be stale."""
        self.invalidate_all()
        self._credentials.cap_age(float("inf"))
        self._roles.cap_age(float("inf"))
        self._apps.cap_age(float("inf"))
        self._buckets.cap_age(float("inf"))
        self._encryption_keys.cap_age(float("inf"))

    def on_listener_disconnected(self) -> None:
        """Clear the caches and shorten their lifetime, which bounds staleness while notifications may be missed."""
        self.invalidate_all()
        self._credentials.cap_age(DISCONNECTED_TTL_SECONDS)
        self._roles.cap_age(DISCONNECTED_TTL_SECONDS)
        self._apps.cap_age(DISCONNECTED_TTL_SECONDS)
        self._buckets.cap_age(DISCONNECTED_TTL_SECONDS)
        self._encryption_keys.cap_age(DISCONNECTED_TTL_SECONDS)


def _unless_expired(credential: Credential) -> Credential | None:
    """Check the expiry at each use, because no invalidation announces it."""
    account = credential.principal.service_account
    expires = None if account is None else account.expires_epoch_seconds
    return credential if expires is None or time.time() < expires else None


@read_snapshot()
def _load_credential(access_key: str, key_ring: KeyRing, accountless_tenant: str) -> Credential | None:
    row = (
        CredentialRow.objects.select_related("app__tenant", "app__boundary")
        .filter(access_key=access_key, enabled=True, app__enabled=True, app__tenant__enabled=True)
        .first()
    )
    if row is None:
        return None
    principal = credential_principal(row, accountless_tenant=accountless_tenant)
    return Credential(access_key, credentials.decrypt_secret(row, key_ring=key_ring), principal)


def _visible_buckets() -> QuerySet[Bucket]:
    rows = Bucket.objects.select_related("tenant", "region").prefetch_related(_DOCUMENT_KINDS)
    return rows.filter(state__in=_VISIBLE)


def load_bucket(name: str) -> BucketRecord | None:
    """Load a bucket from the database in the calling thread, bypassing the cache."""
    row = _visible_buckets().filter(name=name).first()
    return None if row is None else _bucket_record(row)


def _load_bucket_by_id(bucket_id: int) -> BucketRecord | None:
    row = _visible_buckets().filter(pk=bucket_id).first()
    return None if row is None else _bucket_record(row)


def bucket_ids_of(tenant_id: int, region: str) -> list[int]:
    return list(Bucket.objects.filter(tenant_id=tenant_id, region__name=region).values_list("id", flat=True))


def _load_buckets(tenant_id: int, prefix: str, after: str, limit: int) -> list[BucketRecord]:
    rows = _visible_buckets().filter(tenant_id=tenant_id)
    if prefix:
        rows = rows.filter(name__startswith=prefix)
    if after:
        rows = rows.filter(name__gt=after)
    return [_bucket_record(row) for row in rows.order_by("name")[:limit]]


def first_with_document(
    region: str, kind: DocumentKind, *, from_id: int, changed_since: datetime | None = None
) -> tuple[BucketRecord, str] | None:
    """Return the region's first bucket from ID `from_id` onwards that has this document, with the document's text.

    This is for background jobs. It runs in the calling thread and bypasses the cache.
    """
    documents = BucketDocument.objects.filter(
        kind=kind, bucket_id__gte=from_id, bucket__region__name=region, bucket__state__in=_VISIBLE
    )
    if changed_since is not None:
        documents = documents.filter(changed_at__gte=changed_since)
    found = documents.select_related("bucket__tenant", "bucket__region").order_by("bucket_id").first()
    return None if found is None else (_bucket_record(found.bucket), found.text)


def bucket_records_with(kind: DocumentKind, bucket_ids: Collection[int]) -> list[tuple[BucketRecord, str]]:
    """Return the given buckets that have this document, each with its text. This blocks and bypasses the cache."""
    documents = BucketDocument.objects.filter(kind=kind, bucket_id__in=bucket_ids, bucket__state__in=_VISIBLE)
    found = documents.select_related("bucket__tenant", "bucket__region")
    return [(_bucket_record(document.bucket), document.text) for document in found]


def _bucket_record(row: Bucket) -> BucketRecord:
    return BucketRecord(
        id=row.pk,
        name=row.name,
        tenant_id=row.tenant_id,
        tenant_name=row.tenant.name,
        region=row.region.name,
        created_at=row.created_at,
        public_read=row.public_read,
        object_lock=row.object_lock,
        documents=frozenset(_KIND_OF[document.kind] for document in row.documents.all() if document.kind in _KIND_OF),
        generation=row.generation,
        quotas=quotas_of(row),
        rates=rates_of(row.tenant),
        profile=parse_profile(row.profile) if row.profile else None,
        compression=None if row.compression == BucketCompression.DEFAULT else row.compression == BucketCompression.ON,
    )


def _document_key(bucket: BucketRecord, kind: DocumentKind) -> str:
    """Return a document's cache key. It includes the bucket's generation, so entries never need invalidation."""
    return f"{bucket.id}/{bucket.generation}/{kind}"


def _load_document(key: str) -> str | None:
    bucket_id, _, kind = key.split("/")
    return bucket_documents.get(int(bucket_id), DocumentKind(kind))


def _load_encryption_key(key: str, key_ring: KeyRing) -> NamedKey | None:
    tenant_id, _, reference = key.partition("/")
    return encryption_keys.find(int(tenant_id), reference, key_ring=key_ring)


def _row_of(bucket: BucketRecord) -> Bucket:
    row = Bucket.objects.filter(pk=bucket.id).first()
    if row is None:
        raise NoSuchBucket(bucket.name)
    return row
