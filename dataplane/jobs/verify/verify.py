"""Verifies the redundancy of every version and unfinished upload in a bucket by inspecting the shard files.

It does not rely on queues or counters. Anything that changes during the check is reloaded before being reported as
degraded or lost. Memory use is bounded by the page size and the number of shards inspected concurrently.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from functools import partial
from typing import NamedTuple, Protocol, TypeVar
from uuid import UUID

from dataplane.contracts.values import BlobRecord, InlineBody, ObjectVersion, PartRecord
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import BrokenSeal
from dataplane.errors import EncryptionKeyMissing
from dataplane.jobs.verify.blob_check import LOOKS, BlobChangedError, BlobProver
from dataplane.jobs.verify.content_check import PartsProof, RunProof
from dataplane.jobs.verify.verdicts import WELL, Depth, Finding, Redundancy, Totals, Verdict, VerdictSum
from dataplane.metadata.listings.inventory import OpenUpload, Place, UploadPlace

OBJECTS_AT_ONCE = 8

Item = TypeVar("Item")


class VerifiedBucket(NamedTuple):
    id: int
    name: str


class Held(Protocol):
    """The queries for bucket contents, implemented by `dataplane.metadata.listings.inventory`."""

    async def versions(
        self, bucket_id: int, *, prefix: str = "", place: Place | None = None
    ) -> list[ObjectVersion]: ...

    async def version(self, bucket_id: int, row_id: int) -> ObjectVersion | None: ...

    async def parts(self, row_id: int, *, after_number: int = 0) -> list[PartRecord]: ...

    async def uploads(
        self, bucket_id: int, *, prefix: str = "", place: UploadPlace | None = None
    ) -> list[OpenUpload]: ...

    async def upload_parts(self, row_id: int, *, after_number: int = 0) -> list[PartRecord]: ...

    async def blob(self, blob_id: UUID) -> BlobRecord | None: ...


class Verifier:
    """A verifier that checks one bucket at a time and accumulates statistics in `totals`."""

    def __init__(self, held: Held, prover: BlobProver, envelope: Envelope, totals: Totals, *, depth: Depth) -> None:
        self.totals = totals
        self._held = held
        self._prover = prover
        self._envelope = envelope
        self._depth = depth

    async def run(self, bucket: VerifiedBucket, prefix: str = "") -> AsyncIterator[Finding]:
        """Yield a finding for each degraded or lost version or upload whose key starts with `prefix`."""
        # Check uploads first, so that one that completes in the meantime is found as a version.
        upload_place: UploadPlace | None = None
        while uploads := await self._held.uploads(bucket.id, prefix=prefix, place=upload_place):
            for finding in await _some_at_once(partial(self._upload, bucket), uploads):
                yield finding
            upload_place = UploadPlace(uploads[-1].key, uploads[-1].upload_id)
        place: Place | None = None
        while versions := await self._held.versions(bucket.id, prefix=prefix, place=place):
            for finding in await _some_at_once(partial(self._version, bucket), versions):
                yield finding
            place = Place(versions[-1].key, versions[-1].row_id)

    # Versions

    async def _version(self, bucket: VerifiedBucket, version: ObjectVersion) -> Finding | None:
        if version.delete_marker:
            return None
        seen: ObjectVersion | None = version
        for _ in range(LOOKS):
            assert seen is not None
            verdict = None
            with contextlib.suppress(BlobChangedError):
                verdict = await self._prove_version(seen)
                if verdict.state is Redundancy.FULL:
                    return self._count(bucket, seen, verdict)
            now = await self._held.version(seen.bucket_id, seen.row_id)
            if verdict is not None and now is not None and _holds_the_same(seen, now):
                return self._count(bucket, seen, verdict)
            seen = now
            if seen is None or seen.delete_marker:
                break
        self.totals.changed += 1
        return None

    def _count(self, bucket: VerifiedBucket, version: ObjectVersion, verdict: Verdict) -> Finding | None:
        self.totals.objects += 1
        self.totals.bytes += version.size
        self.totals.inline += version.inline is not None
        self.totals.count(verdict.state)
        if verdict.state is Redundancy.FULL:
            return None
        return Finding(bucket.name, version.key, version.version_id, "", version.size, verdict)

    async def _prove_version(self, version: ObjectVersion) -> Verdict:
        """Verify a version's inline body, blob or parts. Raises `BlobChangedError`."""
        if version.inline is not None:
            return self._prove_inline(version, version.inline)
        if version.blob is not None:
            if version.blob.size != version.size:
                return Verdict(Redundancy.LOST, detail=f"its blob has {version.blob.size} bytes of {version.size}")
            return await self._prove_run(version.blob, RunProof(version.etag, version.checksum))
        if version.part_count:
            return await self._prove_parts_of(version)
        return Verdict(Redundancy.LOST, detail="its row refers to no existing data")

    def _prove_inline(self, version: ObjectVersion, inline: InlineBody) -> Verdict:
        try:
            data = self._envelope.open_inline(inline)
        except (BrokenSeal, EncryptionKeyMissing) as error:
            return Verdict(Redundancy.LOST, detail=f"decryption of its inline data failed: {error}")
        if len(data) != version.size:
            return Verdict(Redundancy.LOST, detail=f"its row holds {len(data)} bytes of {version.size}")
        proof = RunProof(version.etag, version.checksum)
        for digest in proof.digests:
            digest.update(data)
        fault = proof.fault()
        return Verdict(Redundancy.LOST, detail=fault) if fault else WELL

    async def _prove_run(self, blob: BlobRecord, proof: RunProof, whole: PartsProof | None = None) -> Verdict:
        """Verify the blob of an object or part. For a part, `whole` is the check of the complete object."""
        reads = self._depth is Depth.READ
        digests = [*proof.digests, *(whole.digests if whole else ())] if reads else []
        verdict = await self._prover.prove(blob, digests)
        if not reads or verdict.state is Redundancy.LOST:
            return verdict
        fault = proof.fault()
        return Verdict(Redundancy.LOST, verdict.shards, detail=fault) if fault else verdict

    async def _prove_parts_of(self, version: ObjectVersion) -> Verdict:
        found = VerdictSum()
        whole = PartsProof(version.etag, version.checksum)
        count, size, last_number = 0, 0, 0
        while parts := await self._held.parts(version.row_id, after_number=last_number):
            for part in parts:
                found.add(
                    await self._prove_run(part.blob, RunProof(part.etag, part.checksum), whole),
                    where=f"part {part.number}",
                )
                whole.add(part.etag, part.checksum)
                size += part.blob.size
            count, last_number = count + len(parts), parts[-1].number
        if count != version.part_count or size != version.size:
            found.lost(
                f"{count} parts of {size} bytes are there, of the {version.part_count} parts of {version.size} bytes"
            )
        elif self._depth is Depth.READ and found.verdict.state is not Redundancy.LOST and (fault := whole.fault()):
            found.lost(fault)
        return found.verdict

    # Uploads in progress

    async def _upload(self, bucket: VerifiedBucket, upload: OpenUpload) -> Finding | None:
        found = VerdictSum()
        size, last_number = 0, 0
        while parts := await self._held.upload_parts(upload.row_id, after_number=last_number):
            for part in parts:
                proved = await self._prove_upload_part(upload, part)
                if proved is not None:
                    found.add(proved, where=f"part {part.number}")
                    size += part.size
            last_number = parts[-1].number
        self.totals.uploads += 1
        self.totals.bytes += size
        self.totals.count(found.verdict.state)
        if found.verdict.state is Redundancy.FULL:
            return None
        return Finding(bucket.name, upload.key, "", upload.upload_id, size, found.verdict)

    async def _prove_upload_part(self, upload: OpenUpload, part: PartRecord) -> Verdict | None:
        """Verify a part of an unfinished upload, or return None if it disappears or keeps changing during the check."""
        for _ in range(LOOKS):
            try:
                return await self._prove_run(part.blob, RunProof(part.etag, part.checksum))
            except BlobChangedError:
                now = await self._held.upload_parts(upload.row_id, after_number=part.number - 1)
                if not now or now[0].number != part.number:
                    return None
                part = now[0]
        return None


def _holds_the_same(seen: ObjectVersion, now: ObjectVersion) -> bool:
    """Return whether a row has been neither overwritten nor turned into a delete marker. Its shards may have moved."""
    return (seen.last_modified, seen.etag, seen.part_count, seen.delete_marker, seen.blob and seen.blob.id) == (
        now.last_modified,
        now.etag,
        now.part_count,
        now.delete_marker,
        now.blob and now.blob.id,
    )


async def _some_at_once(look: Callable[[Item], Awaitable[Finding | None]], held: Sequence[Item]) -> Iterator[Finding]:
    """Check the items with bounded concurrency and return the findings in their original order."""
    room = asyncio.Semaphore(OBJECTS_AT_ONCE)

    async def one(item: Item) -> Finding | None:
        async with room:
            return await look(item)

    done = await asyncio.gather(*(one(item) for item in held))
    return (finding for finding in done if finding is not None)
