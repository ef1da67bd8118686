"""Lists and reads the objects of an export's source with the storage engine."""

from __future__ import annotations

import asyncio
from bisect import bisect_left
from collections.abc import AsyncIterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import asdict
from pathlib import Path
from typing import Any, Final

from anvil_durability.databases.db_router import REGIONAL_ALIAS
from anvil_durability.databases.in_thread import in_thread
from anvil_durability.export.source import ExportSource
from control.directory.vault_keys import VaultKeyCache
from control.services.accounts import encryption_keys
from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.objects import ObjectVersion
from dataplane.contracts.pages import ListedVersion
from dataplane.contracts.seals import NamedKey
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import KeyRing
from dataplane.crypto.vault import VaultTransit
from dataplane.errors import BrokenLink, CustomerKeyNeeded, MarkerNotAllowed, NamedKeyMissing, NoSuchKey, NoSuchVersion
from dataplane.metadata.database.pool import MetadataPool
from dataplane.metadata.store import MetadataStore
from dataplane.objects.get import GetService
from dataplane.objects.reader import ObjectReader
from dataplane.objects.sse import SealService
from dataplane.shards.store.files import StoreDirectory
from dataplane.tiers.retries import FAIL_FAST
from dataplane.tiers.store import TierStore
from dataplane.transport.local import LocalTransport
from s3gateway.http.headers import parse_version_id
from s3gateway.operations.links import is_link, target_name

_POOL_SIZE: Final = 4
_STATEMENT_SECONDS: Final = 600.0
_VAULT_KEYS: Final = 1000


@asynccontextmanager
async def open_objects(source: ExportSource, ring: KeyRing, vault: VaultTransit | None) -> AsyncIterator[SourceObjects]:
    async with AsyncExitStack() as stack:
        metadata = MetadataStore(
            source.urls[REGIONAL_ALIAS], pool_size=_POOL_SIZE, statement_seconds=_STATEMENT_SECONDS
        )
        stack.push_async_callback(metadata.close)
        transport = LocalTransport(
            [(each, StoreDirectory(each.number, Path(each.path), each.id)) for each in source.stores]
        )
        stack.callback(transport.close)
        tiers, vault_keys = TierStore(metadata.pool, ring, FAIL_FAST), VaultKeyCache(vault, capacity=_VAULT_KEYS)
        stack.push_async_callback(tiers.close)
        stack.callback(vault_keys.close)
        await metadata.open()
        envelope = Envelope(ring)
        reader = ObjectReader(metadata, GetService(metadata, source.open_reader(transport, envelope, tiers), envelope))
        yield SourceObjects(source, metadata.pool, reader, ring, vault_keys)


class SourceObjects:
    def __init__(
        self, source: ExportSource, pool: MetadataPool, reader: ObjectReader, ring: KeyRing, vault_keys: VaultKeyCache
    ) -> None:
        self.pool = pool
        self.reader = reader
        self._verify = source.verify
        self._ring = ring
        self._seals = SealService(Envelope(ring).object_keys)
        self._vault_keys = vault_keys
        self._named_keys: dict[tuple[int, str], NamedKey | None] = {}

    async def pages(self, bucket: BucketRecord, prefix: str) -> AsyncIterator[tuple[Sequence[ListedVersion], set[str]]]:
        """Yield all versions page by page, with the keys that are also the folder of another current object."""
        after_key, after_id = "", None
        while True:
            page = await self.reader.list_versions(
                bucket, prefix=prefix, after_key=after_key, after_version_id=after_id
            )
            keys = [each.key for each in page.versions if each.is_current and not each.delete_marker]
            folders = set()
            for key in keys:
                following = keys[(position := bisect_left(keys, f"{key}/")) : position + 1]
                if not following and page.next_key is not None:
                    listed = await self.reader.list_objects(bucket, prefix=f"{key}/", limit=1)
                    following = [each.key for each in listed.objects]
                if following and following[0].startswith(f"{key}/") and not key.endswith("/"):
                    folders.add(key)
            yield page.versions, folders
            if page.next_key is None:
                return
            after_key, after_id = page.next_key, page.next_version_id

    async def link_target(self, bucket: BucketRecord, listed: ListedVersion) -> ObjectVersion | None:
        """Return the opened target if the version is a link. Raises `BrokenLink`, and the errors of `open`."""
        if listed.size or listed.delete_marker:
            return None
        link = await self.reader.head(bucket, listed.key, version_to_read(listed))
        if not is_link(link):
            return None
        key, version_text = target_name(bucket.name, link.key, link.user_metadata)
        try:
            target = await self.open(bucket, key, version_text and parse_version_id(version_text))
        except NoSuchKey, NoSuchVersion, MarkerNotAllowed:
            raise BrokenLink(link.key, key, "does not exist") from None
        if is_link(target):
            raise BrokenLink(link.key, key, "is a link itself")
        return target

    async def open(self, bucket: BucketRecord, key: str, version_id: str | None = None) -> ObjectVersion:
        """Return a version that `reader` can read. Raises `DomainError` or `BackupFailed`."""
        version = await self.reader.open(bucket, key, version_id)
        if version.seal is not None:
            if not version.seal.holder_key:
                raise CustomerKeyNeeded(key)
            version = self._seals.unlock(version, await self._named_key(bucket.tenant_id, version.seal.holder_key))
        if self._verify is not None and (version.blob or version.parts):
            await asyncio.to_thread(self._verify, version)
        return version

    async def _named_key(self, tenant_id: int, arn: str) -> NamedKey:
        if (tenant_id, arn) not in self._named_keys:
            reference = arn.rpartition("/")[2]
            found = await in_thread(lambda: encryption_keys.find(tenant_id, reference, key_ring=self._ring))
            self._named_keys[tenant_id, arn] = found
        if (key := self._named_keys[tenant_id, arn]) is None:
            raise NamedKeyMissing(arn)
        return await self._vault_keys.unwrap(key) if key.vault_key else key


def version_to_read(listed: ListedVersion) -> str | None:
    return None if listed.is_current else listed.version_id


def describe_version(bucket: str, listed: ListedVersion, version: ObjectVersion | None) -> dict[str, Any]:
    """Return the content of a metadata file. A delete marker has no `version`."""
    fields: dict[str, Any] = {
        "bucket": bucket,
        "key": listed.key,
        "version_id": listed.version_id or "null",
        "is_latest": listed.is_current,
        "is_delete_marker": listed.delete_marker,
        "last_modified": listed.last_modified.isoformat(),
    }
    if version is None:
        return fields
    checksum, until = version.checksum, version.retain_until
    return fields | {
        "size": version.size,
        "etag": version.etag,
        "checksum": checksum
        and {"algorithm": checksum.algorithm.value, "type": checksum.type.value, "value": checksum.value},
        "storage_class": version.storage_class,
        "headers": {name: value for name, value in asdict(version.headers).items() if value},
        "metadata": dict(version.user_metadata),
        "tags": dict(version.tags),
        "retention": until and {"mode": version.lock_mode, "until": until.isoformat()},
        "legal_hold": bool(version.legal_hold),
    }
