"""Shard files with changed bytes: never wrong data, never another error than damage, whatever the drive gives back."""

from __future__ import annotations

import asyncio
import functools
import json
import logging
import random
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from uuid import UUID

from dataplane.contracts.storage import BlobRecord, ErasureProfile
from dataplane.crypto.envelope import Envelope, SegmentCipher
from dataplane.erasure.codec import ErasureCodec, codec_for
from dataplane.erasure.frames import BadFrame, pack_header, unpack_header
from dataplane.erasure.profile import MAX_SHARDS
from dataplane.errors import ObjectDamaged
from dataplane.jobs.verify.block_check import BlockCheck
from dataplane.objects.compression.blocks import BLOCK_BYTES, INDEX_ENTRY, encode_block
from dataplane.objects.digests import ContentHash
from dataplane.shards.maintenance.inspect import ShardState, inspect_source
from dataplane.shards.native_read import NativeRead, native_read
from dataplane.shards.reading.reader import ShardReader
from dataplane.shards.store.identity import IDENTITY_FILE, NotAStore, read_identity
from dataplane.shards.writing.frame_encoder import FrameEncoder
from dataplane.shards.writing.store_selection import WriteSettings
from dataplane.shards.writing.writer import ShardWriter
from dataplane.transport.base import Extent, ShardUnreadable
from tests.fuzz.source import Source, cuts
from tests.fuzz.target import Target
from tests.support.compression import log_lines
from tests.support.doubles.memory_transport import MemoryTransport
from tests.support.engine import RING
from tests.support.native_path import python_coder

SEGMENT = 4096
SIZE = 2 * SEGMENT + 77
DATA = random.Random(7).randbytes(SIZE)
ENVELOPE = Envelope(RING)


@dataclass
class _Stored:
    loop: asyncio.AbstractEventLoop
    transport: MemoryTransport
    blob: BlobRecord
    files: list[bytes]


@functools.cache
def _stored() -> _Stored:
    loop = asyncio.new_event_loop()
    transport, blob = loop.run_until_complete(_store())
    files = [transport.stores[number].shards[blob.id, index] for index, number in enumerate(blob.stores)]
    logging.getLogger("dataplane.shards.reading.reader").setLevel(logging.CRITICAL)
    return _Stored(loop, transport, blob, files)


async def _store() -> tuple[MemoryTransport, BlobRecord]:
    transport = MemoryTransport(6)
    writer = ShardWriter(transport, ENVELOPE, WriteSettings(segment_bytes=SEGMENT))
    pending = writer.begin(SIZE)
    for start in range(0, SIZE, SEGMENT):
        await pending.write(DATA[start : start + SEGMENT], last=start + SEGMENT >= SIZE)
    return transport, (await pending.finish()).blob


class _Bytes:
    """A `ShardSource` of bytes in memory."""

    def __init__(self, data: bytes) -> None:
        self._data = data

    async def length(self) -> int:
        return len(self._data)

    async def read(self, extents: Sequence[Extent]) -> list[bytes]:
        found = [self._data[offset : offset + length] for offset, length in extents]
        if [len(piece) for piece in found] != [length for _, length in extents]:
            raise ShardUnreadable("cut short")
        return found


def _edited(source: Source, data: bytes) -> bytes:
    """`data` with a few edits: overwritten, cut, lengthened, moved."""
    for _ in range(source.byte() % 4):
        kind, place = source.byte() % 4, source.integer(2) % (len(data) + 1)
        if kind == 0:
            piece = source.take(source.byte() % 16)
            data = data[:place] + piece + data[place + len(piece) :]
        elif kind == 1:
            data = data[:place]
        elif kind == 2:
            data = data[:place] + source.take(source.byte() % 16) + data[place:]
        else:
            data = data[place:] + data[:place]
    return data


def run_shards(data: bytes) -> None:
    """`edits of each shard, the range to read`."""
    stored, source = _stored(), Source(data)
    files = list(stored.files)
    for _ in range(source.byte() % 5):
        index = source.byte() % 6
        files[index] = files[source.byte() % 6] if source.byte() % 8 == 0 else _edited(source, files[index])
    for index, number in enumerate(stored.blob.stores):
        stored.transport.stores[number].shards[stored.blob.id, index] = files[index]
    start = source.integer(2) % SIZE
    stop = start + source.integer(2) % (SIZE - start) + 1
    good = sum(file == original for file, original in zip(files, stored.files, strict=True))
    try:
        found = stored.loop.run_until_complete(_read(stored, start, stop))
    except ObjectDamaged:
        assert good < stored.blob.profile.k, "enough good shards and no answer"
    else:
        assert found == DATA[start:stop], "wrong bytes"
    for index, file in enumerate(files):
        finding = stored.loop.run_until_complete(inspect_source(_Bytes(file), stored.blob, index, full=True))
        state = ShardState.GOOD if file == stored.files[index] else ShardState.CORRUPT
        assert finding.state is state, (index, finding)


