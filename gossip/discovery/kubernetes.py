"""Discovers nodes in other Kubernetes pods through the EndpointSlices of their service.

Pods that are not ready are included, because no pod becomes ready until it has reached another.
"""

from __future__ import annotations

import asyncio
import ipaddress
import logging
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from gossip.addresses import ClusterAddress, address_of
from gossip.discovery.kubernetes_api import SERVICE_ACCOUNT, KubernetesApi, KubernetesApiError

logger = logging.getLogger("gossip.discovery.kubernetes")

INITIAL_POLL_SECONDS = 1.0
MAX_POLL_SECONDS = 30.0
MAX_DISCOVERED = 256
"""The maximum number of addresses retained. A few are enough to discover the whole cluster."""
MAX_SLICES = 10
"""The number of EndpointSlices requested per page."""
MAX_PAGES = 50


class KubernetesDiscovery:
    """A source of node addresses that polls the Kubernetes API while `run()` is running."""

    def __init__(
        self, selector: str, port: int, environment: Mapping[str, str], account: Path = SERVICE_ACCOUNT
    ) -> None:
        """Create the source. `selector` is the slices' label selector, and `port` is every node's cluster port."""
        self._selector = selector
        self._port = port
        self._api = KubernetesApi(environment, account)
        self._found: tuple[ClusterAddress, ...] = ()

    def __call__(self) -> Sequence[ClusterAddress]:
        return self._found

    async def run(self, on_found: Callable[[], None]) -> None:
        """Poll for addresses until cancelled. The last result is retained while the Kubernetes API is unavailable."""
        wait_seconds, last_error = INITIAL_POLL_SECONDS, ""
        while True:
            try:
                found = await self.look()
            except KubernetesApiError as error:
                if str(error) != last_error:
                    last_error = str(error)
                    logger.warning("Node discovery in Kubernetes failed", extra={"reason": last_error})
            else:
                last_error = ""
                is_new = not set(found) <= set(self._found)
                self._found = found
                if is_new:
                    on_found()
            await asyncio.sleep(wait_seconds)
            wait_seconds = min(2 * wait_seconds, MAX_POLL_SECONDS)

    async def look(self) -> tuple[ClusterAddress, ...]:
        """Fetch the current node addresses. Raises `KubernetesApiError` on failure."""
        async with self._api.connected():
            found = await self._addresses()
        return tuple(address_of(host, self._port) for host in found)

    async def _addresses(self) -> Sequence[str]:
        """Return up to `MAX_DISCOVERED` addresses from the slices that match the selector."""
        found: dict[str, None] = {}
        token, matched = "", False
        for _ in range(MAX_PAGES):
            # Fetch the next page of the list.
            query = {"labelSelector": self._selector, "limit": str(MAX_SLICES)} | ({"continue": token} if token else {})
            slices = await self._api.get("discovery.k8s.io/v1", "endpointslices", query)
            matched = matched or bool(_objects(slices, "items"))
            found.update(dict.fromkeys(_addresses(slices)))
            token = _continue_token(slices)
            if not token or len(found) >= MAX_DISCOVERED:
                break
        if not matched:
            raise KubernetesApiError(
                f"no EndpointSlice in the namespace {self._api.namespace!r} has the labels {self._selector!r} of "
                "CLUSTER_KUBERNETES_SELECTOR; slices have those of their service, and kubernetes.io/service-name=NAME"
            )
        return list(found)[:MAX_DISCOVERED]


def _continue_token(slices: Any) -> str:
    """Return the continuation token for the next page, or "" after the last page."""
    metadata = slices.get("metadata") if isinstance(slices, dict) else None
    token = metadata.get("continue") if isinstance(metadata, dict) else None
    return token if isinstance(token, str) else ""


def _addresses(slices: Any) -> Iterator[str]:
    """Yield the IP addresses in an EndpointSliceList, skipping malformed entries and host names."""
    for each in _objects(slices, "items"):
        for endpoint in _objects(each, "endpoints"):
            addresses = endpoint.get("addresses")
            for text in addresses if isinstance(addresses, list) else ():
                try:
                    yield str(ipaddress.ip_address(str(text)))
                except ValueError:  # Manually created slices may contain host names.
                    continue


def _objects(parent: Any, name: str) -> list[dict[str, Any]]:
    children = parent.get(name) if isinstance(parent, dict) else None
    return [child for child in children if isinstance(child, dict)] if isinstance(children, list) else []
