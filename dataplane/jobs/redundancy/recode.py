"""Re-encodes a blob with a better erasure profile after stores have been added or have returned.

The new shards are written under a new ID. `replace_shards` then verifies them and points the blob's row to them, in a
transaction that fails if the row has changed, or if the given lease is lost.
"""

from __future__ import annotations

import logging
from collections.abc import Collection, Sequence
from dataclasses import replace
from typing import Protocol

from dataplane.contracts.storage import BlobRecord
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import DecryptionError
from dataplane.erasure.stripes import StripeLayout
from dataplane.errors import EncryptionKeyMissing, OperationAborted
from dataplane.jobs.redundancy.repair_throttle import RepairThrottle
from dataplane.jobs.shard_replacement import ShardRows, replace_shards
from dataplane.objects.digests import ContentHash
from dataplane.placement.stripe import Stripe, Topology
from dataplane.runtime.failpoints import hit
from dataplane.shards.blob_ids import recoded_id
from dataplane.shards.maintenance.rebuild import TooFewFragmentsError
from dataplane.shards.maintenance.recoding import SegmentVerifier, recode_shards
from dataplane.tasks.lease_state import HeldLease
from dataplane.telemetry import metrics
from dataplane.transport.base import ShardFailure, ShardTransport

logger = logging.getLogger("dataplane.jobs.redundancy.recode")

SPARE_BYTES = 1 << 30
"""The space to leave free on each store, unless the blob gains parity.

A blob is stored twice until its old shards are deleted, and requests need space in the meantime. A blob that lacks
parity needs the space as much as a request does.
"""


class RecodeTable(ShardRows, Protocol):
    """The storage for re-encoding results, implemented by `dataplane.metadata.redundancy.recode_rows`."""

    async def is_referenced(self, blob: BlobRecord) -> bool: ...


class BlobRecoder:
    """The blob re-encoder. Each process has one instance."""

    def __init__(
        self,
        rows: RecodeTable,
        transport: ShardTransport,
        envelope: Envelope,
        throttle: RepairThrottle,
        *,
        spare_bytes: int = SPARE_BYTES,
    ) -> None:
        """Create the re-encoder. `envelope` verifies data before encoding."""
        self._rows = rows
        self._transport = transport
        self._envelope = envelope
        self._throttle = throttle
        self._spare_bytes = spare_bytes

    async def run(
        self, lease: HeldLease | None, blob: BlobRecord, stripes: Sequence[Stripe], stores: Collection[int]
    ) -> bool:
        """Re-encode a blob with the first stripe for which enough stores have space, and return whether it changed.

        Raises `LeaseLostError` or `MetadataUnavailable`.
        """
        new = await self._assign_stores(replace(blob, coded_as=recoded_id(blob.id)), stripes, stores)
        if new is None:
            return False
        try:
            written = await recode_shards(
                self._transport, blob, new, verify=self.segment_verifier(blob), pace=self._throttle.pace
            )
        except (ShardFailure, TooFewFragmentsError, DecryptionError, EncryptionKeyMissing) as error:
            if await self._rows.is_referenced(blob):  # Otherwise its object has been deleted meanwhile.
                self._log_failure("Re-encoding failed", new, str(error))
            return False
        metrics.RECODE_WRITTEN_BYTES.inc(written.bytes_written)
        hit("jobs.recode_published")
        if not await self._switch(lease, blob, new):
            return False
        hit("jobs.recode_row_changed")
        metrics.RECODED_BLOBS.inc()
        return True

    async def _assign_stores(
        self, new: BlobRecord, stripes: Sequence[Stripe], stores: Collection[int]
    ) -> BlobRecord | None:
        """Return the blob with a profile and stores assigned, or None if too few stores have space."""
        parity = new.profile.m
        for stripe in stripes:
            new = replace(new, profile=stripe.profile)
            needed_bytes = StripeLayout.of(new).shard_bytes + (0 if stripe.profile.m > parity else self._spare_bytes)
            with_space = await self._transport.writable(needed_bytes, keep_headroom=True)
            writable = Topology(each for each in with_space if each.number in stores)
            if self._transport.spans_nodes and len(writable.nodes) < 2:
                continue  # More parity on a single node is no substitute for shards on several nodes.
            if stripe.fits(writable):
                chosen = stripe.place(new.id.bytes, writable)
                return replace(new, stores=tuple(store.number for store in chosen))
        return None

    def segment_verifier(self, blob: BlobRecord) -> SegmentVerifier:
        """Return a function that verifies the blob's segments and raises `DecryptionError` on corruption.

        Corrupt data must not replace the shards from which it might still be recovered.
        """
        stripes = StripeLayout.of(blob)
        if (cipher := self._envelope.blob_cipher(blob)) is not None:

            def open_segment(segment: int, coded: bytes) -> None:
                cipher.open(segment, coded, last=stripes.is_last(segment))

            return open_segment
        content = ContentHash()

        def hash_segment(segment: int, coded: bytes) -> None:
            content.update(coded)
            if stripes.is_last(segment) and blob.content_hash and content.digest() != blob.content_hash:
                raise DecryptionError("the bytes are not those that were stored: BLAKE3 mismatch")

        return hash_segment

    async def _switch(self, lease: HeldLease | None, old: BlobRecord, new: BlobRecord) -> bool:
        try:
            return await replace_shards(self._transport, self._rows, old, new, lease=lease, pace=self._throttle.pace)
        except ShardFailure as failure:
            self._log_failure("Verification of a re-encoded shard failed", new, str(failure))
            return False
        except OperationAborted:
            return False

    def _log_failure(self, message: str, new: BlobRecord, reason: str) -> None:
        logger.warning(message, extra={"blob": str(new.id), "profile": str(new.profile), "reason": reason})
