"""Reads one body from a pack.

A pack is not encrypted again, so its data shards hold the bodies verbatim, and only the body's own bytes are fetched.
If a shard is slow, unavailable or damaged, the segments around the body are read like those of any other blob.
So is a pack on a tier.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from contextlib import aclosing

import xxhash

from dataplane.contracts.objects import InlineBody, PackedBody
from dataplane.erasure.stripes import StripeLayout
from dataplane.errors import ObjectDamaged
from dataplane.shards.reading.extents import read_extents
from dataplane.shards.reading.reader import ShardReader
from dataplane.telemetry import metrics

logger = logging.getLogger("dataplane.shards.reading.packed")


def entry_checksum(data: bytes) -> int:
    """Return the checksum that a row keeps of its packed bytes: their XXH3-64 as a signed integer."""
    return int.from_bytes(xxhash.xxh3_64_digest(data), signed=True)


async def read_packed(reader: ShardReader, body: PackedBody) -> InlineBody:
    """Return a packed body, verified but not decrypted. Raises `ObjectDamaged`."""
    pack, start, stop = body.pack, body.offset, body.offset + body.length
    extents = [] if pack.is_remote else StripeLayout.of(pack).data_extents(start, stop)
    data = b"".join(await read_extents(reader, pack, extents, reader.settings.patience.hedge_seconds) or ())
    if entry_checksum(data) != body.checksum:
        async with aclosing(reader.read(pack, start, stop)) as pieces:
            data = b"".join([piece async for piece in pieces])
        if entry_checksum(data) != body.checksum:
            metrics.BLOB_READS_DAMAGED.inc()
            logger.error("A packed body does not match its checksum", extra={"blob": str(pack.id), "offset": start})
            raise ObjectDamaged(str(pack.id), 0, pack.profile.k)
    return InlineBody(data, body.encryption, body.compressed_size)


async def read_together(reader: ShardReader, bodies: Sequence[PackedBody]) -> list[InlineBody | None]:
    """Return bodies of one pack, or None for each damaged one. This takes a single request to the pack's tier."""
    start, stop = min(body.offset for body in bodies), max(body.offset + body.length for body in bodies)
    async with aclosing(reader.read(bodies[0].pack, start, stop)) as pieces:
        content = b"".join([piece async for piece in pieces])
    found = ((body, content[body.offset - start : body.offset - start + body.length]) for body in bodies)
    return [
        InlineBody(data, body.encryption, body.compressed_size) if entry_checksum(data) == body.checksum else None
        for body, data in found
    ]
