"""Background work of one node on blobs whose shards lie on others."""

from __future__ import annotations

import random
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path
from uuid import UUID

import pytest

from dataplane.contracts.storage import BlobRecord, ErasureProfile
from dataplane.crypto.envelope import Envelope
from dataplane.jobs.cleanup.delete_object import DeleteObjectHandler, ShardDeletionError
from dataplane.jobs.redundancy.repair_blob import RepairHandler, RepairIncomplete
from dataplane.jobs.redundancy.repair_throttle import RepairThrottle
from dataplane.shards.maintenance.inspect import ShardState, inspect_shard
from dataplane.shards.writing.store_selection import WriteSettings
from dataplane.shards.writing.writer import ShardWriter
from dataplane.transport.peers.link import PeerLink
from dataplane.transport.peers.messages import PeerMessage
from tests.support.doubles.blob_row import Rows
from tests.support.engine import RING
from tests.support.peers import PeerNode, Region, running_region

DATA = random.Random(8).randbytes((2 << 20) + 5)
RATE = 1 << 40


@pytest.fixture
async def region(tmp_path: Path) -> AsyncIterator[Region]:
    """Four nodes."""
    nodes = [PeerNode(tmp_path / f"n{number}", f"n{number}", [number]) for number in range(1, 5)]
    async with running_region(nodes) as running:
        yield running


async def put(region: Region) -> BlobRecord:
    writer = ShardWriter(region.transport, Envelope(RING), WriteSettings(wanted_profile=ErasureProfile(2, 1)))
    writing = writer.begin(len(DATA))
    for start in range(0, len(DATA), 1 << 20):
        await writing.write(DATA[start : start + (1 << 20)], last=start + (1 << 20) >= len(DATA))
    return (await writing.finish()).blob


def far_shard(blob: BlobRecord) -> tuple[int, int]:
    """Index and store of a shard that is not on the first node."""
    return next((index, number) for index, number in enumerate(blob.stores) if number != 1)


async def repair(region: Region, rows: Rows, away: int | None = None) -> None:
    conditions = {number: replace(condition, away=number == away) for number, condition in region.conditions().items()}
    job = RepairHandler(rows, region.transport, lambda: conditions, RepairThrottle(RATE), bytes_per_second=RATE)
    assert rows.blob is not None
    await job.run({"blob_id": str(rows.blob.id), "shards": {}})


async def require_whole(region: Region, blob: BlobRecord | None) -> None:
    assert blob is not None
    found = [await inspect_shard(region.transport, blob, index, full=True) for index in range(3)]
    assert [each.state for each in found] == [ShardState.GOOD] * 3
    assert len(set(blob.stores)) == 3


async def test_a_shard_lost_on_another_node_is_rebuilt_in_place(region: Region) -> None:
    blob = await put(region)
    _, number = far_shard(blob)
    [file] = region.nodes[f"n{number}"].shard_files()
    file.unlink()
    rows = Rows(blob)
    await repair(region, rows)
    assert rows.blob == blob
    await require_whole(region, blob)


@pytest.mark.parametrize(("reason", "is_scanned"), [("missing", True), ("owed", False)])
async def test_a_missing_remote_shard_triggers_a_scan_of_its_store(
    region: Region, reason: str, is_scanned: bool
) -> None:
    blob = await put(region)
    index, number = far_shard(blob)
    [file] = region.nodes[f"n{number}"].shard_files()
    file.unlink()
    requested: list[int] = []
    job = RepairHandler(
        Rows(blob),
        region.transport,
        region.conditions,
        RepairThrottle(RATE),
        bytes_per_second=RATE,
        on_missing=requested.append,
    )
    await job.run({"blob_id": str(blob.id), "shards": {str(index): reason}})
    assert requested == ([number] if is_scanned else [])


async def test_shards_of_a_dead_node_move_to_other_nodes(region: Region) -> None:
    blob = await put(region)
    index, number = far_shard(blob)
    await region.nodes[f"n{number}"].kill()
    region.without(f"n{number}")
    rows = Rows(blob)
    with pytest.raises(RepairIncomplete, match="waiting"):
        await repair(region, rows)
    assert rows.blob == blob
    await repair(region, rows, away=number)
    assert rows.blob is not None
    [free] = {1, 2, 3, 4} - set(blob.stores)
    assert rows.blob.stores[index] == free
    await require_whole(region, rows.blob)


class Released:
    """One blob that nothing refers to."""

    def __init__(self, blob: BlobRecord) -> None:
        self.blob: BlobRecord | None = blob

    async def released_blobs(self, blob_ids: list[UUID]) -> list[BlobRecord]:
        return [self.blob] if self.blob else []

    async def delete_blob_rows(self, blob_ids: list[UUID]) -> None:
        self.blob = None


async def test_deletions_wait_for_an_unreachable_node(region: Region) -> None:
    blob = await put(region)
    _, number = far_shard(blob)
    released = Released(blob)
    job = DeleteObjectHandler(released, region.transport)
    region.without(f"n{number}")
    with pytest.raises(ShardDeletionError, match=f"1 of 3 shards .* unreachable, as is its node n{number}"):
        await job.run({"blob_id": str(blob.id)})
    assert released.blob == blob
    assert len(region.shard_files()) == 1
    region.know_all()
    await job.run({"blob_id": str(blob.id)})
    assert released.blob is None
    assert region.shard_files() == []


async def test_a_peer_deletes_many_blobs_in_one_request(region: Region, monkeypatch: pytest.MonkeyPatch) -> None:
    blobs, request, sent = [await put(region) for _ in range(5)], PeerLink.request, []

    async def send(link: PeerLink, path: str, description: dict[str, object]) -> PeerMessage:
        sent.append(link.peer.node_id)
        return await request(link, path, description)

    monkeypatch.setattr(PeerLink, "request", send)
    names = [(blob.id, index, store) for blob in blobs for index, store in enumerate(blob.stores)]
    assert await region.transport.delete_shards(names) == [None] * len(names)
    assert region.shard_files() == []
    assert len(sent) == len(set(sent))
