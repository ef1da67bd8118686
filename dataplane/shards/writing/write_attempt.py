"""One attempt at writing a blob, with its id, stores and encryption key and the outcome of each shard.

The frames (fragments with checksums) are sent to all write groups concurrently, and the write quorum is tracked. A
write group is the set of shards that go to one drive or peer.

A wide stripe survives the promised failures only with all its shards. If one fails on the first segment, the attempt
fails. After that, it continues while k shards are left, from which the writer can store the blob again.
The same applies to any stripe with a shard that found no space, because repair would find none either.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from functools import partial

from dataplane.contracts.storage import BlobRecord, Encryption, ErasureProfile, StoreRecord
from dataplane.crypto.envelope import Envelope, SegmentCipher
from dataplane.erasure.frames import ShardHeader, pack_header
from dataplane.erasure.stripes import StripeLayout
from dataplane.errors import QuorumNotReached, StorageFull
from dataplane.placement.domains import node_count, spread
from dataplane.placement.rendezvous import rank_stores
from dataplane.placement.stripe import Stripe, Topology
from dataplane.runtime.tracebacks import cancel_and_forget
from dataplane.shards.blob_ids import new_blob_id
from dataplane.shards.plan import QuorumDecision, WritePlan
from dataplane.shards.writing.frame_encoder import FrameEncoder
from dataplane.shards.writing.store_selection import WriteSettings, shard_bytes
from dataplane.telemetry import metrics
from dataplane.transport.base import Buffer, ShardFailure, ShardFailures, ShardTransport, StoreFull, WriteGroup
from dataplane.transport.progress import SilenceTimeout

logger = logging.getLogger("dataplane.shards.writing.write_attempt")

MAX_GRACE_SEGMENTS = 4
"""The batch size from which the grace period no longer grows, so that a hanging store is given up as quickly."""
WIDE_GRACE_FACTOR = 5
"""The factor on the grace period for a wide stripe, where giving up on a slow shard means writing the blob again."""
SLOW_LINK_FACTOR = 2
WIDE_SLOW_LINK_FACTOR = 4
"""How many times slower than another peer's a link may be for its progress to extend the grace period."""

Frames = Mapping[int, Sequence[Buffer]]
Headers = Mapping[int, bytes] | None


