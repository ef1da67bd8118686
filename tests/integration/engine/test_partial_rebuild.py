"""Nodes with several shards of a blob combine them for a rebuild, and the result is the lost file."""

from __future__ import annotations

from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path

import pytest

from dataplane.contracts.storage import RepairReason
from dataplane.crypto.envelope import Envelope
from dataplane.erasure.stripes import FRAME_HEAD_BYTES, StripeLayout
from dataplane.placement.policy import StripePolicy
from dataplane.shards.maintenance import partial_rebuild
from dataplane.shards.maintenance.rebuild import rebuild_shards
from tests.integration.engine.test_peer_batches import Stored, write
from tests.support.engine import RING
from tests.support.peers import PeerNode, running_region


@pytest.fixture
async def stored(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Stored]:
    """An 8+4 blob on three nodes, whose rebuild takes two rounds of requests. Stores 1 to 4 are local."""
    monkeypatch.setattr(partial_rebuild, "_BATCHES_PER_REQUEST", 1)
    nodes = [PeerNode(tmp_path / f"n{n}", f"n{n}", range(4 * n + 1, 4 * n + 5)) for n in range(3)]
    async with running_region(nodes) as region:
        region.transport.policy = StripePolicy(tuple(each.record for each in region.conditions().values()))
        blob = await write(region, Envelope(RING))
        assert str(blob.blob.profile) == "8+4"
        yield blob


async def lose_and_rebuild(stored: Stored, store: int) -> None:
    index = stored.blob.stores.index(store)
    path = stored.file(index)
    content = path.read_bytes()
    path.unlink()
    result = await rebuild_shards(
        stored.region.transport,
        stored.blob,
        {index: store},
        bad=[index],
        on_damage=lambda _, damaged, reason: stored.damage.add((damaged, reason)),
    )
    assert not result.failures
    assert path.read_bytes() == content


async def test_any_shard_is_rebuilt_without_transferring_its_sources(stored: Stored) -> None:
    for store in stored.blob.stores:
        await lose_and_rebuild(stored, store)
    assert stored.requests() == 0


@pytest.mark.parametrize("store", [1, 5])
@pytest.mark.parametrize("segment", [0, 8])
async def test_a_corrupt_source_is_reported_and_not_used(stored: Stored, store: int, segment: int) -> None:
    index = stored.blob.stores.index(store)
    data = bytearray(stored.file(index).read_bytes())
    data[StripeLayout.of(stored.blob).frame_offset(segment) + FRAME_HEAD_BYTES] ^= 1
    stored.file(index).write_bytes(data)
    await lose_and_rebuild(stored, 12)
    assert stored.damage == {(index, RepairReason.CORRUPT)}


async def test_nodes_of_an_older_version_are_asked_for_plain_reads(stored: Stored) -> None:
    transport = stored.region.transport
    transport.policy = replace(transport.policy, has_old_nodes=True)
    await lose_and_rebuild(stored, 12)
    assert not any("/shards/read-partial" in node.requests for node in stored.region.nodes.values())
