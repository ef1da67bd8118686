"""Implements `dataplane.ports.Directory`, the data plane's view of the global database.

Reads are cached (see `lookup_cache`), and `control/directory/invalidation.py` invalidates entries through `forget`. The
ORM is synchronous, so queries run in two small thread pools, which keeps reads from waiting behind slow writes.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Collection, Mapping, Sequence
from datetime import datetime
from functools import partial
from typing import Any

from django.db import transaction
from django.db.models import Q

from control.deployment import RegionalServices
from control.directory.batch_loader import BatchLoader
from control.directory.bucket_records import (
    VISIBLE,
    bucket_record,
    list_buckets,
    load_bucket_ids,
    load_buckets,
    load_buckets_by_id,
)
from control.directory.current_reads import CurrentReads
from control.directory.identities import (
    is_administrator,
    load_administrator,
    load_apps,
    load_console_user,
    load_credentials,
    load_external_source,
    load_roles,
)
from control.directory.lookup_cache import LookupCache
from control.directory.orm_threads import OrmThreadPool
from control.directory.sessions import SessionResolver
from control.directory.standby_threads import StandbyThreadPool
from control.directory.vault_keys import VaultKeyCache
from control.global_copy.link import LINK
from control.global_copy.source import Source, using
from control.models import Bucket, BucketDocument
from control.services import audit
from control.services.accounts import encryption_keys, key_deletion, tenants
from control.services.buckets import bucket_documents, buckets
from control.services.invalidations import InvalidationKind
from control.services.lookup import get_region
from control.services.names import stored_policies
from control.services.origin import AuditOrigin
from control.usage import holdings
from dataplane.contracts.buckets import EMPTY_DOCUMENTS, BucketRecord, DocumentKind, ListedBucket
from dataplane.contracts.identity import SessionSource
from dataplane.contracts.principals import Credential, Principal
from dataplane.contracts.seals import NamedKey
from dataplane.contracts.tenant_limits import QuotaUsage, TenantShare
from dataplane.crypto.keys import KeyRing
from dataplane.crypto.vault import VaultTransit
from dataplane.errors import Conflict, MetadataUnavailable
from dataplane.metadata.database.replica import DatabaseReader
from dataplane.runtime.clock import uptime
from dataplane.runtime.sized_cache import SizedCache

CAPACITY_BYTES = 4 << 20
"""The default memory of the caches. A worker sets it according to its node's memory."""
_SESSION_SHARE = 8
"""Sessions have this fraction of the memory to themselves, because any client can create many of them."""
_BYTES_PER_VAULT_KEY = 4 << 10
"""One key that Vault has unwrapped is cached for this much capacity. A key has a few versions of 32 bytes each."""
TTL_SECONDS = 300.0
NEGATIVE_TTL_SECONDS = 5.0
TRUST_SECONDS = 3.0
"""The time for which the caches are used after the listener last proved that it had missed no change."""
READ_THREADS = 4
WRITE_THREADS = 4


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
        capacity_bytes: int = CAPACITY_BYTES,
        prepare: bool = False,
        accountless_tenant: str = "",
        standby: dict[str, Any] | None = None,
        clock: Callable[[], float] = uptime,
        threads: OrmThreadPool | None = None,
        reader: DatabaseReader | None = None,
    ) -> None:
        """Create the caches and thread pools. `accountless_tenant` is the tenant whose ARNs have no account.

        `standby` has Django's settings for the database that answers reads during a failover. `threads` replaces the
        thread pools. `prepare` allows prepared statements. `reader` is a faster way to the global database.
        """
        self._key_ring = key_ring
        self._regional = regional
        self._prepare = prepare
        self._link_switches = LINK.switches
        # Only a region that runs the global database has a standby. It cannot be replaced, and the check could wait.
        self._load_buckets = load_buckets if standby else partial(_load_buckets_if_current, regional=regional)
        readers = threads or OrmThreadPool("directory-read", READ_THREADS, repeatable=True)
        self._readers = readers if standby is None else StandbyThreadPool(readers, standby)
        self._writers = threads or OrmThreadPool("directory-write", WRITE_THREADS, repeatable=False)
        self._credential_loader = self._loader("credentials", load_credentials, key_ring, accountless_tenant)
        self._app_loader = self._loader("apps", load_apps, accountless_tenant)
        self._role_loader = self._loader("roles", load_roles, accountless_tenant)
        self._current = CurrentReads(self._readers, reader, prepare=prepare)
        self._load_administrator = partial(load_administrator, accountless_tenant=accountless_tenant)
        session_bytes = capacity_bytes // _SESSION_SHARE
        cache: Callable[..., LookupCache[Any]] = partial(
            LookupCache,
            memory=SizedCache(capacity_bytes - session_bytes),
            ttl_seconds=ttl_seconds,
            negative_ttl_seconds=negative_ttl_seconds,
            clock=clock,
        )
        self._create_caches(cache)
        self._sessions = self._session_resolver(cache, session_bytes)
        self._vault_keys = VaultKeyCache(vault, capacity=capacity_bytes // _BYTES_PER_VAULT_KEY)

    def _loader(self, what: str, load: Callable[..., Mapping[str, Any]], *arguments: object) -> BatchLoader[Any]:
        prepared = partial(load, prepare=self._prepare)
        return BatchLoader(what, lambda keys: self._readers.submit(prepared, keys, *arguments))

    def _create_caches(self, cache: Callable[..., LookupCache[Any]]) -> None:
        self._credentials: LookupCache[Credential] = cache(
            "credentials", self._credential_loader.start, groups_of=_credential_groups
        )
        self._roles: LookupCache[Principal] = cache("roles", self._role_loader.start, groups_of=_tenant_group)
        self._apps: LookupCache[Principal] = cache("apps", self._app_loader.start, groups_of=_tenant_group)
        self._buckets: LookupCache[BucketRecord] = cache(
            "buckets", self._loader("buckets", self._load_buckets).start, groups_of=_tenant_group
        )
        self._bucket_ids: LookupCache[list[int]] = cache(
            "bucket IDs", self._loader("bucket IDs", load_bucket_ids, self._regional.region).start
        )
        # Reports are not announced, so these entries always expire within a second.
        self._held_elsewhere: LookupCache[QuotaUsage] = cache(
            "usage elsewhere", partial(self._readers.submit, _held_elsewhere, self._regional.region)
        )
        self._documents: LookupCache[tuple[str, str]] = cache(
            "documents", partial(self._readers.submit, _load_document), groups_of=lambda found: found[:1]
        )
        self._encryption_keys: LookupCache[NamedKey] = cache(
            "encryption keys",
            lambda key: self._readers.submit(_load_encryption_key, key, self._key_ring),
            groups_of=_tenant_group,
        )
        self._rewritten_for: LookupCache[str] = cache(
            "vector policies",
            partial(self._readers.submit, _finish_rewrites, self._regional),
            groups_of=lambda tenant_id: (tenant_id,),
        )
        self._notified_caches: tuple[LookupCache[Any], ...] = (
            self._credentials, self._roles, self._apps, self._buckets, self._bucket_ids, self._documents,
            self._encryption_keys, self._rewritten_for,
        )  # fmt: skip

    def _session_resolver(self, cache: Callable[..., LookupCache[Any]], capacity_bytes: int) -> SessionResolver:
        # Changes of people and providers are not announced, so these entries always expire within a second.
        users = cache("console users", partial(self._readers.submit, load_console_user))
        external = cache("external identities", partial(self._readers.submit, load_external_source))
        return SessionResolver(
            self._key_ring,
            self.credential,
            self._roles.get,
            users.get,
            self._apps.get,
            external=external.get,
            administrator=cache("administrators", partial(self._readers.submit, self._load_administrator)).get,
            capacity_bytes=capacity_bytes,
            region_names=(*self._regional.former_names, self._regional.region),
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
        found = await self._credentials.get(access_key)
        return None if found is None else _unless_expired(found)

    async def session(self, access_key: str, token: str) -> Credential | None:
        return await self._sessions.find(access_key, token)

    async def has_access(self, source: SessionSource) -> bool:
        return await self._sessions.has_access(source)

    async def is_administrator(self, user_id: int, tenant_id: int) -> bool:
        return await self._readers.submit(is_administrator, user_id, tenant_id)

    async def administrator(self, tenant_id: int) -> Principal | None:
        return await self._readers.submit(self._load_administrator, str(tenant_id))

    async def app(self, app_id: int) -> Principal | None:
        """Return the app with its rights, bypassing the cache. None means that it or its tenant is gone or disabled."""
        return await asyncio.shield(self._app_loader.start(str(app_id)))

    async def key_principal(self, access_key: str) -> Principal | None:
        """Return the principal of a usable access key, bypassing the cache."""
        found = await asyncio.shield(self._credential_loader.start(access_key))
        return None if found is None or _unless_expired(found) is None else found.principal

    async def role(self, role_id: int) -> Principal | None:
        return await asyncio.shield(self._role_loader.start(str(role_id)))

    async def bucket_by_id(self, bucket_id: int) -> BucketRecord | None:
        """Return the bucket from the database, bypassing the cache."""
        return (await self._readers.submit(partial(load_buckets_by_id, prepare=self._prepare), [bucket_id])).get(
            bucket_id
        )

    def cached_bucket(self, name: str) -> BucketRecord | None:
        return self._buckets.cached(name)

    async def bucket(self, name: str) -> BucketRecord | None:
        return await self._buckets.get(name)

    async def list_buckets(
        self, tenant_id: int, *, prefix: str = "", after: str = "", limit: int = 1000
    ) -> list[BucketRecord]:
        return await self._readers.submit(list_buckets, tenant_id, prefix, after, limit)

    async def list_bucket_names(self, tenant_id: int, *, prefix: str, after: str, limit: int) -> list[ListedBucket]:
        return await self._current.buckets(tenant_id, prefix, after, limit)

    async def bucket_ids(self, tenant_id: int) -> list[int]:
        """Return the IDs of the tenant's buckets in this region."""
        return list(await self._bucket_ids.get(str(tenant_id)) or ())

    async def tenant_share(self, tenant_id: int) -> TenantShare:
        elsewhere = await self._held_elsewhere.get(str(tenant_id))
        assert elsewhere is not None, "every tenant has a value"
        return TenantShare(await self.bucket_ids(tenant_id), elsewhere)

    async def find_tenants(self, names: Collection[str]) -> Mapping[str, str]:
        return await self._readers.submit(tenants.find, names)

    # Writes

    async def update_vector_policies(self, caller: Principal) -> None:
        # A new holder of a name has a key of its own, so it cannot get ahead of the invalidation.
        await self._rewritten_for.get(f"{caller.tenant_id}/{caller.kind}/{caller.app_id}")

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
            return bucket_record(row, [kind.value for kind in documents])

        try:
            return await self._writers.submit(create)
        finally:
            self._forget_bucket(name)

    async def delete_bucket(self, bucket: BucketRecord, *, actor: str) -> None:
        await self._change(bucket, partial(buckets.delete, origin=AuditOrigin(actor), regional=self._regional))

    async def set_public_read(self, bucket: BucketRecord, *, allowed: bool, actor: str) -> BucketRecord:
        return await self._change(
            bucket,
            lambda row: bucket_record(buckets.set_public_access(row, allowed=allowed, origin=AuditOrigin(actor))),
        )

    async def require_changeable(self) -> None:
        await self._writers.submit(_reach_original)

    async def enable_object_lock(self, bucket: BucketRecord, *, actor: str) -> BucketRecord:
        return await self._change(
            bucket, lambda row: bucket_record(buckets.enable_object_lock(row, origin=AuditOrigin(actor)))
        )

    async def audit(
        self, bucket: BucketRecord, key: str, action: str, after: Mapping[str, object], *, actor: str
    ) -> None:
        def record() -> None:
            with transaction.atomic():
                audit.record(AuditOrigin(actor), action, f"{bucket.name}/{key}", tenant=bucket.tenant_name, after=after)

        await self._writers.submit(record)

    async def _change[R](self, bucket: BucketRecord, service: Callable[[Bucket], R]) -> R:
        try:
            return await self._writers.submit(service, _row_of(bucket))
        finally:
            self._forget_bucket(bucket.name)

    # Configuration documents of buckets

    async def document(self, bucket: BucketRecord, kind: DocumentKind) -> str | None:
        if kind not in bucket.documents:
            return None
        for loaded_kind, text in bucket.loaded_documents:
            if loaded_kind is kind:
                return text
        found = await self._documents.get(f"{bucket.id}/{bucket.generation}/{kind}/{bucket.name}")
        return None if found is None else found[1]

    async def read_document(self, bucket: BucketRecord, kind: DocumentKind, name: str = "") -> str | None:
        """Return the document from the database, because another worker may just have changed it."""
        return await self._current.document(bucket.id, kind, name)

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
                self._forget_bucket(key)
            case InvalidationKind.CREDENTIAL:
                self._credentials.drop(key)
            case InvalidationKind.APP:
                self._apps.drop(key)
                self._credentials.drop_group(f"app {key}")
            case InvalidationKind.TENANT:
                self._apps.drop_group(key)
                self._credentials.drop_group(key)
                self._roles.drop_group(key)
                self._buckets.drop_group(key)
                self._rewritten_for.drop_group(key)
            case InvalidationKind.ENCRYPTION_KEY:
                self._encryption_keys.drop_group(key)
            case InvalidationKind.TRACE:
                pass  # Trace notifications affect no cache.
            case _:  # This includes the unknown kinds that a newer version can send during a rolling upgrade.
                self.invalidate_all()

    def _forget_bucket(self, name: str) -> None:
        self._buckets.drop(name)
        self._documents.drop_group(name)  # A restored bucket can repeat an ID and a generation.
        self._bucket_ids.clear()  # The bucket may be new, and the notice does not name its tenant.

    def invalidate_all(self) -> None:
        for cache in self._notified_caches:
            cache.clear()

    @property
    def is_idle(self) -> bool:
        return all(cache.is_idle for cache in self._notified_caches)

    def on_listener_connected(self) -> None:
        """Clear the entries whose changes were announced before the listener connected."""
        self.invalidate_all()

    def on_listener_current(self, as_of: float) -> None:
        """Extend the trust in the caches, because all changes from before `as_of` have been passed to `forget`."""
        if LINK.is_cut_off or self._link_switches != LINK.switches:  # The copy can lag behind the notifications.
            self._link_switches, as_of = LINK.switches, float("-inf")
            self.invalidate_all()
        for cache in self._notified_caches:
            cache.trust_until(as_of + TRUST_SECONDS)

    def on_listener_disconnected(self) -> None:
        """Clear the caches and shorten their lifetime, which bounds staleness while notifications may be missed."""
        self.invalidate_all()
        self.on_listener_current(float("-inf"))
        LINK.examine_soon()


def _tenant_group(value: Principal | BucketRecord | NamedKey) -> tuple[str]:
    return (str(value.tenant_id),)


def _credential_groups(credential: Credential) -> tuple[str, str]:
    return (*_tenant_group(credential.principal), f"app {credential.principal.app_id}")


def _unless_expired(credential: Credential) -> Credential | None:
    """Check the expiry at each use, because no invalidation announces it."""
    account = credential.principal.service_account
    expires = None if account is None else account.expires_epoch_seconds
    return credential if expires is None or time.time() < expires else None


def load_bucket(name: str) -> BucketRecord | None:
    """Load a bucket from the database in the calling thread, bypassing the cache."""
    return load_buckets([name]).get(name)


def tenant_share_of(tenant_id: int, region: str) -> TenantShare:
    """Look a tenant up in the calling thread, without the cache."""
    key = str(tenant_id)
    return TenantShare(load_bucket_ids([key], region)[key], _held_elsewhere(region, key))


def _held_elsewhere(region: str, tenant_id: str) -> QuotaUsage:
    [held] = holdings.of_tenants([int(tenant_id)], except_region=region).values()
    return QuotaUsage(held.versions, held.bytes)


def documents_of_region(
    region: str, kind: DocumentKind, from_id: int, changed_since: datetime | None, limit: int
) -> list[tuple[int, str, str]]:
    """Return the ID, name and document text of the region's first buckets from `from_id` on that have this document.

    This is for background jobs. It runs in the calling thread and bypasses the cache.
    """
    # PostgreSQL does not carry an inequality across a join. With one bound, each page would read all earlier rows.
    wanted = Q(pk__gte=from_id, documents__bucket_id__gte=from_id, documents__kind=kind)
    if changed_since is not None:
        wanted &= Q(documents__changed_at__gte=changed_since)
    buckets = Bucket.objects.filter(wanted, region__name=region, state__in=VISIBLE)
    return list(buckets.order_by("pk").values_list("pk", "name", "documents__text")[:limit])


def bucket_records_with(kind: DocumentKind, bucket_ids: Collection[int]) -> list[tuple[BucketRecord, str]]:
    """Return the given buckets that have this document, each with its text. This blocks and bypasses the cache."""
    documents = BucketDocument.objects.filter(kind=kind, bucket_id__in=bucket_ids, bucket__state__in=VISIBLE)
    found = documents.select_related("bucket__tenant", "bucket__region")
    return [(bucket_record(document.bucket), document.text) for document in found]


def _load_buckets_if_current(
    names: Sequence[str], *, regional: RegionalServices, prepare: bool
) -> Mapping[str, BucketRecord]:
    """Load buckets, unless they are now served by another site under the name of this node's region."""
    try:
        regional.check_database()
    except Conflict as error:
        raise MetadataUnavailable(str(error)) from error
    return load_buckets(names, prepare=prepare)


def _load_document(key: str) -> tuple[str, str] | None:
    """Return the bucket's name and the text of a document that was not loaded with the bucket."""
    bucket_id, _, kind, bucket_name = key.split("/", 3)
    text = bucket_documents.get(int(bucket_id), DocumentKind(kind))
    return None if text is None else (bucket_name, text)


def _load_encryption_key(key: str, key_ring: KeyRing) -> NamedKey | None:
    tenant_id, _, reference = key.partition("/")
    if (found := encryption_keys.find(int(tenant_id), reference, key_ring=key_ring)) is not None:
        key_deletion.reopen_if_enabled(found)
    return found


def _finish_rewrites(regional: RegionalServices, key: str) -> str:
    # Vector buckets have no global row, so nothing else ends their use when their region is deleted.
    regional.require(get_region(regional.region).name)
    tenant_id = key.partition("/")[0]
    stored_policies.finish_pending_rewrites(int(tenant_id), regional.region)
    return tenant_id


def _reach_original() -> None:
    with using(Source.ORIGINAL):
        Bucket.objects.exists()


def _row_of(bucket: BucketRecord) -> Bucket:
    """Return a reference for the services, which read the row when they lock it, or raise `NoSuchBucket`."""
    return Bucket(pk=bucket.id, name=bucket.name)
