"""Reads and writes the blob files of a backup.

A file contains the blob's id (16 bytes), its content, and the SHA-256 of both (32 bytes). Blobs are immutable, so a
file is rewritten only if it is damaged.
"""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import AsyncGenerator, Iterator
from contextlib import aclosing
from typing import Final
from uuid import UUID

from anvil_durability.backup.cluster_stores import ClusterStores
from anvil_durability.backup.manifest import blob_file
from anvil_durability.backup.targets.base import BackupTarget, DamagedFile
from dataplane.contracts.storage import BlobRecord
from dataplane.erasure.stripes import StripeLayout

_ID_BYTES: Final = 16
_DIGEST_BYTES: Final = 32
OVERHEAD_BYTES: Final = _ID_BYTES + _DIGEST_BYTES


async def write_blob(target: BackupTarget, stores: ClusterStores, blob: BlobRecord) -> None:
    """Copy a blob from the cluster to the target atomically.

    Raise `TooFewFragmentsError`, `TierUnavailable` or `BackupFailed` on failure.
    """
    writer = await asyncio.to_thread(target.create, blob_file(str(blob.id)))
    digest = hashlib.sha256()

    def put(data: bytes) -> None:
        digest.update(data)
        writer.write(data)

    try:
        await asyncio.to_thread(put, blob.id.bytes)
        async with aclosing(stores.read_content(blob)) as segments:
            async for coded in segments:
                await asyncio.to_thread(put, coded)
        await asyncio.to_thread(writer.write, digest.digest())
        await asyncio.to_thread(writer.commit)
    finally:
        await asyncio.to_thread(writer.abandon)


async def read_blob(target: BackupTarget, blob: BlobRecord) -> AsyncGenerator[bytes, None]:
    """Yield the segments of a backed-up blob. If the file is corrupt, raise `DamagedFile` before the last one."""
    stripes, pieces = StripeLayout.of(blob), verified_content(target, str(blob.id))
    buffer = bytearray()
    for segment in range(stripes.segments):
        size = stripes.coded_bytes(segment)
        while len(buffer) < size or stripes.is_last(segment):
            piece = await asyncio.to_thread(next, pieces, None)
            if piece is None:
                break
            buffer += piece
        if len(buffer) < size or (stripes.is_last(segment) and len(buffer) > size):
            raise DamagedFile(f"{blob_file(str(blob.id))} has not the length that its row says")
        yield bytes(buffer[:size])
        del buffer[:size]


def verified_content(target: BackupTarget, blob_id: str) -> Iterator[bytes]:
    """Yield the content of a blob file. Raise `DamagedFile` if its id or, at the end, its checksum is wrong."""
    name, digest = blob_file(blob_id), hashlib.sha256()
    buffer, has_header = bytearray(), False
    for chunk in target.read(name):
        buffer += chunk
        if not has_header and len(buffer) >= _ID_BYTES:
            if buffer[:_ID_BYTES] != UUID(blob_id).bytes:
                raise DamagedFile(f"{name} has changed: it begins with the id of another blob")
            digest.update(buffer[:_ID_BYTES])
            del buffer[:_ID_BYTES]
            has_header = True
        if has_header and len(buffer) > _DIGEST_BYTES:
            content = bytes(buffer[:-_DIGEST_BYTES])
            del buffer[:-_DIGEST_BYTES]
            digest.update(content)
            yield content
    if not has_header or bytes(buffer) != digest.digest():
        raise DamagedFile(f"{name} has changed: its SHA-256 is not that at its end")
