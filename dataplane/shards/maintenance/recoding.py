"""Re-encodes a blob with a different erasure coding profile, one batch of segments at a time.

Segments stay encrypted, so neither the server's key nor the object owner's is needed. The new shards have their own id,
and the old ones remain readable. The caller must verify the result.
"""

from __future__ import annotations

from collections.abc import Callable

from dataplane.contracts.storage import BlobRecord
from dataplane.erasure.codec import codec_for
from dataplane.erasure.stripes import StripeLayout
from dataplane.shards.maintenance.inspect import ThrottleCallback
from dataplane.shards.maintenance.rebuild import RebuildResult, ShardSetWriter
from dataplane.shards.reading.coded_segments import BACKGROUND_TIMEOUTS
from dataplane.shards.reading.fragments import FragmentReader, OnDamage
from dataplane.transport.base import ShardTransport

SegmentVerifier = Callable[[int, bytes], None]
"""A callback that receives each decoded, still encrypted segment in order, and raises if it is not authentic."""


async def recode_shards(
    transport: ShardTransport,
    old: BlobRecord,
    new: BlobRecord,
    *,
    verify: SegmentVerifier,
    pace: ThrottleCallback,
    on_damage: OnDamage | None = None,
) -> RebuildResult:
    """Write all shards of `new` from those of `old`. `pace` is awaited with the bytes read and written per segment.

    On failure, no new shards remain. Raises the first `ShardFailure`, `TooFewFragmentsError` or any error from
    `verify`.
    """
    before, after = StripeLayout.of(old), StripeLayout.of(new)
    decoder, encoder = codec_for(old.profile), codec_for(new.profile)
    writer = ShardSetWriter(transport, new, dict(enumerate(new.stores)), replacing=False)
    fragments = FragmentReader(transport, old, timeouts=BACKGROUND_TIMEOUTS, on_damage=on_damage)
    try:
        for segment in range(before.segments):
            await pace(before.frame_bytes(segment) * old.profile.k + after.frame_bytes(segment) * new.profile.shards)
            good = await fragments.take_next(segment)
            writer.rebuilt.bytes_read += before.frame_bytes(segment) * len(good)
            coded = decoder.decode(good, before.coded_bytes(segment))
            del good
            verify(segment, coded)
            await writer.append(segment, dict(enumerate(encoder.encode(coded))))
            writer.require_all()
        if before.segments == 0:
            await writer.publish_empty()
            writer.require_all()
    except BaseException:
        await writer.discard()
        raise
    finally:
        await fragments.close()
    return writer.rebuilt
