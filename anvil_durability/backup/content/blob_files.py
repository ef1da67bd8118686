"""Reads and writes the blob files of a backup.

A file contains the blob's id (16 bytes), its content, and the SHA-256 of both (32 bytes). Blobs are immutable, so a
file is rewritten only if it is damaged. A pack that was only partly readable has a partial file of the same layout.
"""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import AsyncGenerator, Awaitable, Callable, Iterator
from contextlib import aclosing, suppress
from typing import Any, Final
from uuid import UUID

from anvil_durability.backup.cluster_stores import ClusterStores
from anvil_durability.backup.manifest import blob_file
from anvil_durability.backup.targets.base import BackupTarget, DamagedFile, FileSource, write_file
from dataplane.contracts.packs import PACK_BYTES
from dataplane.contracts.storage import BlobRecord
from dataplane.erasure.stripes import StripeLayout
from dataplane.errors import ObjectDamaged

_ID_BYTES: Final = 16
_DIGEST_BYTES: Final = 32
OVERHEAD_BYTES: Final = _ID_BYTES + _DIGEST_BYTES
PARTIAL_SUFFIX: Final = ".partial"
_MAX_PACK_BYTES: Final = 8 * PACK_BYTES
"""A bound for reading unverified files. Compaction writes packs of up to twice the usual size."""


async def write_blob(
    target: BackupTarget, stores: ClusterStores, blob: BlobRecord, in_thread: Callable[..., Awaitable[Any]]
) -> None:
    """Copy a blob from the cluster to the target atomically. `in_thread` runs the blocking calls.

    Raise one of `UNREADABLE` or `BackupFailed` on failure.
    """
    writer = await in_thread(target.create, blob_file(str(blob.id)))
    digest, size = hashlib.sha256(), 0

    def put(data: bytes) -> None:
        digest.update(data)
        writer.write(data)

    try:
        await in_thread(put, blob.id.bytes)
        async with aclosing(stores.read_content(blob)) as segments:
            async for coded in segments:
                await in_thread(put, coded)
                size += len(coded)
        if size != StripeLayout.of(blob).content_bytes:
            raise ObjectDamaged(str(blob.id), 0, blob.profile.k)
        await in_thread(writer.write, digest.digest())
        await in_thread(writer.commit)
    finally:
        await in_thread(writer.abandon)


async def read_blob(target: BackupTarget, blob: BlobRecord) -> AsyncGenerator[bytes]:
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


def read_content_range(target: BackupTarget, name: str, start: int, stop: int) -> bytes:
    """Return the unverified bytes [start, stop) of a blob file's content. Raise `DamagedFile` if they are missing."""
    data = target.read_range(name, _ID_BYTES + start, _ID_BYTES + stop)
    if len(data) != stop - start:
        raise DamagedFile(f"{name} is shorter than its row says")
    return data


def write_partial(target: BackupTarget, pack_id: UUID, content: bytes) -> None:
    data = pack_id.bytes + content
    write_file(target, blob_file(str(pack_id)) + PARTIAL_SUFFIX, data + hashlib.sha256(data).digest())


def read_unverified(source: FileSource, pack_id: UUID, *, partial: bool) -> bytes:
    """Return as much of a pack's file as can be read, which may be nothing. Each body in it has its own checksum."""
    data = bytearray()
    with suppress(DamagedFile):
        for chunk in source.read(blob_file(str(pack_id)) + (PARTIAL_SUFFIX if partial else "")):
            data += chunk
            if len(data) > _MAX_PACK_BYTES:
                break
    if hashlib.sha256(memoryview(data)[:-_DIGEST_BYTES]).digest() == data[-_DIGEST_BYTES:]:
        del data[-_DIGEST_BYTES:]
    return bytes(memoryview(data)[_ID_BYTES:])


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
