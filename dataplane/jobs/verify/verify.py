"""Verifies the redundancy of every version and unfinished upload in a bucket by inspecting the shard files.

It does not rely on queues or counters. Anything that changes during the check is reloaded before being reported as
degraded or lost. Memory use is bounded by the page size and the number of shards inspected concurrently.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from functools import partial
from typing import NamedTuple, Protocol
from uuid import UUID

from dataplane.contracts.objects import InlineBody, ObjectVersion, PartRecord
from dataplane.contracts.storage import BlobRecord
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import DecryptionError
from dataplane.errors import EncryptionKeyMissing
from dataplane.jobs.verify.blob_check import MAX_ATTEMPTS, BlobChangedError, BlobVerifier
from dataplane.jobs.verify.block_check import BlockCheck
from dataplane.jobs.verify.content_check import ContentCheck, MultipartCheck
from dataplane.jobs.verify.verdicts import (
    HEALTHY,
    Redundancy,
    VerifyDepth,
    VerifyFinding,
    VerifyResult,
    VerifyResultBuilder,
    VerifyTotals,
)
from dataplane.metadata.listings.inventory import InventoryCursor, OpenUpload, UploadCursor
from dataplane.objects.compression.blocks import DamagedBlockError, decode_block

OBJECT_CONCURRENCY = 8


class VerifiedBucket(NamedTuple):
    id: int
    name: str


class BucketInventory(Protocol):
    """The queries for bucket contents, implemented by `dataplane.metadata.listings.inventory`."""

    async def versions(
        self, bucket_id: int, *, prefix: str = "", place: InventoryCursor | None = None
    ) -> list[ObjectVersion]: ...

    async def version(self, bucket_id: int, row_id: int) -> ObjectVersion | None: ...

    async def reload(self, version: ObjectVersion) -> ObjectVersion | None: ...

    async def parts(self, row_id: int, *, after_number: int = 0) -> list[PartRecord]: ...

    async def uploads(
        self, bucket_id: int, *, prefix: str = "", place: UploadCursor | None = None
    ) -> list[OpenUpload]: ...

    async def upload_parts(self, row_id: int, *, after_number: int = 0) -> list[PartRecord]: ...

    async def blob(self, blob_id: UUID) -> BlobRecord | None: ...


class BucketVerifier:
    """A verifier that checks one bucket at a time and accumulates statistics in `totals`."""

    def __init__(
        self,
        held: BucketInventory,
        blob_verifier: BlobVerifier,
        envelope: Envelope,
        totals: VerifyTotals,
        *,
        depth: VerifyDepth,
    ) -> None:
        self.totals = totals
        self.named_keys: dict[tuple[str, str], str] = {}
        """The ARN and version of each SSE-KMS key that the verified versions need, with the path of one of them."""
        self._inventory = held
        self._blob_verifier = blob_verifier
        self._envelope = envelope
        self._depth = depth

    async def run(self, bucket: VerifiedBucket, prefix: str = "") -> AsyncIterator[VerifyFinding]:
        """Yield a finding for each version or upload below `prefix` that does not have full redundancy."""
        # Check uploads first, so that one that completes in the meantime is found as a version.
        upload_place: UploadCursor | None = None
        while uploads := await self._inventory.uploads(bucket.id, prefix=prefix, place=upload_place):
            for finding in await _check_concurrently(partial(self._upload, bucket), uploads):
                yield finding
            upload_place = UploadCursor(uploads[-1].key, uploads[-1].upload_id)
        place: InventoryCursor | None = None
        while versions := await self._inventory.versions(bucket.id, prefix=prefix, place=place):
            for finding in await _check_concurrently(partial(self._version, bucket), versions):
                yield finding
            place = InventoryCursor.after(versions[-1])

    async def verify_row(self, bucket_id: int, row_id: int) -> VerifyResult:
        """Verify the version that a row holds now. A version that has been deleted is healthy."""
        version = await self._inventory.version(bucket_id, row_id)
        finding = None if version is None else await self._version(VerifiedBucket(bucket_id, ""), version)
        return HEALTHY if finding is None else finding.verdict

    # Versions

    async def _version(self, bucket: VerifiedBucket, version: ObjectVersion) -> VerifyFinding | None:
        if version.delete_marker:
            return None
        seen: ObjectVersion | None = version
        for _ in range(MAX_ATTEMPTS):
            assert seen is not None
            verdict = None
            with contextlib.suppress(BlobChangedError):
                verdict = await self._verify_version(seen)
                if verdict.state is Redundancy.FULL:
                    return self._count(bucket, seen, verdict)
            current = await self._inventory.reload(seen)
            if verdict is not None and current is not None and _has_same_content(seen, current):
                return self._count(bucket, seen, verdict)
            seen = current
            if seen is None or seen.delete_marker:
                break
        self.totals.changed += 1
        return None

    def _count(self, bucket: VerifiedBucket, version: ObjectVersion, verdict: VerifyResult) -> VerifyFinding | None:
        if (seal := version.seal) is not None and seal.holder_key:
            self.named_keys.setdefault((seal.holder_key, seal.holder_key_version), f"{bucket.name}/{version.key}")
        self.totals.objects += 1
        self.totals.bytes += version.size
        self.totals.inline += version.inline is not None
        self.totals.count(verdict.state)
        if verdict.state is Redundancy.FULL:
            return None
        return VerifyFinding(bucket.name, version.key, version.version_id, "", version.size, verdict, version.row_id)

    async def _verify_version(self, version: ObjectVersion) -> VerifyResult:
        """Verify a version's inline or packed body, blob or parts. Raises `BlobChangedError`."""
        if version.inline is not None:
            return self._verify_inline(version, version.inline)
        if version.packed is not None:
            verdict, body = await self._blob_verifier.prove_packed(version.packed)
            content = HEALTHY if body is None else self._verify_inline(version, body)
            return content if content.state is Redundancy.LOST else verdict
        if version.blob is not None:
            if (size := version.blob.logical_size) != version.size:
                return VerifyResult(Redundancy.LOST, detail=f"its blob has {size} bytes of {version.size}")
            return await self._verify_blob(version.blob, ContentCheck(version.etag, version.checksum))
        if version.part_count:
            return await self._verify_parts(version)
        return VerifyResult(Redundancy.LOST, detail="its row refers to no existing data")

    def _verify_inline(self, version: ObjectVersion, inline: InlineBody) -> VerifyResult:
        try:
            data = self._envelope.open_inline(inline)
            if inline.compressed_size is not None:
                data = decode_block(data, 0, version.size)
        except DamagedBlockError as error:
            return VerifyResult(Redundancy.LOST, detail=str(error))
        except (DecryptionError, EncryptionKeyMissing) as error:
            return VerifyResult(Redundancy.LOST, detail=f"decryption failed: {error}")
        if len(data) != version.size:
            return VerifyResult(Redundancy.LOST, detail=f"its row holds {len(data)} bytes of {version.size}")
        check = ContentCheck(version.etag, version.checksum)
        for digest in check.digests:
            digest.update(data)
        fault = check.fault()
        return VerifyResult(Redundancy.LOST, detail=fault) if fault else HEALTHY

    async def _verify_blob(
        self, blob: BlobRecord, check: ContentCheck, whole: MultipartCheck | None = None
    ) -> VerifyResult:
        """Verify the blob of an object or part. For a part, `whole` is the check of the complete object."""
        reads = self._depth is VerifyDepth.READ
        digests = [*check.digests, *(whole.digests if whole else ())] if reads else []
        blocks = BlockCheck(blob.original_size, digests) if reads and blob.original_size else None
        verdict = await self._blob_verifier.prove(blob, [blocks] if blocks else digests)
        if not reads or not verdict.is_readable:
            return verdict
        fault = (blocks.fault() if blocks else "") or check.fault()
        return VerifyResult(Redundancy.LOST, verdict.shards, detail=fault) if fault else verdict

    async def _verify_parts(self, version: ObjectVersion) -> VerifyResult:
        found = VerifyResultBuilder()
        whole = MultipartCheck(version.etag, version.checksum)
        count, size, last_number = 0, 0, 0
        while parts := await self._inventory.parts(version.row_id, after_number=last_number):
            for part in parts:
                found.add(
                    await self._verify_blob(part.blob, ContentCheck(part.etag, part.checksum), whole),
                    where=f"part {part.number}",
                )
                whole.add(part.etag, part.checksum)
                size += part.blob.logical_size
            count, last_number = count + len(parts), parts[-1].number
        if count != version.part_count or size != version.size:
            found.lost(
                f"{count} parts of {size} bytes are there, of the {version.part_count} parts of {version.size} bytes"
            )
        elif self._depth is VerifyDepth.READ and found.verdict.is_readable and (fault := whole.fault()):
            found.lost(fault)
        return found.verdict

    # Uploads in progress

    async def _upload(self, bucket: VerifiedBucket, upload: OpenUpload) -> VerifyFinding | None:
        found = VerifyResultBuilder()
        size, last_number = 0, 0
        while parts := await self._inventory.upload_parts(upload.row_id, after_number=last_number):
            for part in parts:
                result = await self._verify_upload_part(upload, part)
                if result is not None:
                    found.add(result, where=f"part {part.number}")
                    size += part.size
            last_number = parts[-1].number
        self.totals.uploads += 1
        self.totals.bytes += size
        self.totals.count(found.verdict.state)
        if found.verdict.state is Redundancy.FULL:
            return None
        return VerifyFinding(bucket.name, upload.key, "", upload.upload_id, size, found.verdict)

    async def _verify_upload_part(self, upload: OpenUpload, part: PartRecord) -> VerifyResult | None:
        """Verify a part of an unfinished upload, or return None if it disappears or keeps changing during the check."""
        for _ in range(MAX_ATTEMPTS):
            try:
                return await self._verify_blob(part.blob, ContentCheck(part.etag, part.checksum))
            except BlobChangedError:
                current = await self._inventory.upload_parts(upload.row_id, after_number=part.number - 1)
                if not current or current[0].number != part.number:
                    return None
                part = current[0]
        return None


def _has_same_content(seen: ObjectVersion, current: ObjectVersion) -> bool:
    """Return whether a row has not been overwritten, packed or renumbered. Its own blob's shards may have moved."""
    if (seen.row_id, seen.packed) != (current.row_id, current.packed):
        return False
    return (seen.last_modified, seen.etag, seen.part_count, seen.delete_marker, seen.blob and seen.blob.id) == (
        current.last_modified,
        current.etag,
        current.part_count,
        current.delete_marker,
        current.blob and current.blob.id,
    )


async def _check_concurrently[Item](
    check: Callable[[Item], Awaitable[VerifyFinding | None]], items: Sequence[Item]
) -> Iterator[VerifyFinding]:
    """Check the items with bounded concurrency and return the findings in their original order."""
    slots = asyncio.Semaphore(OBJECT_CONCURRENCY)

    async def one(item: Item) -> VerifyFinding | None:
        async with slots:
            return await check(item)

    done = await asyncio.gather(*(one(item) for item in items))
    return (finding for finding in done if finding is not None)
