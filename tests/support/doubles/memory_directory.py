"""An in-memory `dataplane.ports.Directory` whose credentials and buckets are set by the test."""

from __future__ import annotations

import uuid
from collections.abc import Callable, Collection, Mapping
from dataclasses import replace
from datetime import UTC, datetime
from itertools import count

from dataplane.contracts.buckets import EMPTY_DOCUMENTS, BucketRecord, DocumentKind, ListedBucket
from dataplane.contracts.principals import Credential, Grant, Principal
from dataplane.contracts.seals import NamedKey
from dataplane.errors import (
    BucketAlreadyExists,
    BucketAlreadyOwnedByYou,
    BucketNotEmpty,
    InvalidToken,
    NoSuchBucket,
)

EVERYTHING = (Grant("*", "*"),)


class MemoryDirectory:
    """`occupied` holds ids of buckets that refuse to be deleted. `slow`: nothing is cached, every look-up awaits."""

    def __init__(self, *, slow: bool = False) -> None:
        self.slow = slow
        self.credentials: dict[str, Credential] = {}
        self.sessions: dict[str, Credential] = {}
        """By session token."""
        self.buckets: dict[str, BucketRecord] = {}
        self.occupied: set[int] = set()
        self.actors: list[str] = []
        self.documents: dict[tuple[int, DocumentKind, str], str] = {}
        self.encryption_keys: list[NamedKey] = []
        self._ids = count(1)

    def add_app(
        self,
        access_key: str,
        secret_key: str,
        *,
        tenant_id: int = 1,
        tenant_name: str = "acme",
        app_name: str = "app",
        grants: tuple[Grant, ...] = EVERYTHING,
    ) -> Credential:
        principal = Principal(tenant_id, tenant_name, next(self._ids), app_name, access_key, grants)
        credential = self.credentials[access_key] = Credential(access_key, secret_key, principal)
        return credential

    def add_bucket(
        self,
        name: str,
        *,
        tenant_id: int = 1,
        tenant_name: str = "acme",
        region: str = "us-east-1",
        public_read: bool = False,
        object_lock: bool = False,
    ) -> BucketRecord:
        bucket = self.buckets[name] = BucketRecord(
            next(self._ids), name, tenant_id, tenant_name, region, datetime.now(UTC), public_read, object_lock
        )
        return bucket

    async def encryption_key(self, tenant_id: int, reference: str) -> NamedKey | None:
        keys = [key for key in self.encryption_keys if key.tenant_id == tenant_id]
        return next((key for key in keys if reference in (key.id, key.name)), None)

    async def ensure_encryption_key(self, tenant_id: int, name: str, *, actor: str) -> NamedKey | None:
        self.actors.append(actor)
        if await self.encryption_key(tenant_id, name) is None:
            self.encryption_keys.append(NamedKey(str(uuid.uuid4()), name, tenant_id, True, "1", {"1": bytes(32)}))
        return await self.encryption_key(tenant_id, name)

    def cached_credential(self, access_key: str) -> Credential | None:
        return None if self.slow else self.credentials.get(access_key)

    async def credential(self, access_key: str) -> Credential | None:
        return self.credentials.get(access_key)

    async def session(self, access_key: str, token: str) -> Credential | None:
        credential = self.sessions.get(token)
        if credential is None or credential.access_key != access_key:
            raise InvalidToken("it is none of this directory")
        return credential

    def cached_bucket(self, name: str) -> BucketRecord | None:
        return None if self.slow else self.buckets.get(name)

    async def bucket(self, name: str) -> BucketRecord | None:
        return self.buckets.get(name)

    async def list_buckets(
        self, tenant_id: int, *, prefix: str = "", after: str = "", limit: int = 1000
    ) -> list[BucketRecord]:
        names = sorted(
            name
            for name, bucket in self.buckets.items()
            if bucket.tenant_id == tenant_id and name.startswith(prefix) and name > after
        )
        return [self.buckets[name] for name in names[:limit]]

    async def list_bucket_names(self, tenant_id: int, *, prefix: str, after: str, limit: int) -> list[ListedBucket]:
        page = await self.list_buckets(tenant_id, prefix=prefix, after=after, limit=limit)
        return [ListedBucket(bucket.name, bucket.region, bucket.created_at) for bucket in page]

    async def update_vector_policies(self, caller: Principal) -> None:
        """There is only one region."""

    async def find_tenants(self, names: Collection[str]) -> Mapping[str, str]:
        """Every tenant that has an app; its address is `NAME@example.com`."""
        known = {credential.principal.tenant_name for credential in self.credentials.values()}
        found = {name: name.removesuffix("@example.com") for name in names}
        return {name: tenant for name, tenant in found.items() if tenant in known}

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
        existing = self.buckets.get(name)
        if existing is not None:
            raise (BucketAlreadyOwnedByYou if existing.tenant_id == tenant_id else BucketAlreadyExists)(name)
        self.actors.append(actor)
        tenant_name = next(
            (c.principal.tenant_name for c in self.credentials.values() if c.principal.tenant_id == tenant_id), "acme"
        )
        bucket = self.add_bucket(
            name, tenant_id=tenant_id, tenant_name=tenant_name, region=region, object_lock=object_lock
        )
        for kind, text in documents.items():
            await self.put_document(bucket, kind, text, actor=actor)
        return self.buckets[name]

    async def delete_bucket(self, bucket: BucketRecord, *, actor: str) -> None:
        if bucket.name not in self.buckets:
            raise NoSuchBucket(bucket.name)
        if bucket.id in self.occupied:
            raise BucketNotEmpty(bucket.name)
        self.actors.append(actor)
        del self.buckets[bucket.name]

    async def set_public_read(self, bucket: BucketRecord, *, allowed: bool, actor: str) -> BucketRecord:
        self.actors.append(actor)
        changed = self.buckets[bucket.name] = replace(bucket, public_read=allowed)
        return changed

    async def require_changeable(self) -> None:
        pass

    async def enable_object_lock(self, bucket: BucketRecord, *, actor: str) -> BucketRecord:
        self.actors.append(actor)
        changed = self.buckets[bucket.name] = replace(bucket, object_lock=True)
        return changed

    async def audit(
        self, bucket: BucketRecord, key: str, action: str, after: Mapping[str, object], *, actor: str
    ) -> None:
        self.actors.append(actor)

    async def document(self, bucket: BucketRecord, kind: DocumentKind) -> str | None:
        return self.documents.get((bucket.id, kind, ""))

    async def read_document(self, bucket: BucketRecord, kind: DocumentKind, name: str = "") -> str | None:
        return self.documents.get((bucket.id, kind, name))

    async def list_documents(
        self, bucket: BucketRecord, kind: DocumentKind, *, after: str = "", limit: int = 100
    ) -> list[tuple[str, str]]:
        found = [(name, text) for (of, known, name), text in self.documents.items() if (of, known) == (bucket.id, kind)]
        return sorted(item for item in found if item[0] > after)[:limit]

    async def put_document(
        self, bucket: BucketRecord, kind: DocumentKind, text: str | None, *, name: str = "", actor: str
    ) -> None:
        self.actors.append(actor)
        if text is None:
            self.documents.pop((bucket.id, kind, name), None)
        else:
            self.documents[bucket.id, kind, name] = text
        kinds = frozenset(known for bucket_id, known, _ in self.documents if bucket_id == bucket.id)
        self.buckets[bucket.name] = replace(bucket, documents=kinds, generation=bucket.generation + 1)

    async def change_document(
        self, bucket: BucketRecord, kind: DocumentKind, new_text: Callable[[str | None], str | None], *, actor: str
    ) -> None:
        await self.put_document(bucket, kind, new_text(self.documents.get((bucket.id, kind, ""))), actor=actor)
