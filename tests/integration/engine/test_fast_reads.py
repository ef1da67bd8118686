"""The fast path of reads returns what was stored, and hands over wherever something is not as it should be."""

from __future__ import annotations

import asyncio
import errno
import random
import threading
from collections.abc import AsyncIterator, Sequence
from contextlib import aclosing
from dataclasses import dataclass
from pathlib import Path

import pytest

from dataplane.contracts.storage import BlobRecord, RepairReason
from dataplane.crypto.envelope import Envelope
from dataplane.erasure.stripes import CHUNK_BYTES, SegmentRange, StripeLayout
from dataplane.errors import ObjectDamaged
from dataplane.runtime import failpoints
from dataplane.shards.reading import spans
from dataplane.shards.reading.reader import ReadSettings, ShardReader
from dataplane.shards.writing.store_selection import WriteSettings
from dataplane.shards.writing.writer import ShardWriter
from dataplane.transport.drive_executor import DriveExecutor
from tests.support.engine import RING, Stores, make_stores

SEGMENT = 1 << 18
SIZE = 7 * SEGMENT + 12_345
DATA = random.Random(3).randbytes(SIZE)


@dataclass
class Stored:
    stores: Stores
    blob: BlobRecord
    reader: ShardReader
    damage: list[tuple[int, RepairReason]]

    async def read(self, start: int = 0, stop: int = SIZE) -> bytes:
        return b"".join([bytes(piece) async for piece in self.reader.read(self.blob, start, stop)])

    def shard(self, index: int) -> Path:
        return Path(self.stores.directories[self.blob.stores[index] - 1].path_of(self.blob.shards_id, index))

    def flip(self, index: int, position: int) -> None:
        data = bytearray(self.shard(index).read_bytes())
        data[position] ^= 1
        self.shard(index).write_bytes(data)


@pytest.fixture
def settings() -> WriteSettings:
    return WriteSettings(segment_bytes=SEGMENT)


@pytest.fixture
def is_encrypted() -> bool:
    return True


