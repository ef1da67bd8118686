"""Reads a pod's StatefulSet, to tell whether the pod is being removed by a scale-down or is only restarting."""

from __future__ import annotations

from dataclasses import dataclass

from dataplane.errors import InvalidArgument
from gossip.discovery.kubernetes_api import KubernetesApi


@dataclass(frozen=True, slots=True)
class StatefulSet:
    name: str
    service: str
    """The headless Service that gives the pods their DNS names."""
    pods: tuple[str, ...]
    """The names of the pods that should run. There are none if the set is being deleted."""
    revision: str
    """The revision that all pods should have, or "" if the controller has not seen the latest change."""

    def has_dropped(self, pod: str) -> bool:
        """Return whether the set has been scaled down to exclude the pod. Raises `InvalidArgument` for a foreign pod.

        Return False if the whole set is deleted or scaled to zero, because no node would remain to take the shards.
        """
        owner, _, number = pod.rpartition("-")
        if owner != self.name or not number.isdecimal():
            name = self.name
            raise InvalidArgument("node", pod, f"pods of the StatefulSet {name} are called {name}-0, {name}-1 ...")
        return bool(self.pods) and pod not in self.pods


def read_stateful_set(api: KubernetesApi, name: str) -> StatefulSet:
    """Raises `KubernetesApiError`."""
    found = api.fetch("apps/v1", f"statefulsets/{name}")
    metadata, spec, status = found["metadata"], found["spec"], found.get("status", {})
    first = (spec.get("ordinals") or {}).get("start", 0)
    count = 0 if metadata.get("deletionTimestamp") else spec["replicas"]
    is_observed = status.get("observedGeneration") == metadata.get("generation")
    return StatefulSet(
        name,
        spec.get("serviceName", ""),
        tuple(f"{name}-{number}" for number in range(first, first + count)),
        status.get("updateRevision", "") if is_observed else "",
    )


def is_scaled_down(api: KubernetesApi, name: str, pod: str) -> bool:
    """Read the StatefulSet, and return `has_dropped`."""
    return read_stateful_set(api, name).has_dropped(pod)
