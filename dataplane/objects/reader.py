"""The read-only part of the storage engine, which is all that background jobs can access directly.

Many methods here and in `ObjectStore` only forward a call. They define what a caller may do: one that held the
metadata store itself could also write, and would bypass the checks of space and quotas.
"""

from __future__ import annotations

from collections.abc import AsyncGenerator, Collection, Sequence

from dataplane.contracts.buckets import BucketRecord, BucketState
from dataplane.contracts.connection import FlowControl
from dataplane.contracts.objects import ObjectVersion
from dataplane.contracts.pages import ObjectPage, UsagePage, VersionPage
from dataplane.errors import NoSuchBucket
from dataplane.objects.download import Download
from dataplane.objects.get import GetService, OnMove
from dataplane.objects.metadata_port import MetadataPort
from dataplane.ports import Portion
from dataplane.runtime.transfer_memory import TransferMemory


class ObjectReader:
    def __init__(self, metadata: MetadataPort, reading: GetService) -> None:
        self._metadata = metadata
        self._reading = reading

    async def head(self, bucket: BucketRecord, key: str, version_id: str | None = None) -> ObjectVersion:
        """Return a version's metadata, without its inline body or parts.

        A `version_id` of None means the current version, and "" the null version. Raises `NoSuchKey`, `NoSuchVersion`,
        `MarkerNotAllowed` or `NoSuchBucket`.
        """
        return await self._reading.find(bucket, key, version_id, content=False)

    async def open(
        self, bucket: BucketRecord, key: str, version_id: str | None = None, *, wanted: Portion | None = None
    ) -> ObjectVersion:
        """Return a version like `head`, including the content that `read`, `inline_bytes` and `copy` need.

        `wanted` is the only range that will be read. It avoids loading the other parts of a multipart object.
        """
        return await self._reading.find(bucket, key, version_id, content=True, wanted=wanted)

    def read(
        self, version: ObjectVersion, start: int, stop: int, on_move: OnMove | None = None
    ) -> AsyncGenerator[bytes | memoryview]:
        """Yield the verified plaintext bytes [start, stop) of an opened version, in pieces of at most one segment.

        Close the iterator with `aclose` if it is not read to the end. Release each piece before requesting the next, so
        that the next is decrypted into warm memory. Raises `ObjectDamaged` or `EncryptionKeyMissing`.
        """
        return self._reading.read(version, start, stop, on_move)

    def download(
        self, version: ObjectVersion, wanted: range, memory: TransferMemory, flow: FlowControl | None
    ) -> Download:
        """Return a stream like `read` for a client, which releases `memory` while that client is not reading."""
        return Download(self.read, self._reading.under_way, version, wanted, memory=memory, flow=flow)

    @property
    def is_reading(self) -> bool:
        return len(self._reading.under_way) > 0

    async def protect_active_reads(self) -> None:
        """Postpone the deletion of shards that are still being read. See `dataplane.objects.long_reads`."""
        await self._reading.under_way.keep()

    def inline_bytes(self, version: ObjectVersion) -> bytes:
        """Return the plaintext of an opened version that is stored inline. This runs directly on the event loop."""
        return self._reading.inline_bytes(version)

    async def list_objects(
        self, bucket: BucketRecord, *, prefix: str = "", delimiter: str = "", after: str = "", limit: int = 1000
    ) -> ObjectPage:
        return await self._metadata.list_objects(bucket, prefix=prefix, delimiter=delimiter, after=after, limit=limit)

    async def folder_usage(
        self, bucket: BucketRecord, *, prefix: str, depth: int, after: str, uploads: bool
    ) -> UsagePage:
        return await self._metadata.folder_usage(bucket, prefix=prefix, depth=depth, after=after, uploads=uploads)

    async def list_versions(
        self,
        bucket: BucketRecord,
        *,
        prefix: str = "",
        delimiter: str = "",
        after_key: str = "",
        after_version_id: str | None = None,
        limit: int = 1000,
    ) -> VersionPage:
        return await self._metadata.list_versions(
            bucket,
            prefix=prefix,
            delimiter=delimiter,
            after_key=after_key,
            after_version_id=after_version_id,
            limit=limit,
        )

    async def tier_names(self) -> Collection[str]:
        return await self._metadata.tier_names()

    async def is_remote(self, version: ObjectVersion) -> bool:
        """Return whether any of a version's data is only on a tier."""
        blob = version.packed.pack if version.packed else version.blob
        if blob is not None:
            return blob.is_remote
        return version.part_count > 0 and await self._metadata.has_remote_part(version)

    async def remote_among(self, bucket: BucketRecord, versions: Sequence[tuple[str, str | None]]) -> list[int]:
        """Return the positions of the (key, version ID) pairs that are remote. The ID None means the current one."""
        return await self._metadata.remote_among(bucket, versions) if versions else []

    async def has_public_versions(self, bucket: BucketRecord) -> bool:
        """Return whether any version in the bucket has a public ACL."""
        return await self._metadata.has_public_versions(bucket.id)

    async def bucket_state(self, bucket: BucketRecord) -> BucketState:
        """Return the bucket's regional state. Raises `NoSuchBucket` if it is unknown in this region or deleted."""
        state = await self._metadata.bucket_state(bucket.id)
        if state is None or state.deleted:
            raise NoSuchBucket(bucket.name)
        return state
