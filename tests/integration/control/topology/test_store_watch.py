"""What the control plane says of stores reaches the engine, and what the node sees of its stores the control plane."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from django.db import OperationalError
from django.db.models import F
from django.db.models.functions import Now

from anvil_durability.databases.in_thread import in_thread
from anvil_durability.databases.topology_changes import TopologyWatcher
from anvil_site.node.drives import store_states
from anvil_site.node.drives.store_states import StoreHeartbeat, StoreStateCache
from control.models import Node, Region, Store, Tenant
from control.services.origin import AuditOrigin
from control.services.topology import stores as service
from control.services.topology.nodes import register_node, register_store
from dataplane.tasks.changes import CommitWatcher
from dataplane.tasks.waiting import cancel_and_wait
from tests.support.doubles.memory_tasks import ManualClock
from tests.support.engine import Stores, make_stores
from tests.support.waiting import until


@pytest.fixture
def stores(tmp_path: Path, region: Region, origin: AuditOrigin) -> Iterator[Stores]:
    made = make_stores(tmp_path, 3)
    node = register_node("node", region=region.name, origin=origin)
    for record in made.records:
        register_store(record.id, node=node, origin=origin)
    yield made
    made.transport.close()


async def writable(stores: Stores) -> list[int]:
    return [record.number for record in await stores.transport.writable(0)]


async def test_store_state_changes_reach_the_transport(stores: Stores, region: Region, origin: AuditOrigin) -> None:
    watch = StoreStateCache(region.name, stores.transport, grace_seconds=600)
    await watch.refresh()
    assert await writable(stores) == [1, 2, 3]
    first, second, _ = await in_thread(lambda: list(Store.objects.order_by("number")))
    await in_thread(lambda: service.set_read_only(first, read_only=True, origin=origin))
    await in_thread(lambda: service.begin_removal(second, force=True, origin=origin))
    await watch.refresh()
    assert await writable(stores) == [3]
    assert [watch.conditions()[number].accepts_shards for number in (1, 2, 3)] == [False, False, True]
    await in_thread(lambda: service.set_read_only(first, read_only=False, origin=origin))
    await in_thread(lambda: service.cancel_removal(second, origin=origin))
    await watch.refresh()
    assert await writable(stores) == [1, 2, 3]


@pytest.mark.usefixtures("stores")
async def test_jobs_that_read_the_topology_wake_only_for_its_changes() -> None:
    topology = TopologyWatcher()

    async def wakes_after(change: Callable[[], object]) -> bool:
        await topology.look()
        seen = topology.count
        await in_thread(change)
        await topology.look()
        return topology.count != seen

    assert not await wakes_after(lambda: Tenant.objects.create(name="another"))
    assert await wakes_after(lambda: Region.objects.update(healing_paused_at=Now()))
    assert await wakes_after(lambda: Node.objects.update(started_at=Now()))
    assert await wakes_after(lambda: Store.objects.filter(number=2).update(fault="missing"))
    assert await wakes_after(lambda: Store.objects.filter(number=2).delete())


async def test_a_store_without_heartbeats_is_marked_away_after_the_grace_period(stores: Stores, region: Region) -> None:
    stores.paths[1].rename(stores.paths[1].with_name("away"))
    clock = ManualClock()
    watch = StoreStateCache(region.name, stores.transport, grace_seconds=600, clock=clock)
    await StoreHeartbeat(region.name, stores.transport, grace_seconds=600).run()
    rows = await in_thread(lambda: {row.number: row for row in Store.objects.all()})
    assert rows[1].last_seen_at is not None
    assert rows[1].capacity_bytes > rows[1].free_bytes > 0
    assert rows[2].last_seen_at is None
    # Seen once, long ago.
    long_ago = F("created_at") - timedelta(hours=2)
    await in_thread(lambda: Store.objects.filter(number=2).update(last_seen_at=long_ago))
    await watch.refresh()
    assert not watch.conditions()[2].away, "the node itself has only just begun to look"
    clock.seconds += 601
    assert watch.conditions()[2].away
    assert not watch.conditions()[1].away


async def test_cached_store_states_survive_a_database_outage(
    stores: Stores, region: Region, monkeypatch: pytest.MonkeyPatch
) -> None:
    watch = StoreStateCache(region.name, stores.transport, grace_seconds=600)
    await watch.refresh()
    before = watch.conditions()

    def fails(*_: object, **__: object) -> None:
        raise OperationalError("away")

    monkeypatch.setattr(service, "conditions", fails)
    await watch.look()
    assert watch.conditions() == before
    with pytest.raises(OperationalError):
        await watch.refresh()


async def test_a_failed_refresh_is_repeated_without_a_further_change(
    stores: Stores, region: Region, origin: AuditOrigin, monkeypatch: pytest.MonkeyPatch
) -> None:
    await in_thread(lambda: service.set_read_only(Store.objects.get(number=1), read_only=True, origin=origin))
    conditions, errors = service.conditions, [OperationalError("away")] * 3

    def fails_at_first(*arguments: Any, **named: Any) -> Any:
        if errors:
            raise errors.pop()
        return conditions(*arguments, **named)

    monkeypatch.setattr(service, "conditions", fails_at_first)
    monkeypatch.setattr(store_states, "POLL_INTERVAL_SECONDS", 0.01)
    monkeypatch.setattr(store_states, "IDLE_INTERVAL_SECONDS", 3600)
    watch = StoreStateCache(region.name, stores.transport, grace_seconds=36_000)
    following = asyncio.create_task(watch.run(CommitWatcher()))
    try:
        await until(watch.conditions, "the states are read")
    finally:
        await cancel_and_wait(following)
    assert await writable(stores) == [2, 3]
