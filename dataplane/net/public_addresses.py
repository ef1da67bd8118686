"""Restricts connections to public addresses, so that a tenant's URL cannot reach the node's private network."""

from __future__ import annotations

import socket
from ipaddress import IPv4Address, IPv6Address, IPv6Network, ip_address, ip_network
from typing import Final

_NAT64: Final = IPv6Network("64:ff9b::/96")
_SPECIAL: Final = tuple(map(ip_network, ("192.0.0.0/24", "2001::/23", "3fff::/20")))
"""Networks for protocols and documentation, on which `is_global` differs between versions of Python."""


class PrivateAddressError(OSError):
    def __init__(self, host: str) -> None:
        super().__init__(f"{host[:80]} is not a public address")


def is_public(text: str) -> bool:
    """Return whether an IP address is a public unicast address. An embedded IPv4 address decides for its wrapper."""
    address = ip_address(text)
    if isinstance(address, IPv6Address):
        if address.is_site_local:
            return False
        translated = IPv4Address(address.packed[-4:]) if address in _NAT64 else None
        address = translated or address.ipv4_mapped or address.sixtofour or address
    if any(address in network for network in _SPECIAL):
        return False
    return address.is_global and not address.is_multicast and not address.is_reserved


def resolve_public(host: str, flags: int = 0) -> list[str]:
    """Return the host's addresses. Raises `PrivateAddressError` unless all of them are public."""
    addresses = [str(entry[4][0]) for entry in socket.getaddrinfo(host, None, type=socket.SOCK_STREAM, flags=flags)]
    if not all(map(is_public, addresses)):
        raise PrivateAddressError(host)
    return addresses


def connect_public(target: tuple[str, int], timeout_seconds: float, _source: object = None) -> socket.socket:
    """Connect to one of the addresses that were checked, because a second DNS lookup could return others."""
    host, port = target
    *others, last = resolve_public(host)
    for address in others:
        try:
            return socket.create_connection((address, port), timeout_seconds)
        except OSError:
            continue
    return socket.create_connection((last, port), timeout_seconds)
