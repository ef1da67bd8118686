"""Chooses and validates the name, address and ports with which a machine becomes a cluster member."""

from __future__ import annotations

import contextlib
import ipaddress
import re
import socket
from collections.abc import Sequence
from urllib.parse import urlsplit

from anvil_durability.cluster.membership import PORT_COUNT, ClusterError, Member
from gossip.addresses import ClusterAddress, address_of

Endpoint = tuple[str, int]
MAX_CLUSTER_PORT = 65536 - PORT_COUNT
_MAX_NAME_LENGTH = 48
_NAME = re.compile(r"[a-z0-9]([a-z0-9-]*[a-z0-9])?")
_DNS_NAME = re.compile(r"([a-z0-9][a-z0-9_-]{0,62}\.)*(?!\d+$)[a-z0-9][a-z0-9_-]{0,62}")


def parse_name(text: str) -> str:
    """Validate the name of a member. Raises ValueError."""
    if len(text) > _MAX_NAME_LENGTH or not _NAME.fullmatch(text):
        raise ValueError(f"is not a name of 1 to {_MAX_NAME_LENGTH} lower-case letters, digits and hyphens")
    return text


def default_name() -> str:
    label = re.sub(r"[^a-z0-9]+", "-", socket.gethostname().lower().partition(".")[0])
    return label[:_MAX_NAME_LENGTH].strip("-") or "node"


def parse_address(text: str) -> str:
    """Return the canonical form of an IP address or DNS name. Raises ValueError."""
    host = text.lower().removesuffix(".")
    if (ip := _ip_address(host.removeprefix("[").removesuffix("]"))) is not None:
        if ip.is_unspecified or ip.is_multicast or "%" in host:
            raise ValueError("is not an address at which other machines can reach this one")
        return str(ip)
    if len(host) > 253 or not _DNS_NAME.fullmatch(host):
        raise ValueError("is neither an IP address nor a DNS name; the port belongs in CLUSTER_LISTEN_ADDR")
    return "127.0.0.1" if host == "localhost" else host


def is_loopback(address: str) -> bool:
    return (ip := _ip_address(address)) is not None and ip.is_loopback


def cluster_address(host: str, port: int) -> ClusterAddress:
    return ClusterAddress("dns", host, port) if _ip_address(host) is None else address_of(host, port)


def reachable_url(local_url: str, listen_host: str, address: str) -> str:
    """Put the node's address into a URL that has a loopback address only because the port listens on all of them."""
    parts = urlsplit(local_url)
    if is_loopback(listen_host) or not is_loopback(parts.hostname or "") or parts.port is None:
        return local_url
    return parts._replace(netloc=format_endpoint((address, parts.port))).geturl()


def format_endpoint(endpoint: Endpoint) -> str:
    return Member("", *endpoint).endpoint(endpoint[1])


def detect_address(peers: Sequence[Endpoint] = ()) -> str:
    """Return the source address of the route to a peer, or else the only address of this machine."""
    import ifaddr  # noqa: PLC0415 - every command imports this module

    for host, port in peers:
        with contextlib.suppress(OSError):
            family, kind, _, _, target = socket.getaddrinfo(host, port, type=socket.SOCK_DGRAM)[0]
            with socket.socket(family, kind) as probe:
                probe.connect(target)  # Connecting a UDP socket sends nothing.
                return str(probe.getsockname()[0])
    found = [each.ip for adapter in ifaddr.get_adapters() for each in adapter.ips]
    return only_address([ip if isinstance(ip, str) else ip[0] for ip in found])


def only_address(addresses: Sequence[str]) -> str:
    """Return the only routable address, preferring IPv4. Raises `ClusterError` unless there is exactly one."""
    parsed = map(ipaddress.ip_address, dict.fromkeys(addresses))
    routable = [ip for ip in parsed if not ip.is_loopback and not ip.is_link_local]
    candidates = [str(ip) for ip in [ip for ip in routable if ip.version == 4] or routable]
    if not candidates:
        raise ClusterError(
            "This machine has only loopback addresses, which other machines cannot reach. Connect it to a network, or "
            "pass --address 127.0.0.1 for a trial cluster on this machine alone."
        )
    if len(candidates) > 1:
        raise ClusterError(
            f"This machine has several addresses: {', '.join(candidates)}. Pass the one that the other nodes should "
            f"use, for example --address {candidates[0]}."
        )
    return candidates[0]


def default_listen_host(address: str) -> str:
    """Return the IP address to bind. A DNS name gets a wildcard, because its address may change."""
    if _ip_address(address) is not None:
        return address
    try:
        families = {found[0] for found in socket.getaddrinfo(address, None)}
    except OSError as error:
        raise ClusterError(
            f"The address {address} cannot be resolved: {error.strerror}. Pass an IP address or a DNS name of this "
            "machine with --address."
        ) from error
    return "0.0.0.0" if socket.AF_INET in families else "::"  # noqa: S104


def require_free_ports(host: str, first_port: int) -> None:
    """Raise `ClusterError` unless all ports of a member can be bound."""
    if not 0 < first_port <= MAX_CLUSTER_PORT:
        raise ClusterError(
            f"CLUSTER_LISTEN_ADDR has the port {first_port}, but a member needs {PORT_COUNT} fixed, consecutive ports. "
            f"Set a port from 1 to {MAX_CLUSTER_PORT}."
        )
    ports = range(first_port, first_port + PORT_COUNT)
    for port, kind in [
        (0, socket.SOCK_STREAM),
        (first_port, socket.SOCK_DGRAM),
        *((p, socket.SOCK_STREAM) for p in ports),
    ]:
        try:
            with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, kind) as probe:
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, kind == socket.SOCK_STREAM)
                probe.bind((host, port))
        except OSError as error:
            if port == 0:
                raise ClusterError(
                    f"{host} is not an address of this machine. Pass one that is with --address. Behind address "
                    "translation, also set the local address in CLUSTER_LISTEN_ADDR."
                ) from error
            raise ClusterError(
                f"Cannot bind {format_endpoint((host, port))}: {error.strerror}. A member needs the ports {ports[0]} "
                f"to {ports[-1]}. Free them, or set another first port, for example with --cluster-listen-addr "
                f"{cluster_address(host, first_port + 10)}."
            ) from error


def _ip_address(text: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    try:
        return ipaddress.ip_address(text)
    except ValueError:
        return None
