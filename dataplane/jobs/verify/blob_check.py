"""Verifies a blob by inspecting its shard files and, optionally, decoding its content.

The blob's row is reloaded before any damage is reported, because blobs can be deleted or moved during the check.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from concurrent.futures import Executor
from typing import Protocol
from uuid import UUID

from dataplane.contracts.objects import InlineBody, PackedBody
from dataplane.contracts.storage import BlobRecord
from dataplane.crypto.envelope import Envelope, SegmentCipher
from dataplane.crypto.keys import DecryptionError
from dataplane.erasure.codec import codec_for
from dataplane.erasure.frames import BadFrame, open_frame, shard_seed
from dataplane.erasure.stripes import StripeLayout
from dataplane.errors import EncryptionKeyMissing, ObjectDamaged, ReadTimedOut, TierUnavailable
from dataplane.jobs.verify.tier_check import TierCheck, tier_verdict
from dataplane.jobs.verify.verdicts import HEALTHY, BadShard, Redundancy, VerifyDepth, VerifyResult, VerifyTotals
from dataplane.objects.digests import ContentHash, DigestFeed
from dataplane.ports import Digest
from dataplane.runtime.sized_cache import SizedCache
from dataplane.shards.maintenance.inspect import (
    ShardFinding,
    ShardState,
    ThrottleCallback,
    failure_state,
    inspect_shard,
)
from dataplane.shards.reading.packed import read_packed
from dataplane.shards.reading.reader import ShardReader
from dataplane.tiers.store import TierStore
from dataplane.transport.base import ReadGroup, ShardFailure, ShardTransport

MAX_ATTEMPTS = 5
"""The maximum number of attempts to verify a blob whose shards are being moved."""

SHARD_CONCURRENCY = 12
"""The number of shards inspected concurrently. Each uses about 1 MiB of memory."""

VERIFIED_CACHE_BYTES = 32 << 20
"""The size of the cache of verified blobs, which avoids rereading packs and the blobs that copies share."""


class BlobChangedError(Exception):
    """The blob was deleted or moved during verification.

    The caller must reload the object or part that refers to it.
    """


class LiveBlobLookup(Protocol):
    async def blob(self, blob_id: UUID) -> BlobRecord | None:
        """Return the blob's current record, or None if it is no longer referenced."""
        ...


class BlobVerifier:
    """A verifier that checks blobs at a fixed depth and accumulates statistics in `totals`."""

    def __init__(
        self,
        blobs: LiveBlobLookup,
        transport: ShardTransport,
        envelope: Envelope,
        digest_pool: Executor,
        totals: VerifyTotals,
        *,
        depth: VerifyDepth,
        pace: ThrottleCallback | None = None,
        tiers: TierStore | None = None,
    ) -> None:
        self._blobs = blobs
        self._transport = transport
        self._envelope = envelope
        self._digest_pool = digest_pool
        self._totals = totals
        self._depth = depth
        self._pace = pace
        self._slots = asyncio.Semaphore(SHARD_CONCURRENCY)
        self._verified: SizedCache[VerifyResult] = SizedCache(VERIFIED_CACHE_BYTES)
        self._reader = ShardReader(transport, envelope, tiers=tiers)
        self._tier_check = TierCheck(self._reader, digest_pool, totals, depth, pace)
        self._pack_lock = asyncio.Lock()

    async def prove_packed(self, body: PackedBody) -> tuple[VerifyResult, InlineBody | None]:
        """Verify a body's pack, once for all its bodies. Raises `BlobChangedError`.

        The body itself is returned at depth READ, and if the pack is partly lost but the body is still readable.
        """
        async with self._pack_lock:
            verdict = self._verified.get(body.pack.places) or await self.prove(body.pack)
            self._verified.put(body.pack.places, verdict)
        if verdict.state is Redundancy.UNREACHABLE or (self._depth is not VerifyDepth.READ and verdict.is_readable):
            return verdict, None
        if self._pace is not None:
            await self._pace(body.length)
        try:
            content = await read_packed(self._reader, body)
        except TierUnavailable as error:
            return tier_verdict(error), None
        except ReadTimedOut:
            return VerifyResult(Redundancy.UNREACHABLE, verdict.shards, detail="its pack's stores timed out"), None
        except ObjectDamaged:
            return VerifyResult(Redundancy.LOST, verdict.shards, detail="its bytes cannot be read from its pack"), None
        if verdict.state is Redundancy.LOST:
            verdict = VerifyResult(
                Redundancy.SHORT, verdict.shards, detail="still readable, but its pack is partly lost"
            )
        return verdict, content

    async def prove(self, blob: BlobRecord, digests: Sequence[Digest] = ()) -> VerifyResult:
        """Verify a blob and return the verdict.

        At depth READ, the plaintext is also fed to `digests`. Raises `BlobChangedError`.
        """
        if not digests and self._verified.get(blob.places) is HEALTHY:
            return HEALTHY
        verdict = HEALTHY if blob.is_remote else await self._prove_shards(blob, digests)
        copy = await self._tier_check.verify(blob, digests if blob.is_remote else ()) if blob.tier_copy else HEALTHY
        if not copy.is_readable:
            current = await self._blobs.blob(blob.id)
            if current is None or current.tier_copy != blob.tier_copy:
                raise BlobChangedError(str(blob.id))
            has_shards = not blob.is_remote and verdict.is_readable
            verdict = VerifyResult(Redundancy.SHORT if has_shards else copy.state, verdict.shards, detail=copy.detail)
        if verdict.state is Redundancy.FULL:
            self._verified.put(blob.places, verdict)
        return verdict

    async def _prove_shards(self, blob: BlobRecord, digests: Sequence[Digest]) -> VerifyResult:
        for _ in range(MAX_ATTEMPTS):
            bad = await self._inspect_shards(blob)
            if not bad:
                break
            current = await self._blobs.blob(blob.id)
            if current is None or current.is_remote:
                raise BlobChangedError(str(blob.id))
            if current.places == blob.places:
                break
            blob = current
        self._totals.profiles[str(blob.profile)] += 1
        good = [index for index in range(blob.profile.shards) if index not in bad]
        detail = ""
        if self._depth is VerifyDepth.READ and len(good) >= blob.profile.k:
            reading = _FullRead(blob, self._envelope, self._transport, self._pace)
            detail = await reading.run(good, digests, self._digest_pool)
            bad |= reading.bad
            self._totals.bytes_read += reading.bytes_read
            if detail or reading.bad:
                current = await self._blobs.blob(blob.id)
                if current is None or current.places != blob.places:
                    raise BlobChangedError(str(blob.id))
        return _verdict(blob, bad, detail)

    async def _inspect_shards(self, blob: BlobRecord) -> dict[int, ShardFinding]:
        """Inspect all shards and return the findings for the bad ones, by index."""

        async def inspect(index: int) -> ShardFinding:
            async with self._slots:
                full = self._depth is not VerifyDepth.QUICK
                return await inspect_shard(self._transport, blob, index, full=full, pace=self._pace)

        findings = await asyncio.gather(*(inspect(index) for index in range(blob.profile.shards)))
        for finding in findings:
            self._totals.shards[finding.state] += 1
            self._totals.bytes_read += finding.bytes_read
        return {index: found for index, found in enumerate(findings) if found.state is not ShardState.GOOD}


