"""Reads a short range from the one or two data shards that hold it, instead of whole segments from k drives.

Nothing is returned unverified. The least that can be verified is a chunk of an encrypted blob, or a frame of an
unencrypted one. An encrypted blob without chunks has to be read in segments.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import islice

from dataplane.contracts.storage import BlobRecord
from dataplane.crypto.envelope import SegmentCipher
from dataplane.crypto.keys import DecryptionError
from dataplane.erasure.frames import BadFrame, open_frame, shard_seed
from dataplane.erasure.stripes import SegmentRange, ShardExtent, StripeLayout
from dataplane.shards.reading.extents import ShardAccess, read_extents
from dataplane.telemetry import metrics


def short_range_extents(blob: BlobRecord, ranges: Sequence[SegmentRange]) -> list[list[ShardExtent]] | None:
    """Return the extents for each segment's part of a range, or None if it is better read in whole segments."""
    if len(ranges) > 2 or (blob.encryption is not None and not blob.chunk_bytes):
        return None
    if len(ranges) == 1 and ranges[0].stop - ranges[0].start == blob.size:
        return None
    stripes = StripeLayout.of(blob)
    size = sum(wanted.stop - wanted.start for wanted in ranges)
    if size > blob.segment_bytes or size == sum(stripes.plain_bytes(wanted.index) for wanted in ranges):
        return None
    if stripes.sealed:
        return [stripes.coded_extents(stripes.coded_chunks(wanted)) for wanted in ranges]
    return [
        [
            (shard, stripes.frame_offset(wanted.index), stripes.frame_bytes(wanted.index))
            for shard, _, _ in stripes.coded_extents(wanted)
        ]
        for wanted in ranges
    ]


async def read_short_range(
    shards: ShardAccess,
    blob: BlobRecord,
    cipher: SegmentCipher | None,
    parts: Sequence[tuple[SegmentRange, Sequence[ShardExtent]]],
    patience_seconds: float,
) -> list[memoryview] | None:
    """Return the plaintext of each part, or None if a shard is slow, unavailable or damaged."""
    extents = [extent for _, of_part in parts for extent in of_part]
    if (found := await read_extents(shards, blob, extents, patience_seconds, signed=cipher is None)) is None:
        return None
    pieces, plain = iter(found), []
    try:
        for wanted, of_part in parts:
            data = list(islice(pieces, len(of_part)))
            start, content = _decrypt(blob, cipher, wanted, data) if cipher else _verify(blob, wanted, of_part, data)
            plain.append(memoryview(content)[wanted.start - start : wanted.stop - start])
    except BadFrame, DecryptionError:
        return None
    metrics.SHARD_FRAMES_GOOD.inc(len(extents))
    return plain


def _decrypt(
    blob: BlobRecord, cipher: SegmentCipher, wanted: SegmentRange, data: Sequence[bytes | memoryview]
) -> tuple[int, bytes]:
    """Return the offset in the segment and the plaintext of the chunks that hold a range."""
    stripes, first = StripeLayout.of(blob), wanted.start // blob.chunk_bytes
    ends = stripes.is_last(wanted.index) and stripes.coded_chunks(wanted).stop == stripes.coded_bytes(wanted.index)
    return first * blob.chunk_bytes, cipher.open(wanted.index, b"".join(data), last=ends, first_chunk=first)


def _verify(
    blob: BlobRecord, wanted: SegmentRange, extents: Sequence[ShardExtent], frames: Sequence[bytes | memoryview]
) -> tuple[int, bytes]:
    """Return the offset in the segment and the content of the frames that hold a range."""
    size = StripeLayout.of(blob).fragment_bytes(wanted.index)
    fragments = [
        open_frame(shard_seed(blob.shards_id, shard), wanted.index, frame, size)
        for (shard, _, _), frame in zip(extents, frames, strict=True)
    ]
    return extents[0][0] * size, b"".join(fragments)