@pytest.fixture(autouse=True)
def write_whole_segments(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """Write the format of releases up to 0.2.0 in the cases that are named after it."""
    if "whole-segments" in request.node.name:
        monkeypatch.setattr("dataplane.shards.writing.writer.ShardWriter.chunk_bytes", lambda _writer, _size: 0)


ALL_FORMATS = pytest.mark.parametrize(
    ("settings", "is_encrypted"),
    [
        pytest.param(WriteSettings(segment_bytes=SEGMENT), True, id="chunks"),
        pytest.param(WriteSettings(segment_bytes=SEGMENT + 1001), True, id="partial-last-chunk"),
        pytest.param(WriteSettings(segment_bytes=SEGMENT), True, id="whole-segments"),
        pytest.param(WriteSettings(segment_bytes=SEGMENT), False, id="unencrypted"),
    ],
)


@pytest.fixture(params=[1, 3, 6], ids=["1+0", "2+1", "4+2"])
async def stored(
    request: pytest.FixtureRequest, tmp_path: Path, settings: WriteSettings, is_encrypted: bool
) -> AsyncIterator[Stored]:
    stores = make_stores(tmp_path, request.param)
    envelope = Envelope(RING)
    writing = ShardWriter(stores.transport, envelope if is_encrypted else None, settings).begin(SIZE)
    for start in range(0, SIZE, step := settings.segment_bytes):
        await writing.write(DATA[start : start + step], last=start + step >= SIZE)
    damage: list[tuple[int, RepairReason]] = []
    reader = ShardReader(
        stores.transport,
        envelope,
        own_files=stores.transport,
        on_damage=lambda _blob, index, reason: damage.append((index, reason)),
    )
    yield Stored(stores, (await writing.finish()).blob, reader, damage)
    stores.transport.close()


@pytest.fixture
def only_fast(monkeypatch: pytest.MonkeyPatch) -> None:
    """The slow path fails the test."""

    def refuse(*_args: object, **_options: object) -> None:
        raise AssertionError("the fast path did not return all")

    monkeypatch.setattr("dataplane.shards.reading.reader._SegmentReader", refuse)


def test_the_native_extension_is_built_and_finds_libcrypto() -> None:
    assert not isinstance(spans.native_read(), str), spans.native_read()


@ALL_FORMATS
async def test_the_fast_paths_return_every_range_correctly(stored: Stored, request: pytest.FixtureRequest) -> None:
    if stored.blob.encryption is not None:  # Long reads of other blobs have no fast path.
        request.getfixturevalue("only_fast")
    chance = random.Random(11)
    edges = [
        0,
        1,
        CHUNK_BYTES,
        CHUNK_BYTES + 1,
        SEGMENT - 1,
        SEGMENT,
        SEGMENT + 1,
        3 * SEGMENT,
        SIZE - 12_345,
        SIZE - 1,
        SIZE,
    ]
    ranges = [(a, b) for a in edges for b in edges if a <= b]
    ranges += [tuple(sorted((chance.randrange(SIZE), chance.randrange(SIZE)))) for _ in range(40)]  # type: ignore[misc]
    for start, stop in ranges:
        assert await stored.read(start, stop) == DATA[start:stop], (start, stop)
    assert stored.damage == []


@pytest.mark.parametrize("stored", [6], ids=["4+2"], indirect=True)
@pytest.mark.parametrize("is_encrypted", [True, False])
async def test_a_short_range_needs_only_the_shard_that_holds_it(stored: Stored) -> None:
    for index in (0, 1, 3, 4, 5):
        stored.shard(index).unlink()
    start = 3 * SEGMENT + SEGMENT // 2 + 10
    assert await stored.read(start, start + 5000) == DATA[start : start + 5000]
    assert stored.damage == []


@ALL_FORMATS
async def test_a_damaged_short_range_is_reported_and_never_returned(stored: Stored) -> None:
    stored.flip(0, StripeLayout.of(stored.blob).frame_offset(1) + 100)
    start = stored.blob.segment_bytes
    if stored.blob.profile.m == 0:
        with pytest.raises(ObjectDamaged):
            await stored.read(start, start + 200)
    else:
        assert await stored.read(start, start + 200) == DATA[start : start + 200]
    assert set(stored.damage) == {(0, RepairReason.CORRUPT)}


@pytest.mark.usefixtures("only_fast")
async def test_uncached_data_is_read_in_a_thread(stored: Stored, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(spans.SpanReader, "read_cached", lambda *_: None)
    read = []
    original = DriveExecutor.read

    async def noted(lane: DriveExecutor, job: object) -> object:
        read.append(lane.name)
        return await original(lane, job)  # type: ignore[arg-type]

    monkeypatch.setattr(DriveExecutor, "read", noted)
    assert await stored.read(0, SEGMENT) == DATA[:SEGMENT]
    assert len(read) == 1


@pytest.mark.parametrize("stored", [1], ids=["1+0"], indirect=True)
@pytest.mark.usefixtures("only_fast")
async def test_a_partly_cached_read_returns_the_correct_bytes(stored: Stored, monkeypatch: pytest.MonkeyPatch) -> None:
    original = spans.SpanReader.read_cached

    def cached(reader: spans.SpanReader, span: Sequence[SegmentRange]) -> bytes | None:
        return original(reader, span) if span[0].index < 3 else None

    monkeypatch.setattr(spans.SpanReader, "read_cached", cached)
    assert await stored.read(5, SIZE - 5) == DATA[5 : SIZE - 5]


@pytest.mark.parametrize("stored", [6], ids=["4+2"], indirect=True)
@pytest.mark.usefixtures("only_fast")
async def test_a_long_read_is_decrypted_in_a_thread_unless_other_reads_run(
    stored: Stored, monkeypatch: pytest.MonkeyPatch
) -> None:
    original, on_loop = spans.SpanReader.read_cached, []

    def noted(reader: spans.SpanReader, span: Sequence[SegmentRange]) -> bytes | None:
        if threading.current_thread() is threading.main_thread():
            on_loop.append(span[0].index)
        return original(reader, span)

    monkeypatch.setattr(spans.SpanReader, "read_cached", noted)
    stored.reader.settings = ReadSettings(spare_core=True)
    first, second = (stored.reader.read(stored.blob, 0, SIZE) for _ in range(2))
    async with aclosing(first), aclosing(second):
        pieces = [await anext(first) for _ in range(3)]
        assert on_loop == []
        assert await anext(second) == DATA[:SEGMENT]
        pieces += [piece async for piece in first]
    assert b"".join(pieces) == DATA
    assert on_loop == [0, 3, 4, 5, 6, 7]
    on_loop.clear()
    assert (await stored.read(), on_loop) == (DATA, [])


async def test_a_long_read_yields_to_the_event_loop_after_each_segment(stored: Stored) -> None:
    """Also where its client takes everything at once."""
    turns = 0

    async def others() -> None:
        nonlocal turns
        while True:
            turns += 1
            await asyncio.sleep(0)

    beside = asyncio.create_task(others())
    assert await stored.read() == DATA
    beside.cancel()
    assert turns >= SIZE // SEGMENT


@pytest.mark.parametrize("where", ["header", "ciphertext", "tag", "cut short", "gone"])
async def test_a_damaged_shard_is_reported_and_its_data_reconstructed(stored: Stored, where: str) -> None:
    """A shard that is wrong somewhere in its fourth segment, after three that were sent already."""
    k, m = stored.blob.profile.k, stored.blob.profile.m
    stripes = StripeLayout.of(stored.blob)
    frame = stripes.frame_offset(3)
    if where == "gone":
        stored.shard(k - 1).unlink()
    elif where == "cut short":
        with stored.shard(k - 1).open("r+b") as file:
            file.truncate(frame + 100)
    else:
        stored.flip(k - 1, {"header": 20, "ciphertext": frame + 5000, "tag": frame + stripes.frame_bytes(3) - k}[where])
    if m == 0:
        with pytest.raises(ObjectDamaged):
            await stored.read()
        return
    assert await stored.read() == DATA
    assert {index for index, _ in stored.damage} == {k - 1}


@ALL_FORMATS
@pytest.mark.parametrize("stored", [3, 6], ids=["2+1", "4+2"], indirect=True)
async def test_native_and_python_reads_agree_on_randomly_damaged_shards(stored: Stored) -> None:
    chance, reference = random.Random(5), ShardReader(stored.stores.transport, Envelope(RING))
    for _ in range(40):
        path = stored.shard(chance.randrange(stored.blob.profile.k))
        intact = path.read_bytes()
        position = chance.randrange(chance.choice([100, len(intact)]))
        removed = chance.choice([0, 1, 8, len(intact)])
        path.write_bytes(intact[:position] + chance.randbytes(chance.choice([0, 1, 8])) + intact[position + removed :])
        start, stop = sorted(chance.sample(range(SIZE + 1), 2))
        expected = b"".join([piece async for piece in reference.read(stored.blob, start, stop)])
        assert await stored.read(start, stop) == expected == DATA[start:stop]
        path.write_bytes(intact)


async def test_a_read_survives_an_io_error_halfway(stored: Stored) -> None:
    hits = 0

    def fail_once() -> None:
        nonlocal hits
        hits += 1
        if hits == 2:
            raise OSError(errno.EIO, "bad sector")

    with failpoints.armed("shards.read", fail_once):
        assert await stored.read() == DATA
    assert hits > 2


async def test_an_abandoned_read_releases_its_read_ahead_memory(stored: Stored) -> None:
    for pieces in range(1, 6):
        async with aclosing(stored.reader.read(stored.blob, 0, SIZE)) as reading:
            for _ in range(pieces):
                await anext(reading)
    assert stored.reader.read_ahead.memory.used_bytes == 0


async def test_reads_work_without_the_native_extension(stored: Stored, monkeypatch: pytest.MonkeyPatch) -> None:
    for module in ("spans", "reader"):
        monkeypatch.setattr(f"dataplane.shards.reading.{module}.native_read", lambda: "it was not built")
    assert await stored.read() == DATA
    assert await stored.read(SEGMENT - 3, SEGMENT + 3) == DATA[SEGMENT - 3 : SEGMENT + 3]
