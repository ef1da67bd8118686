"""Determines whether a Kubernetes StatefulSet pod is being removed by a scale-down or is only restarting."""

from __future__ import annotations

import asyncio
from typing import Any

from dataplane.errors import InvalidArgument
from gossip.discovery.kubernetes_api import KubernetesApi


def is_scaled_down(api: KubernetesApi, name: str, pod: str) -> bool:
    """Return whether the StatefulSet has been scaled down to exclude the pod.

    Raises `KubernetesApiError` if the API request fails, and `InvalidArgument` if the pod does not belong to the set.
    """
    owner, _, number = pod.rpartition("-")
    if owner != name or not number.isdecimal():
        raise InvalidArgument("node", pod, f"pods of the StatefulSet {name} are called {name}-0, {name}-1 ...")
    return _is_out_of_range(asyncio.run(_read(api, name)), int(number))


async def _read(api: KubernetesApi, name: str) -> Any:
    async with api.connected():
        return await api.get("apps/v1", f"statefulsets/{name}")


def _is_out_of_range(stateful_set: Any, number: int) -> bool:
    """Return whether the pod's ordinal is outside the set's range.

    Return False if the whole set is being deleted or scaled to zero, because no node would remain to take the shards.
    """
    if stateful_set["metadata"].get("deletionTimestamp"):
        return False
    spec = stateful_set["spec"]
    first = (spec.get("ordinals") or {}).get("start", 0)
    return bool(spec["replicas"]) and not first <= number < first + spec["replicas"]
