"""Damages shard files in real stores to simulate drive faults, crashes and operator mistakes."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from pathlib import Path

from dataplane.contracts.storage import BlobRecord
from dataplane.crypto.envelope import Envelope
from dataplane.erasure.stripes import FRAME_HEAD_BYTES, SHARD_HEADER_BYTES, StripeLayout
from dataplane.shards.store.layout import shard_path
from dataplane.shards.writing.store_selection import WriteSettings
from dataplane.shards.writing.writer import ShardWriter
from tests.support.engine import RING, Stores, make_stores


def shard_file(stores: Stores, blob: BlobRecord, index: int) -> Path:
    """Where shard `index` lies; the stores are numbered from 1."""
    return Path(shard_path(str(stores.paths[blob.stores[index] - 1]), blob.shards_id, index))


async def write_blob(stores: Stores, data: bytes, *, segment_bytes: int = 64 << 10, sealed: bool = True) -> BlobRecord:
    """A blob in as many shards as the stores allow."""
    envelope = Envelope(RING) if sealed else None
    writer = ShardWriter(stores.transport, envelope, WriteSettings(segment_bytes=segment_bytes))
    blob = writer.begin(len(data))
    for start in range(0, len(data), segment_bytes):
        await blob.write(data[start : start + segment_bytes], last=start + segment_bytes >= len(data))
    written = await blob.finish()
    await writer.close()
    assert written.owed == ()
    return written.blob


@asynccontextmanager
async def open_six(root: Path) -> AsyncIterator[Stores]:
    stores = make_stores(root, 6)
    try:
        yield stores
    finally:
        stores.transport.close()


def flip(file: Path, position: int, bit: int = 0) -> None:
    with open(file, "r+b") as opened:
        opened.seek(position)
        [byte] = opened.read(1)
        opened.seek(position)
        opened.write(bytes([byte ^ (1 << bit)]))


def truncate(file: Path, length: int) -> None:
    with open(file, "r+b") as opened:
        opened.truncate(length)


def append(file: Path, garbage: bytes) -> None:
    with open(file, "ab") as opened:
        opened.write(garbage)


def swap(first: Path, second: Path) -> None:
    between = first.with_name("between")
    first.rename(between)
    second.rename(first)
    between.rename(second)


def into_directory(file: Path) -> None:
    file.unlink()
    file.mkdir()


def into_link(file: Path) -> None:
    """A link to the same bytes: right today, gone with the drive it leads to."""
    moved = file.with_name("moved")
    file.rename(moved)
    file.symlink_to(moved)


def last_frame(blob: BlobRecord) -> int:
    stripes = StripeLayout.of(blob)
    return stripes.frame_offset(stripes.segments - 1)


DAMAGE: Mapping[str, Callable[[Path, BlobRecord], None]] = {
    "magic": lambda file, blob: flip(file, 0),
    "blob id in the header": lambda file, blob: flip(file, 33, 5),
    "padding of the header": lambda file, blob: flip(file, 47, 7),
    "checksum of the header": lambda file, blob: flip(file, SHARD_HEADER_BYTES - 1),
    "length in a frame's head": lambda file, blob: flip(file, SHARD_HEADER_BYTES + 3),
    "checksum in a frame's head": lambda file, blob: flip(file, SHARD_HEADER_BYTES + 4),
    "first byte of a fragment": lambda file, blob: flip(file, SHARD_HEADER_BYTES + FRAME_HEAD_BYTES),
    "head of the last frame": lambda file, blob: flip(file, last_frame(blob) + 10, 3),
    "last byte": lambda file, blob: flip(file, file.stat().st_size - 1, 7),
    "cut by a byte": lambda file, blob: truncate(file, file.stat().st_size - 1),
    "cut to its header": lambda file, blob: truncate(file, SHARD_HEADER_BYTES),
    "empty": lambda file, blob: truncate(file, 0),
    "garbage at the end": lambda file, blob: append(file, b"x"),
    "zeros in the middle": lambda file, blob: zeros(file, file.stat().st_size // 2, 512),
    "a directory in its place": lambda file, blob: into_directory(file),
    "a link in its place": lambda file, blob: into_link(file),
}
"""What may happen to one shard file; each is wrong content, not a missing file."""


def zeros(file: Path, position: int, length: int) -> None:
    with open(file, "r+b") as opened:
        opened.seek(position)
        opened.write(bytes(length))
