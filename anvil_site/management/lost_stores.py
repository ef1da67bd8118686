"""Finds the stores (storage directories) whose drive has failed or whose node is down, without a running node."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Sequence
from dataclasses import replace
from functools import partial

from anvil_durability.node_state.primary_store import find_layout
from anvil_site.configuration.options import Options
from control.models import Store
from control.services.topology.lost_stores import LostStore, down_nodes, loss_of, lost_store, recorded_loss
from control.services.topology.store_faults import escape_text
from dataplane.contracts.storage import StoreRecord, StoreState
from dataplane.shards.store.store_health import HANGING_SECONDS, FaultReason, StoreProber, probe_store


def probe_lost_stores(options: Options, local: Sequence[StoreRecord]) -> list[LostStore]:
    """Return the lost stores of the region: `local` ones by a probe, the others as their nodes report them."""
    prober = StoreProber(local, timeout_seconds=HANGING_SECONDS, probe=partial(probe_store, detect_frozen=False))
    faults, paths = asyncio.run(prober.faults()), {store.number: store.path for store in local}
    is_running = find_layout(options.storage_paths).running_node.exists()
    rows = Store.objects.select_related("node").filter(region__name=options.region).exclude(state=StoreState.REMOVED)
    found, down = [], down_nodes()
    for row in rows.order_by("number"):
        if row.number not in paths:
            lost = loss_of(row, down)
        elif (fault := faults.get(row.number)) is not None:
            lost = replace(lost_store(row, fault.reason.value, fault.detail), path=escape_text(paths[row.number]))
        else:
            # Only the node's own probe detects a frozen file system.
            lost = recorded_loss(row) if is_running and row.fault == FaultReason.HANGING else None
        if lost is not None:
            found.append(lost)
    return found


def without_hanging(stores: Sequence[StoreRecord], lost: Iterable[LostStore]) -> list[StoreRecord]:
    """Return the stores whose drives respond. Each access to another would block a thread and wait for a timeout."""
    hanging = {store.number for store in lost if store.reason == FaultReason.HANGING}
    return [store for store in stores if store.number not in hanging]
