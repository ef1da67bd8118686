"""A blob that is not encrypted is proved by its hash before it is coded anew; and one without a byte has shards too."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest
from blake3 import blake3

from dataplane.contracts.storage import BlobRecord, ErasureProfile
from dataplane.crypto.envelope import Envelope
from dataplane.jobs.redundancy.recode import BlobRecoder
from dataplane.jobs.redundancy.repair_throttle import RepairThrottle
from dataplane.placement.stripe import Stripe
from dataplane.shards.reading.reader import ShardReader
from dataplane.shards.writing.store_selection import WriteSettings
from dataplane.shards.writing.writer import ShardWriter
from dataplane.tasks.lease_state import HeldLease
from tests.support.crashes.damage import open_six, write_blob
from tests.support.doubles.memory_transport import MemoryTransport
from tests.support.engine import RING

LEASE = HeldLease("test", "test", 1, 30.0, 0.0)
STRIPES = [Stripe(ErasureProfile(2, 2), node_cap=4, cell_cap=4)]


@dataclass
class Row:
    blob: BlobRecord | None = None
    asked: list[HeldLease] = field(default_factory=list)

    async def is_referenced(self, _blob: BlobRecord) -> bool:
        return True

    async def change_shards(self, lease: HeldLease, _old: BlobRecord, new: BlobRecord) -> bool:
        self.asked.append(lease)
        self.blob = new
        return True


@pytest.mark.parametrize("sealed", [False, True])
@pytest.mark.parametrize("size", [0, 1, 200_000])
async def test_re_encoding_preserves_the_data_and_checks_its_hash(tmp_path: Path, size: int, sealed: bool) -> None:
    data = b"d" * size
    async with open_six(tmp_path) as stores:
        old = replace(await write_blob(stores, data, sealed=sealed), content_hash=blake3(data).digest())
        row = Row()
        recode = BlobRecoder(row, stores.transport, Envelope(RING), RepairThrottle(1 << 40), spare_bytes=0)
        if size and not sealed:
            files = stores.shard_files()
            wrong = replace(old, content_hash=bytes(32))
            assert not await recode.run(LEASE, wrong, STRIPES, stores.transport.numbers)
            assert (row.asked, stores.shard_files()) == ([], files)
        assert await recode.run(LEASE, old, STRIPES, stores.transport.numbers)
        assert row.blob is not None
        assert (row.blob.id, row.blob.profile, row.asked) == (old.id, ErasureProfile(2, 2), [LEASE])
        await stores.transport.delete(old.shards_id, dict(enumerate(old.stores)))
        assert len(stores.shard_files()) == 4
        read = ShardReader(stores.transport, Envelope(RING)).read(row.blob, 0, size)
        assert b"".join([bytes(piece) async for piece in read]) == data


async def test_a_blob_on_two_nodes_is_not_re_encoded_onto_one() -> None:
    transport = MemoryTransport(8, nodes=2)
    writer = ShardWriter(transport, Envelope(RING), WriteSettings()).begin(4)
    await writer.write(b"data", last=True)
    blob = (await writer.finish()).blob
    one_node = [store.record.number for store in transport.stores.values() if store.record.node_id == "node-0"]
    recode = BlobRecoder(Row(), transport, Envelope(RING), RepairThrottle(1 << 40), spare_bytes=0)
    assert not await recode.run(LEASE, blob, STRIPES, one_node)
