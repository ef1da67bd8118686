"""`ObjectReader` is the half of the engine that changes nothing. Background work gets no more than this."""

from __future__ import annotations

from collections.abc import AsyncGenerator

from dataplane.contracts import BucketRecord, BucketState, ObjectVersion
from dataplane.errors import NoSuchBucket
from dataplane.objects.get import Reading
from dataplane.objects.metadata_port import Metadata
from dataplane.pages import ObjectPage, VersionPage
from dataplane.ports import Portion


class ObjectReader:
    def __init__(self, metadata: Metadata, reading: Reading) -> None:
        self._metadata = metadata
        self._reading = reading

    async def head(self, bucket: BucketRecord, key: str, version_id: str | None = None) -> ObjectVersion:
        """The version without its content: neither inline body nor parts.

        `version_id` None is the current one, "" the null version. Raises `NoSuchKey`, `NoSuchVersion`,
        `MarkerNotAllowed`, `NoSuchBucket`.
        """
        return await self._reading.find(bucket, key, version_id, content=False)

    async def open(
        self, bucket: BucketRecord, key: str, version_id: str | None = None, *, wanted: Portion | None = None
    ) -> ObjectVersion:
        """As `head`, with what `read`, `inline_bytes` and `copy` need.

        `wanted`: only these bytes will be read. It saves looking up the other parts of a multipart object.
        """
        return await self._reading.find(bucket, key, version_id, content=True, wanted=wanted)

    def read(self, version: ObjectVersion, start: int, stop: int) -> AsyncGenerator[bytes | memoryview, None]:
        """The plain bytes [start, stop) of an opened version, verified, in pieces of at most one segment.

        Close the iterator (`aclose`) where it is not read to its end. Let go of a piece before asking for the next,
        which is then decrypted into warm memory. Raises `ObjectDamaged`, `EncryptionKeyMissing`.
        """
        return self._reading.read(version, start, stop)

    async def keep_what_is_read(self) -> None:
        """Lets shards that somebody is reading outlive their object; see `dataplane.objects.long_reads`."""
        await self._reading.under_way.keep()

    def inline_bytes(self, version: ObjectVersion) -> bytes:
        """All plain bytes of an opened version whose `inline` is set; at once, on the loop."""
        return self._reading.inline_bytes(version)

    async def list_objects(
        self, bucket: BucketRecord, *, prefix: str = "", delimiter: str = "", after: str = "", limit: int = 1000
    ) -> ObjectPage:
        return await self._metadata.list_objects(bucket, prefix=prefix, delimiter=delimiter, after=after, limit=limit)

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

    async def bucket_state(self, bucket: BucketRecord) -> BucketState:
        """Raises `NoSuchBucket` where the region does not know it (any more)."""
        state = await self._metadata.bucket_state(bucket.id)
        if state is None or state.deleted:
            raise NoSuchBucket(bucket.name)
        return state
