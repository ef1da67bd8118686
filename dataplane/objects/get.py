"""Resolves a request to an object version and reads its plaintext from the database row, a pack or shards."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from dataclasses import dataclass, replace
from uuid import UUID

from dataplane.contracts.buckets import BucketRecord, Versioning
from dataplane.contracts.objects import InlineBody, ObjectVersion
from dataplane.contracts.packs import MAX_PACKED_BYTES
from dataplane.contracts.storage import BlobRecord
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import DecryptionError
from dataplane.errors import InvalidArgument, MarkerNotAllowed, NoSuchKey, NoSuchVersion, ObjectDamaged, ReadTimedOut
from dataplane.objects.compression.blocks import DamagedBlockError, decode_block
from dataplane.objects.compression.decompression import DecompressingReader
from dataplane.objects.long_reads import LongReadTracker
from dataplane.objects.metadata_port import MetadataPort
from dataplane.objects.sse import require_object_key
from dataplane.ports import Portion
from dataplane.shards.maintenance.inspect import ShardState, inspect_shard
from dataplane.shards.reading.packed import read_packed
from dataplane.shards.reading.reader import ShardReader
from dataplane.telemetry import metrics

logger = logging.getLogger("dataplane.objects.get")

OnMove = Callable[[ObjectVersion], None]
"""A callback that receives the updated version when a read finds that its data has moved."""


@dataclass(frozen=True, slots=True)
class BlobExtent:
    """The bytes [start, stop) of a blob, counted before compression."""

    blob: BlobRecord
    start: int
    stop: int


class GetService:
    """Finds and reads object versions. Each process has one instance."""

    def __init__(self, metadata: MetadataPort, shards: ShardReader, envelope: Envelope) -> None:
        self.under_way = LongReadTracker(metadata.postpone_removal)
        self._metadata = metadata
        self._shards = shards
        self._compressed = DecompressingReader(shards)
        self._envelope = envelope

    async def find(
        self, bucket: BucketRecord, key: str, version_id: str | None, *, content: bool, wanted: Portion | None = None
    ) -> ObjectVersion:
        """Return the requested version, which is never a delete marker.

        A `version_id` of None means the current version, and "" the null version. With `wanted`, only the parts that
        contain those bytes are loaded.

        Raises `NoSuchBucket`, `NoSuchKey` (with the id of the delete marker, if one is current), `NoSuchVersion`,
        `MarkerNotAllowed`, or `InvalidArgument` for an id in a bucket that never had versioning.
        """
        if wanted is not None:
            version = await self._metadata.lookup_range(bucket, key, version_id, wanted)
        elif version_id is None:
            version = await self._metadata.lookup(bucket, key, content=content)
        else:
            version = await self._metadata.lookup_version(bucket, key, version_id, content=content)
        if version_id is None:
            if version is None:
                raise NoSuchKey(key)
            if version.delete_marker:
                raise NoSuchKey(key, delete_marker_version_id=version.version_id)
            return version
        if version is None:
            state = await self._metadata.bucket_state(bucket.id) if version_id else None
            if state is not None and state.versioning is Versioning.UNVERSIONED:
                raise InvalidArgument("versionId", version_id, "Invalid version id specified")
            raise NoSuchVersion(key, version_id or "null")
        if version.delete_marker:
            raise MarkerNotAllowed(key, version_id or "null", version.last_modified.timestamp())
        return version

    def inline_bytes(self, version: ObjectVersion) -> bytes:
        """Return the plaintext of a version that is stored inline. Raises `ObjectDamaged` or `EncryptionKeyMissing`."""
        if version.inline is None:
            raise ValueError(f"the version of {version.key!r} is not kept inline")
        return _require_length(version, self._decrypt(version, version.inline), version.size)

    async def seems_complete(self, blob: BlobRecord) -> bool:
        """Return whether enough of a blob's shards have the right length and header. Their content is not read."""
        findings = await asyncio.gather(
            *(inspect_shard(self._shards.transport, blob, index, full=False) for index in range(blob.profile.shards))
        )
        return sum(each.state is ShardState.GOOD for each in findings) >= blob.profile.k

    async def unpack(self, version: ObjectVersion) -> ObjectVersion:
        """Return a packed version with its body inline. It must not have an `original_blob_id`."""
        assert version.packed is not None and version.packed.original_blob_id is None
        try:
            return replace(version, inline=await read_packed(self._shards, version.packed), packed=None)
        except ObjectDamaged, ReadTimedOut:
            if (moved := await self._moved(version) or await self._relocated(version)) is None:
                raise
            return await self.unpack(moved)

    async def _moved(self, version: ObjectVersion) -> ObjectVersion | None:
        """Return the version with its new location if its body has moved into a pack since it was looked up."""
        if version.size > MAX_PACKED_BYTES or version.part_count:
            return None
        now = await self._metadata.reload(version)
        if now is None or now.packed is None or (now.last_modified, now.etag) != (version.last_modified, version.etag):
            return None
        return None if now.packed == version.packed else replace(version, blob=None, packed=now.packed)

    async def _relocated(self, version: ObjectVersion) -> ObjectVersion | None:
        """Return the version with its current blob records if shards have moved to other stores since its lookup.

        Rebalancing and repair delete a moved shard at once. The version itself may have been deleted meanwhile.
        """
        whole = version.packed.pack if version.packed else version.blob
        known = [whole] if whole else [part.blob for part in version.parts]
        current = await self._metadata.current_blobs([blob.id for blob in known]) if known else {}
        if all(current.get(blob.id, blob).places == blob.places for blob in known):
            return None
        if version.packed is not None:
            return replace(version, packed=replace(version.packed, pack=current[version.packed.pack.id]))
        parts = tuple(replace(part, blob=current.get(part.blob.id, part.blob)) for part in version.parts)
        return replace(version, blob=current[version.blob.id] if version.blob else None, parts=parts)

    def _decrypt(self, version: ObjectVersion, body: InlineBody, blob_id: UUID | None = None) -> bytes:
        try:
            data = self._envelope.open_inline(body)
            if body.compressed_size is not None:
                data = decode_block(data, 0, version.size)
        except DamagedBlockError as error:
            raise _damaged_block(version, error) from error
        except DecryptionError as error:
            metrics.BLOB_READS_DAMAGED.inc()
            extra = {"bucket": version.bucket_id, "key": version.key, "reason": str(error)}
            logger.error("Decryption failed for an inline object", extra=extra)
            raise ObjectDamaged(f"in the row of {version.key!r}", 0, 1) from error
        return data if version.seal is None else require_object_key(version.seal, version.key).transform(blob_id)(data)

    async def read(
        self, version: ObjectVersion, start: int, stop: int, on_move: OnMove | None = None
    ) -> AsyncGenerator[bytes | memoryview]:
        """Yield the verified plaintext bytes [start, stop) in pieces of at most one segment, block or packed body.

        Close the iterator if it is not read to the end. Raises `ObjectDamaged`, `EncryptionKeyMissing` or
        `CustomerKeyNeeded`. It never ends early without an error, so callers need not count the bytes.
        If the data has moved, the read continues at the new location.
        """
        if not 0 <= start <= stop <= version.size:
            raise ValueError(f"the range [{start}, {stop}) does not lie within {version.size} bytes")
        if version.inline is not None:
            if start < stop:
                yield memoryview(_require_length(version, self._decrypt(version, version.inline), stop))[start:stop]
            return
        key = None if version.seal is None else require_object_key(version.seal, version.key)
        read = self.under_way.begin(version)
        try:
            if version.packed is not None and start < stop:
                body = await read_packed(self._shards, version.packed)
                data = self._decrypt(version, body, version.packed.original_blob_id)
                del body
                yield _require_length(version, data, stop)[start:stop]
                return
            for extent in extents(version, start, stop):
                decrypt = None if key is None else key.transform(extent.blob.id, extent.start)
                reader = self._shards if extent.blob.original_size is None else self._compressed
                async with aclosing(reader.read(extent.blob, extent.start, extent.stop)) as pieces:
                    async for piece in pieces:
                        start += len(piece)
                        yield piece if decrypt is None else decrypt(piece)
                        del piece
            if start != stop:
                raise _missing_content(version)
            return
        except DamagedBlockError as error:
            raise _damaged_block(version, error) from error
        except ObjectDamaged, ReadTimedOut:
            if (moved := await self._moved(version) or await self._relocated(version)) is None:
                raise
        finally:
            self.under_way.end(read)
        if on_move is not None:
            on_move(moved)
        async with aclosing(self.read(moved, start, stop, on_move)) as pieces:
            async for piece in pieces:
                yield piece
                del piece


