"""Announces this node and discovers the cluster's other nodes on the local network with multicast DNS (RFC 6762).

An announcement contains the public name of the cluster secret and the addresses of the node's cluster port.
Announcements are untrusted, so a discovered node must still authenticate.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Sequence

from zeroconf import Error, InterfaceChoice, ServiceStateChange, Zeroconf
from zeroconf.asyncio import AsyncServiceBrowser, AsyncServiceInfo, AsyncZeroconf

from gossip.addresses import ClusterAddress, parse_cluster_address

logger = logging.getLogger("gossip.discovery.mdns")

SERVICE = "_anvil._udp.local."
MAX_DISCOVERED = 256
"""The maximum number of discovered nodes retained. A few are enough to discover the whole cluster."""
MAX_ADDRESSES = 8
"""The maximum number of addresses accepted per node. A node announces at most two."""
LOOKUP_MILLISECONDS = 3000
_CLUSTER, _ADDRESSES = "cluster", "at"


class MdnsDiscovery:
    """A source of node addresses that listens for mDNS announcements while `run()` is running."""

    def __init__(
        self, node_id: str, clusters: Sequence[str], advertised: Sequence[ClusterAddress], listen: ClusterAddress
    ) -> None:
        """Create the source.

        `clusters` holds the public names of the secrets, with the current one first. `advertised` holds this node's
        advertised addresses.
        """
        self._name = f"{node_id}.{SERVICE}"
        self._clusters = clusters
        self._advertised = advertised
        self._listen = listen
        self._found: dict[str, tuple[ClusterAddress, ...]] = {}
        self._lookup_queue: asyncio.Queue[str] = asyncio.Queue(MAX_DISCOVERED)

    def __call__(self) -> Sequence[ClusterAddress]:
        return [address for addresses in self._found.values() for address in addresses]

    async def run(self, on_found: Callable[[], None]) -> None:
        """Announce this node and browse for others until cancelled. Return immediately if multicast is unavailable."""
        all_interfaces = self._listen.is_wildcard or self._listen.is_name
        try:
            network = AsyncZeroconf(interfaces=InterfaceChoice.All if all_interfaces else [self._listen.host])
        except OSError as error:
            logger.warning("Node discovery by mDNS is off", extra={"reason": str(error)})
            return
        try:
            browser = AsyncServiceBrowser(network.zeroconf, SERVICE, handlers=[self._on_service_change])
            try:
                await self._announce(network)
                while True:
                    await self._look_up(network.zeroconf, await self._lookup_queue.get(), on_found)
            finally:
                await browser.async_cancel()
        finally:
            await network.async_close()

    async def _announce(self, network: AsyncZeroconf) -> None:
        properties = {
            _CLUSTER: self._clusters[0],
            _ADDRESSES: ",".join(map(str, self._advertised[:2])),
        }  # 255 bytes at most
        info = AsyncServiceInfo(
            SERVICE,
            self._name,
            self._advertised[0].port,
            properties=properties,
            server=self._name.replace(SERVICE, "local."),
            parsed_addresses=[address.host for address in self._advertised if not address.is_name],
        )
        try:
            await (await network.async_register_service(info, allow_name_change=True))
        except (Error, OSError) as error:
            logger.warning("Cannot announce the node by mDNS", extra={"reason": str(error)})

    def _on_service_change(
        self, zeroconf: Zeroconf, service_type: str, name: str, state_change: ServiceStateChange
    ) -> None:
        """Handle a service change reported by zeroconf, which dictates the parameter names."""
        if state_change is ServiceStateChange.Removed:
            self._found.pop(name, None)
        elif name != self._name and not self._lookup_queue.full():
            self._lookup_queue.put_nowait(name)

    async def _look_up(self, zeroconf: Zeroconf, name: str, on_found: Callable[[], None]) -> None:
        try:
            info = AsyncServiceInfo(SERVICE, name)
            # This fails if the node advertises only host names, which are read from the properties below.
            await info.async_request(zeroconf, LOOKUP_MILLISECONDS)
            properties = info.decoded_properties
            if properties.get(_CLUSTER) not in self._clusters:
                return
            addresses = tuple(map(parse_cluster_address, (properties.get(_ADDRESSES) or "").split(",")[:MAX_ADDRESSES]))
        except (Error, ValueError) as error:  # Announcements are untrusted.
            logger.debug("Malformed mDNS announcement", extra={"service": name, "reason": str(error)})
            return
        if name in self._found or len(self._found) < MAX_DISCOVERED:
            self._found[name] = addresses
            on_found()
