"""Reads a blob as its sequence of encrypted segments, which needs no key."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Iterable

from dataplane.contracts.storage import BlobRecord
from dataplane.erasure.codec import codec_for
from dataplane.erasure.stripes import StripeLayout
from dataplane.shards.reading.fragments import FragmentReader
from dataplane.shards.reading.hedging import FragmentTimeouts
from dataplane.transport.base import ShardTransport

BACKGROUND_TIMEOUTS = FragmentTimeouts(hedge_seconds=5.0, min_hedge_seconds=5.0, give_up_seconds=30.0)
"""The timeouts for reads that are not downloads. Slow drives get more time before hedging."""


async def read_content(
    transport: ShardTransport, blob: BlobRecord, *, suspect: Iterable[int] = ()
) -> AsyncGenerator[bytes]:
    """Yield each segment, decoded from verified fragments. The `suspect` shards are read last.

    Close the iterator. Raises `TooFewFragmentsError`.
    """
    stripes, codec = StripeLayout.of(blob), codec_for(blob.profile)
    fragments = FragmentReader(transport, blob, timeouts=BACKGROUND_TIMEOUTS, suspect=suspect)
    try:
        for segment in range(stripes.segments):
            yield codec.decode(await fragments.take_next(segment), stripes.coded_bytes(segment))
    finally:
        await fragments.close()
