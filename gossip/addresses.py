"""Parses the addresses of cluster ports, which are multiaddrs such as `/dns4/anvil1/udp/7443/quic-v1`.

Gossip uses QUIC on that port, and shard traffic uses TCP on the same port number. A trailing `/p2p/...` is accepted and
ignored, because nodes authenticate themselves. See https://github.com/multiformats/multiaddr.
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

_MULTIADDR = re.compile(r"/(ip4|ip6|dns|dns4|dns6)/([^/\s]+)/udp/(\d{1,5})/quic-v1(?:/p2p/[A-Za-z0-9]+)?")


@dataclass(frozen=True, slots=True)
class ClusterAddress:
    """The address of a cluster port. `kind` is ip4, ip6, dns, dns4 or dns6, and `str()` returns the multiaddr."""

    kind: str
    host: str
    port: int

    def __str__(self) -> str:
        return f"/{self.kind}/{self.host}/udp/{self.port}/quic-v1"

    @property
    def is_name(self) -> bool:
        """Whether the host is a DNS name, which must be resolved on every connection attempt."""
        return self.kind.startswith("dns")

    @property
    def is_wildcard(self) -> bool:
        """Whether the host is a wildcard address, which can be bound but not advertised."""
        return not self.is_name and ipaddress.ip_address(self.host).is_unspecified


def parse_cluster_address(text: str) -> ClusterAddress:
    """Parse a multiaddr. Raises `ValueError` with a message that is worded to follow the quoted input."""
    match = _MULTIADDR.fullmatch(text.strip())
    if match is None or int(match[3]) > 65535:
        raise ValueError("is not a multiaddr like /ip4/0.0.0.0/udp/7443/quic-v1 or /dns4/anvil1/udp/7443/quic-v1")
    kind, host, port = match[1], match[2], int(match[3])
    if kind in ("ip4", "ip6"):
        try:
            address = ipaddress.ip_address(host)
        except ValueError:
            address = None
        if address is None or address.version != int(kind[2]):
            raise ValueError(f"has no IPv{kind[2]} address after /{kind}/; use /dns/ for a name")
    return ClusterAddress(kind, host, port)


def known_addresses(texts: Iterable[str]) -> Iterator[ClusterAddress]:
    """Parse another node's advertised addresses, skipping kinds that only a newer version supports."""
    for text in texts:
        try:
            yield parse_cluster_address(text)
        except ValueError:
            continue


def address_of(host: str, port: int) -> ClusterAddress:
    """Return the cluster address for a socket's IP address and port."""
    return ClusterAddress(f"ip{ipaddress.ip_address(host).version}", host, port)