async def _read(stored: _Stored, start: int, stop: int) -> bytes:
    reader = ShardReader(stored.transport, ENVELOPE)
    return b"".join([bytes(piece) async for piece in reader.read(stored.blob, start, stop)])


def run_coder(data: bytes) -> None:
    """Compare the native coder with the Python code. The input gives the profile, encryption, position and sizes."""
    source = Source(data)
    k = 1 + source.byte() % MAX_SHARDS
    profile, rng = ErasureProfile(k, source.byte() % (MAX_SHARDS + 1 - k)), random.Random(data)
    chunk_bytes = rng.choice([0, 16, 100, 4096])
    cipher = SegmentCipher(rng.randbytes(32), rng.randbytes(16), chunk_bytes) if source.flag() else None
    encoder, codec = FrameEncoder(UUID(bytes=rng.randbytes(16)), profile, cipher), codec_for(profile)
    first, ends = source.integer(5), source.flag()
    segments = [rng.randbytes(1 + source.integer(1 + source.flag())) for _ in range(1 + source.byte() % 4)]

    def encode() -> tuple[list[bytes], list[bytes]]:
        frames = encoder.encode(first, segments, ends=ends)
        return list(map(b"".join, frames.values())), list(map(bytes, codec.encode(segments[0])))

    with python_coder():
        frames, fragments = encode()
    assert encode() == (frames, fragments)
    left = dict(rng.sample(list(enumerate(fragments)), k))
    assert list(map(bytes, codec.reconstruct(left, len(segments[0]), range(profile.shards)))) == fragments
    if cipher is not None and not isinstance(native := native_read(), str):
        _check_native_decryption(native, cipher, codec, segments[0], rng)


def _check_native_decryption(
    native: NativeRead, cipher: SegmentCipher, codec: ErasureCodec, plain: bytes, rng: random.Random
) -> None:
    """Decrypt a range of a segment. After a bit has flipped, the result must be the same or None."""
    sealed = cipher.seal(9, plain, last=True)
    data = tuple(map(bytearray, codec.encode(sealed)[: codec.profile.k]))
    start, stop = sorted(rng.sample(range(len(plain) + 1), 2))

    def decrypt(start: int, stop: int) -> bytes | None:
        return native.segment(data, *cipher.key_and_binding, cipher.chunk_bytes, 9, True, len(plain), start, stop)

    assert decrypt(start, stop) == plain[start:stop]
    shard, position = divmod(rng.randrange(len(sealed)), len(data[0]))
    data[shard][position] ^= 1
    assert decrypt(start, stop) in (None, plain[start:stop])
    assert decrypt(0, len(plain)) is None


def run_header(data: bytes) -> None:
    """A shard file's header, or any bytes in its place."""
    try:
        header = unpack_header(data)
    except BadFrame:
        return
    # The padding is under the checksum and means nothing, so bytes may differ where values do not.
    assert unpack_header(pack_header(header)) == header


def run_identity(data: bytes) -> None:
    """`store.json`."""
    with tempfile.TemporaryDirectory() as name:
        path = Path(name)
        (path / IDENTITY_FILE).write_bytes(data)
        try:
            identity = read_identity(path)
        except NotAStore:
            return
    assert json.loads(data)["id"] == identity.id


_ORIGINALS = (bytes(BLOCK_BYTES), log_lines(2000))


def _compressed_seeds() -> list[bytes]:
    first, second = encode_block(_ORIGINALS[0], 0), encode_block(_ORIGINALS[1], 1)
    return [first + second + INDEX_ENTRY.pack(len(first)) + INDEX_ENTRY.pack(len(first + second))]


def run_compressed(data: bytes) -> None:
    """Decode any bytes as a compressed blob of two blocks. They are either rejected or give the original."""
    found, expected = ContentHash(), ContentHash()
    check = BlockCheck(sum(map(len, _ORIGINALS)), [found])
    for piece in cuts(data, data[-20:]):
        check.update(piece)
    if check.fault():
        assert data not in _compressed_seeds()
    else:
        expected.update(b"".join(_ORIGINALS))
        assert found.digest() == expected.digest()


def _header_seeds() -> list[bytes]:
    return [_stored().files[index][:64] for index in (0, 5)]


TARGETS = (
    Target(
        "shards",
        run_shards,
        lambda: [
            bytes(8),
            b"\x02\x00\x01\x01\x01\x00\x00\x10\x08damage!!",
            b"\x01\x03\x01\x08\x02\x01\x01\x00",
            b"\xff" * 60,
        ],
    ),
    Target("coder", run_coder, lambda: [bytes(1), *(random.Random(seed).randbytes(22) for seed in range(20))]),
    Target("compressed_blob", run_compressed, _compressed_seeds),
    Target("shard_header", run_header, _header_seeds, (b"ANVILSHD", b"\x00\x01", b"\x00\x02", b"\x00\x40")),
    Target(
        "store_json",
        run_identity,
        lambda: [b'{"format": 1, "id": "' + b"ab" * 16 + b'"}', b"[" * 99, b'{"format":1}'],
        (b'"format"', b'"id"', b"1", b"null", b"[[[[[[[["),
    ),
)