class WriteAttempt:
    """The shards of a blob that is being written. Only one task may use it at a time."""

    def __init__(
        self,
        transport: ShardTransport,
        envelope: Envelope | None,
        settings: WriteSettings,
        *,
        stripe: Stripe,
        topology: Topology,
        size: int | None,
        chunk_bytes: int,
        on_straggler: Callable[[asyncio.Task[ShardFailures]], None],
        is_final: bool,
    ) -> None:
        """Choose the blob's id, key and stores.

        `on_straggler` takes ownership of writes that are still running at quorum. `is_final` means that no other
        attempt can follow, so a wide stripe waits for its slow shards and tolerates no failure.
        """
        profile = stripe.profile
        self.plan = WritePlan(profile)
        self.is_wide = transport.policy.is_wide
        if self.is_wide:
            self.plan.quorum = profile.shards
        self.failed_stores: set[int] = set()
        self.full_stores: set[int] = set()
        """The failed stores that had no space."""
        self._is_final = is_final
        self._stripe = stripe
        self._topology = topology
        self._transport = transport
        self._settings = settings
        self._on_straggler = on_straggler
        self.blob_id = new_blob_id()
        self._profile = profile
        self._chunk_bytes = chunk_bytes
        self._encryption: Encryption | None = None
        self._cipher: SegmentCipher | None = None
        if envelope is not None:
            self._encryption, self._cipher = envelope.create(self.blob_id.bytes, chunk_bytes)
        self.encoder = FrameEncoder(self.blob_id, profile, self._cipher)
        self._expected_bytes = shard_bytes(size, profile, settings)
        self._stores = dict(enumerate(stripe.place(self.blob_id.bytes, topology)))
        self._failed_nodes: set[str] = set()
        self._groups: list[WriteGroup] = self._grouped(self._stores)
        self._started = False
        self._failures: dict[int, ShardFailure] = {}

    def record(self, size: int, content_hash: bytes) -> BlobRecord:
        return BlobRecord(
            id=self.blob_id,
            size=size,
            profile=self._profile,
            segment_bytes=self._settings.segment_bytes,
            stores=tuple(self._stores[index].number for index in range(self._profile.shards)),
            encryption=self._encryption,
            content_hash=content_hash,
            chunk_bytes=self._chunk_bytes,
        )

    @property
    def profile(self) -> ErasureProfile:
        return self._profile

    @property
    def is_incomplete(self) -> bool:
        """Whether a finished blob lacks shards that cannot be left to repair."""
        return self._lacks_space or (self.is_wide and bool(self.plan.owed()))

    @property
    def _lacks_space(self) -> bool:
        return any(self._stores[shard].number in self.full_stores for shard in self.plan.failed)

    async def send(self, frames: Frames, count: int, *, final_size: int | None) -> None:
        """Send the frames of the next `count` segments to all shards. `final_size` marks the end of the blob.

        If a store fails on the first segment, its shard is retried on the next store in the ranking. Return when every
        shard has accepted them, failed or exceeded the grace period. Raises `StorageFull` or
        `QuorumNotReached` if the quorum is lost.
        """
        factor = min(max(count, 1), MAX_GRACE_SEGMENTS) * (WIDE_GRACE_FACTOR if self.is_wide else 1)
        grace_seconds = factor * self._settings.straggler_grace_seconds
        is_first, self._started = not self._started, True
        headers = self._headers(final_size) if final_size is not None else None
        sending = [group for group in self._groups if not self.plan.failed.issuperset(group.indexes)]
        while sending:
            failures, late = await self._send_to(sending, frames, headers, grace_seconds)
            self.failed_stores.update(self._stores[shard].number for shard in (*failures, *late))
            self.full_stores.update(
                self._stores[shard].number for shard, failure in failures.items() if isinstance(failure, StoreFull)
            )
            replaced = self._replace(failures) if is_first else {}
            for shard in (failures.keys() - replaced.keys()) | late:
                self.plan.fail(shard)
            sending = self._grouped(replaced) if replaced else []
            self._groups += sending
        if headers is not None:
            for shard in headers.keys() - self.plan.failed:
                self.plan.ack(shard)
        self._require_quorum()
        if self._lacks_space and (is_first or self._is_final):
            raise StorageFull(self._expected_bytes)
        if self.is_wide and not self._is_final:
            self.plan.quorum = self._profile.k

    def decrypt(self, index: int, coded: bytes, *, last: bool) -> bytes:
        """Return the segment that was passed to `send`, given its decoded fragments."""
        return self._cipher.open(index, coded, last=last) if self._cipher else coded

    async def discard(self) -> None:
        """Remove all shards, including published ones. This never raises."""
        for group in self._groups:
            await group.discard()

    def _require_quorum(self) -> None:
        if self.plan.verdict is not QuorumDecision.ABORT:
            return
        failures = [self._failures[shard] for shard in self.plan.failed if shard in self._failures]
        if failures and all(isinstance(failure, StoreFull) for failure in failures):
            raise StorageFull(self._expected_bytes)
        reason = "; ".join(sorted({str(failure) for failure in failures})) or "stores are too slow"
        raise QuorumNotReached(self._profile.shards - len(self.plan.failed), self.plan.quorum, reason)

    def _grouped(self, stores: Mapping[int, StoreRecord]) -> list[WriteGroup]:
        numbers = {index: store.number for index, store in stores.items()}
        return self._transport.write_groups(self.blob_id, numbers, self._expected_bytes)

    def _replace(self, failures: ShardFailures) -> dict[int, StoreRecord]:
        """Assign untried stores to the failed shards, as far as any remain, and return the new assignments.

        A replacement never exceeds the stripe's caps, because losing its node or cell could then lose the blob.
        """
        replaced: dict[int, StoreRecord] = {}
        for shard, failure in failures.items():
            if failure.affects_node:
                self._failed_nodes.add(self._stores[shard].node_id)
            others = [store for index, store in self._stores.items() if index != shard]
            candidates = [
                store
                for store in rank_stores(self.blob_id.bytes, self._topology.stores)
                if store.number not in self.failed_stores
                and store.node_id not in self._failed_nodes
                and self._stripe.admits(store, others)
            ]
            for store in spread(candidates, 1, others):
                self._stores[shard] = replaced[shard] = store
        return replaced

    def _headers(self, size: int) -> dict[int, bytes]:
        stripes = StripeLayout(
            size, self._settings.segment_bytes, self._profile, self._cipher is not None, self._chunk_bytes
        )
        return {shard: pack_header(ShardHeader(self.blob_id, shard, stripes)) for shard in range(self._profile.shards)}

    async def _send_to(
        self, groups: Sequence[WriteGroup], frames: Frames, headers: Headers, grace_seconds: float
    ) -> tuple[ShardFailures, set[int]]:
        """Send the frames to the groups, and return the failures and the late shards by index."""
        late: set[int] = set()
        if len(groups) == 1:
            failures = dict(await groups[0].append(frames, headers))
        else:
            failures, late = await self._send_to_several(groups, frames, headers, grace_seconds)
        for index, failure in failures.items():
            self._failures[index] = failure
            metrics.SHARD_WRITES_FAILED.inc()
            logger.warning(
                "Shard write failed",
                extra={"blob": str(self.blob_id), "shard": index, "reason": str(failure)},
            )
        return failures, late

    async def _send_to_several(
        self, groups: Sequence[WriteGroup], frames: Frames, headers: Headers, grace_seconds: float
    ) -> tuple[dict[int, ShardFailure], set[int]]:
        group_of = {asyncio.create_task(group.append(frames, headers)): group for group in groups}
        waiting = set(group_of)
        failures: dict[int, ShardFailure] = {}
        try:
            while waiting:
                grace = grace_seconds if self._can_continue(group_of, waiting, failures) else None
                progressed_at = partial(self._progressed_at, [group_of[task] for task in waiting], failures)
                with suppress(TimeoutError):
                    async with SilenceTimeout(progressed_at, grace):
                        await asyncio.wait(waiting, return_when=asyncio.FIRST_COMPLETED)
                done = {task for task in waiting if task.done()}
                waiting -= done
                if not done:
                    break
                for task in done:
                    failures.update(task.result())
        except BaseException:
            for task in waiting:
                cancel_and_forget(task)
            raise
        late: set[int] = set()
        for task in waiting:
            late.update(group_of[task].indexes)
            if headers is None or group_of[task].is_queued:
                # A shard that lacks a frame cannot be completed, and queued writes would pile up in memory.
                cancel_and_forget(task)
                await group_of[task].discard()
            else:
                # The write may still succeed, but the shard needs repair until that is confirmed.
                self._on_straggler(task)
        return failures, late

    def _progressed_at(self, pending: Sequence[WriteGroup], failures: ShardFailures) -> float:
        """Return the latest progress of the pending groups whose links keep up with those of the finished peers."""
        failed = {*self.plan.failed, *failures}
        rates = [
            group.network.write_bytes_per_second
            for group in self._groups
            if group.network and group not in pending and not failed.issuperset(group.indexes)
        ]
        if not rates:
            return 0.0
        min_rate = max(rates) / (WIDE_SLOW_LINK_FACTOR if self.is_wide else SLOW_LINK_FACTOR)
        keeping_up = [group for group in pending if group.network and group.network.write_bytes_per_second >= min_rate]
        return max((group.progressed_at for group in keeping_up), default=0.0)

    def _can_continue(
        self,
        group_of: Mapping[asyncio.Task[ShardFailures], WriteGroup],
        waiting: Collection[asyncio.Task[ShardFailures]],
        failures: ShardFailures,
    ) -> bool:
        """Return whether the blob can be stored without the groups that have not responded yet."""
        lost = set(self.plan.failed) | set(failures)
        for task in waiting:
            lost.update(group_of[task].indexes)
        if not self.is_wide or self._is_final:
            return self._profile.shards - len(lost) >= self.plan.quorum
        working = [store for index, store in self._stores.items() if index not in lost]
        return len(working) >= self._profile.k and node_count(working) > 1
