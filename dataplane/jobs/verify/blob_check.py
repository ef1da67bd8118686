"""Verifies a blob by inspecting its shard files and, optionally, decoding its content.

The blob's row is reloaded before any damage is reported, because blobs can be deleted or moved during the check.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from collections.abc import Mapping, Sequence
from concurrent.futures import Executor
from typing import Protocol
from uuid import UUID

from dataplane.contracts.values import BlobRecord
from dataplane.crypto.envelope import Envelope, SegmentCipher
from dataplane.crypto.keys import BrokenSeal
from dataplane.erasure.codec import codec_for
from dataplane.erasure.stripes import Stripes
from dataplane.errors import EncryptionKeyMissing
from dataplane.jobs.verify.verdicts import WELL, BadShard, Depth, Redundancy, Totals, Verdict
from dataplane.objects.digests import ContentHash, DigestFeed
from dataplane.ports import Digest
from dataplane.shards.frames import BadFrame, open_frame, shard_seed
from dataplane.shards.inspect import Pace, ShardFinding, ShardState, inspect_shard, state_of
from dataplane.transport.base import ReadGroup, ShardFailure, ShardTransport

LOOKS = 5
"""The maximum number of attempts to verify a blob whose shards are being moved."""

SHARDS_AT_ONCE = 12
"""The number of shards inspected concurrently. Each uses about 1 MiB of memory."""

REMEMBERED_BLOBS = 65_536
"""The size of the cache of verified blobs, which avoids rereading blobs shared by copies."""


class BlobChangedError(Exception):
    """The blob was deleted or moved during verification.

    The caller must reload the object or part that refers to it.
    """


class LivingBlobs(Protocol):
    async def blob(self, blob_id: UUID) -> BlobRecord | None:
        """Return the blob's current record, or None if it is no longer referenced."""
        ...


class BlobProver:
    """A verifier that checks blobs at a fixed depth and accumulates statistics in `totals`."""

    def __init__(
        self,
        blobs: LivingBlobs,
        transport: ShardTransport,
        envelope: Envelope,
        digest_pool: Executor,
        totals: Totals,
        *,
        depth: Depth,
        pace: Pace | None = None,
    ) -> None:
        self._blobs = blobs
        self._transport = transport
        self._envelope = envelope
        self._digest_pool = digest_pool
        self._totals = totals
        self._depth = depth
        self._pace = pace
        self._room = asyncio.Semaphore(SHARDS_AT_ONCE)
        self._proved: OrderedDict[UUID, tuple[UUID, tuple[int, ...]]] = OrderedDict()

    async def prove(self, blob: BlobRecord, digests: Sequence[Digest] = ()) -> Verdict:
        """Verify a blob and return the verdict.

        At depth READ, the plaintext is also fed to `digests`. Raises `BlobChangedError`.
        """
        if not digests and self._proved.get(blob.id) == blob.places:
            return WELL
        for _ in range(LOOKS):
            bad = await self._look_at_shards(blob)
            if not bad:
                break
            now = await self._blobs.blob(blob.id)
            if now is None:
                raise BlobChangedError(str(blob.id))
            if now.places == blob.places:
                break
            blob = now
        self._totals.profiles[str(blob.profile)] += 1
        good = [index for index in range(blob.profile.shards) if index not in bad]
        detail = ""
        if self._depth is Depth.READ and len(good) >= blob.profile.k:
            reading = _Reading(blob, self._envelope, self._transport, self._pace)
            detail = await reading.run(good, digests, self._digest_pool)
            bad |= reading.bad
            self._totals.bytes_read += reading.bytes_read
            if detail or reading.bad:
                now = await self._blobs.blob(blob.id)
                if now is None or now.places != blob.places:
                    raise BlobChangedError(str(blob.id))
        verdict = _verdict(blob, bad, detail)
        if verdict.state is Redundancy.FULL:
            self._remember(blob)
        return verdict

    async def _look_at_shards(self, blob: BlobRecord) -> dict[int, ShardFinding]:
        """Inspect all shards and return the findings for the bad ones, by index."""

        async def look(index: int) -> ShardFinding:
            async with self._room:
                full = self._depth is not Depth.QUICK
                return await inspect_shard(self._transport, blob, index, full=full, pace=self._pace)

        findings = await asyncio.gather(*(look(index) for index in range(blob.profile.shards)))
        for finding in findings:
            self._totals.shards[finding.state] += 1
            self._totals.bytes_read += finding.bytes_read
        return {index: found for index, found in enumerate(findings) if found.state is not ShardState.GOOD}

    def _remember(self, blob: BlobRecord) -> None:
        self._proved[blob.id] = blob.places
        if len(self._proved) > REMEMBERED_BLOBS:
            self._proved.popitem(last=False)