def _verdict(blob: BlobRecord, bad: Mapping[int, ShardFinding], detail: str) -> VerifyResult:
    shards = tuple(
        BadShard(blob.shards_id, index, blob.stores[index], found.state, found.detail, blob)
        for index, found in sorted(bad.items())
    )
    needed = blob.profile.k if blob.size else 0  # An empty part is read and rebuilt from its row alone.
    if detail or blob.profile.shards - len(bad) < needed:
        return VerifyResult(Redundancy.LOST, shards, detail=detail)
    return VerifyResult(Redundancy.SHORT, shards) if shards else HEALTHY


class _FullRead:
    """A read of all good shards of a blob, which decodes from k of them and compares the rest with the result."""

    def __init__(
        self, blob: BlobRecord, envelope: Envelope, transport: ShardTransport, pace: ThrottleCallback | None
    ) -> None:
        self.bad: dict[int, ShardFinding] = {}
        self.bytes_read = 0
        self._blob = blob
        self._stripes = StripeLayout.of(blob)
        self._codec = codec_for(blob.profile)
        self._envelope = envelope
        self._transport = transport
        self._pace = pace

    async def run(self, good: Sequence[int], digests: Sequence[Digest], pool: Executor) -> str:
        """Read the blob and describe any content error, or return "". Damaged shards are added to `bad`."""
        blob = self._blob
        content = ContentHash()
        feed = DigestFeed([content, *digests] if blob.content_hash else digests, pool)
        groups = self._transport.read_groups(blob.shards_id, {index: blob.stores[index] for index in good})
        try:
            cipher = self._envelope.blob_cipher(blob)
            for segment in range(self._stripes.segments):
                fragments = await self._fragments(groups, segment)
                if len(fragments) < blob.profile.k:
                    return f"segment {segment} has {len(fragments)} intact shards and needs {blob.profile.k}"
                await feed.feed(self._decode_segment(segment, fragments, cipher))
            await feed.drain()
        except (DecryptionError, EncryptionKeyMissing) as error:
            return str(error)
        finally:
            await feed.drain()
            for group in groups:
                group.close()
        if blob.content_hash and content.digest() != blob.content_hash:
            return f"the bytes of blob {blob.id} are not those that were stored: BLAKE3 mismatch"
        return ""

    async def _fragments(self, groups: Sequence[ReadGroup], segment: int) -> dict[int, memoryview]:
        extent = (self._stripes.frame_offset(segment), self._stripes.frame_bytes(segment))
        requested = {group: [index for index in group.indexes if index not in self.bad] for group in groups}
        if self._pace is not None:
            await self._pace(extent[1] * sum(map(len, requested.values())))
        results = await asyncio.gather(
            *(group.read(indexes, [extent]) for group, indexes in requested.items() if indexes)
        )
        fragments: dict[int, memoryview] = {}
        for index, found in (item for result in results for item in result.items()):
            try:
                if isinstance(found, ShardFailure):
                    raise found
                seed = shard_seed(self._blob.shards_id, index)
                self.bytes_read += extent[1]
                fragments[index] = open_frame(seed, segment, found[0], self._stripes.fragment_bytes(segment))
            except ShardFailure as failure:
                self.bad[index] = ShardFinding(failure_state(failure), detail=str(failure))
            except BadFrame as error:
                self.bad[index] = ShardFinding(ShardState.CORRUPT, detail=str(error))
        return fragments

    def _decode_segment(self, segment: int, fragments: Mapping[int, memoryview], cipher: SegmentCipher | None) -> bytes:
        """Decode and decrypt a segment, recording inconsistent shards in `bad`. Raises `DecryptionError`."""
        chosen = {index: fragments[index] for index in sorted(fragments)[: self._blob.profile.k]}
        coded = self._codec.decode(chosen, self._stripes.coded_bytes(segment))
        for index, fragment in enumerate(self._codec.encode(coded)):
            if index in fragments and fragments[index] != fragment:
                detail = f"frame {segment} has a valid checksum but does not match the other shards"
                self.bad[index] = ShardFinding(ShardState.CORRUPT, detail=detail)
        return coded if cipher is None else cipher.open(segment, coded, last=self._stripes.is_last(segment))