def require_content(version: ObjectVersion) -> None:
    """Raise `ObjectDamaged` if it is unknown where an opened version's bytes are, because a blob has no row."""
    if version.size and not (version.inline or version.packed or version.blob or version.parts):
        raise _missing_content(version)


def split_by_blob(version: ObjectVersion) -> list[tuple[BlobRecord, ObjectVersion, range]]:
    """Return each blob with content, the version with only that blob loaded, and the bytes that it holds.

    Raises `ObjectDamaged` if the blobs do not hold all of the version's bytes.
    """
    if version.blob is not None:
        return [(version.blob, version, range(version.size))]
    found, offset = [], 0
    for part in version.parts:
        if part.size:
            found.append(
                (part.blob, replace(version, parts=(part,), parts_start=offset), range(offset, offset + part.size))
            )
        offset += part.size
    if offset != version.size:
        raise _missing_content(version)
    return found


def _require_length(version: ObjectVersion, data: bytes, length: int) -> bytes:
    if len(data) < length:
        raise _missing_content(version)
    return data


def _missing_content(version: ObjectVersion) -> ObjectDamaged:
    metrics.BLOB_READS_DAMAGED.inc()
    logger.error("An object has less content than its size", extra={"bucket": version.bucket_id, "key": version.key})
    return ObjectDamaged(f"of {version.key!r}", 0, 1)


def _damaged_block(version: ObjectVersion, error: DamagedBlockError) -> ObjectDamaged:
    metrics.BLOB_READS_DAMAGED.inc()
    logger.error("Decompression failed", extra={"bucket": version.bucket_id, "key": version.key, "reason": str(error)})
    return ObjectDamaged(f"of {version.key!r}", 0, 1)


def extents(version: ObjectVersion, start: int, stop: int) -> list[BlobExtent]:
    """Return the extents of a version's own blobs that hold its bytes [start, stop), in order."""
    if version.blob is not None:
        return [BlobExtent(version.blob, start, stop)] if start < stop else []
    found = []
    offset = version.parts_start
    for part in version.parts:
        first, last = max(start, offset), min(stop, offset + part.size)
        if first < last:
            found.append(BlobExtent(part.blob, first - offset, last - offset))
        offset += part.size
    return found
