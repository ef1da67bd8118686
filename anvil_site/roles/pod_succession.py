"""Retires the previous nodes of a pod, and keeps the pod unready until their shards are rebuilt."""

from __future__ import annotations

from typing import Final

from anvil_durability.databases.in_thread import in_thread
from anvil_site.node.cluster.membership import Membership
from anvil_site.web.blob_counter import BlobCounter
from control.models import Node
from control.services.origin import AuditOrigin
from control.services.topology import pods, shard_counts
from dataplane.tasks.registry import PeriodicJob

_INTERVAL_SECONDS: Final = 3.0


def succession_job(node_id: str, membership: Membership) -> PeriodicJob:
    """Return the job that reactivates a node after a scale-down, and retires its predecessors."""
    origin, has_returned, is_done = AuditOrigin(f"node:{node_id}"), False, False

    async def run() -> None:
        nonlocal has_returned, is_done
        if not has_returned:
            await in_thread(lambda: pods.come_back(Node.objects.get(node_id=node_id), origin=origin))
            has_returned = True
        if not is_done and not membership.waiting:
            running = frozenset(membership.peers)
            is_done = await in_thread(lambda: pods.retire_predecessors(node_id, running, origin=origin))

    return PeriodicJob("pod-succession", run, _INTERVAL_SECONDS)


class SuccessionCheck:
    """Keeps a pod unready until the shards of its lost volume are rebuilt, so that no other pod is evicted or updated.

    Objects that cannot be repaired do not count, because the pod would never become ready.
    """

    def __init__(self, node_id: str) -> None:
        self._node_id = node_id
        self._has_passed = False
        problem = "the shards of this pod's lost volume are being rebuilt; see `anvil repair status`"
        self._counter = BlobCounter(shard_counts.count_repairable, problem)

    async def __call__(self) -> str:
        if not self._has_passed:
            if stores := await in_thread(lambda: pods.stores_of(pods.predecessors(self._node_id))):
                await self._counter.require_none(stores)
            self._has_passed = True
        return "no shards of a lost volume are waiting"