def _verdict(blob: BlobRecord, bad: Mapping[int, ShardFinding], detail: str) -> Verdict:
    shards = tuple(
        BadShard(blob.shards_id, index, blob.stores[index], found.state, found.detail)
        for index, found in sorted(bad.items())
    )
    if detail or blob.profile.shards - len(bad) < blob.profile.k:
        return Verdict(Redundancy.LOST, shards, detail=detail)
    return Verdict(Redundancy.SHORT, shards) if shards else WELL


class _Reading:
    """A read of all good shards of a blob, which decodes from k of them and compares the rest with the result."""

    def __init__(self, blob: BlobRecord, envelope: Envelope, transport: ShardTransport, pace: Pace | None) -> None:
        self.bad: dict[int, ShardFinding] = {}
        self.bytes_read = 0
        self._blob = blob
        self._stripes = Stripes.of(blob)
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
            cipher = self._envelope.cipher(blob.encryption, blob.id.bytes) if blob.encryption else None
            for segment in range(self._stripes.segments):
                fragments = await self._fragments(groups, segment)
                if len(fragments) < blob.profile.k:
                    return f"segment {segment} has {len(fragments)} intact shards and needs {blob.profile.k}"
                await feed.feed(self._opened(segment, fragments, cipher))
            await feed.drain()
        except (BrokenSeal, EncryptionKeyMissing) as error:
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
        asked = {group: [index for index in group.indexes if index not in self.bad] for group in groups}
        if self._pace is not None:
            await self._pace(extent[1] * sum(map(len, asked.values())))
        answers = await asyncio.gather(*(group.read(indexes, [extent]) for group, indexes in asked.items() if indexes))
        fragments: dict[int, memoryview] = {}
        for index, found in (item for answer in answers for item in answer.items()):
            try:
                if isinstance(found, ShardFailure):
                    raise found
                seed = shard_seed(self._blob.shards_id, index)
                self.bytes_read += extent[1]
                fragments[index] = open_frame(seed, segment, found[0], self._stripes.fragment_bytes(segment))
            except ShardFailure as failure:
                self.bad[index] = ShardFinding(state_of(failure), detail=str(failure))
            except BadFrame as error:
                self.bad[index] = ShardFinding(ShardState.CORRUPT, detail=str(error))
        return fragments

    def _opened(self, segment: int, fragments: Mapping[int, memoryview], cipher: SegmentCipher | None) -> bytes:
        """Decode and decrypt a segment, recording inconsistent shards in `bad`. Raises `BrokenSeal`."""
        chosen = {index: fragments[index] for index in sorted(fragments)[: self._blob.profile.k]}
        coded = self._codec.decode(chosen, self._stripes.coded_bytes(segment))
        for index, fragment in enumerate(self._codec.encode(coded)):
            if index in fragments and fragments[index] != fragment:
                detail = f"frame {segment} has a valid checksum but does not match the other shards"
                self.bad[index] = ShardFinding(ShardState.CORRUPT, detail=detail)
        return coded if cipher is None else cipher.open(segment, coded, last=self._stripes.is_last(segment))
