"""Determines a client's address and whether it used TLS, trusting forwarding headers only from known proxies."""

from __future__ import annotations

import re
from collections.abc import Sequence
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address
from typing import Final, NamedTuple

from s3gateway.http.request import S3Request

Network = IPv4Network | IPv6Network

_FORWARDED_FOR: Final = b"x-forwarded-for"
_FORWARDED_PROTOCOL: Final = b"x-forwarded-proto"
FORWARDED: Final = (_FORWARDED_FOR, _FORWARDED_PROTOCOL, b"forwarded")
_WITH_PORT: Final = re.compile(r"\[([^\]]+)\](?::[0-9]{1,5})?|([^:]+|.+\.[0-9]+):[0-9]{1,5}")
"""Matches `[IPv6]`, `[IPv6]:port` and `IPv4:port`, also if the IPv4 address is mapped to IPv6."""


class ClientOrigin(NamedTuple):
    """A client's IP address and whether it used TLS. A field is None if it cannot be determined."""

    address: str | None
    secure: bool | None
    tls_version: str = ""
    """The version that the client negotiated with a node, or "" without TLS or if TLS ended at a proxy."""


def origin_of(request: S3Request, proxies: Sequence[Network]) -> ClientOrigin:
    """Return the origin of a request.

    Only `proxies` are trusted, since other peers can forge forwarding headers or pass on forged ones. The client is the
    nearest address that is not a trusted proxy. Earlier entries of the header are ignored.
    """
    if request.relayed_from is not None:
        return ClientOrigin(*request.relayed_from)
    peer = _address(request.client_host)
    headers = request.headers
    if peer is None or not _is_trusted(peer, proxies):
        if any(name in headers for name in FORWARDED):
            return ClientOrigin(None, None)
        return ClientOrigin(None if peer is None else str(peer), request.scheme == "https", request.tls_version)
    client: IPv4Address | IPv6Address | None = peer
    for text in reversed(headers.get(_FORWARDED_FOR, b"").decode("latin-1").split(",")):
        if text.strip():
            client = _forwarded_address(text.strip())
        if client is None or not _is_trusted(client, proxies):
            break
    protocol = headers.get(_FORWARDED_PROTOCOL)
    scheme = request.scheme if protocol is None else protocol.decode("latin-1").rpartition(",")[2].strip().lower()
    tls_version = request.tls_version if protocol is None and _FORWARDED_FOR not in headers else ""
    return ClientOrigin(None if client is None else str(client), scheme == "https", tls_version)


def audited_address(request: S3Request, proxies: Sequence[Network]) -> str:
    """Return the client's address, or else the peer's, so that a forged header cannot hide where a request is from."""
    return origin_of(request, proxies).address or request.client_host


def client_scheme(request: S3Request) -> str:
    """Return the client's URL scheme as reported by any proxy. Use it only for URLs sent back to the same client."""
    reported = (request.header(_FORWARDED_PROTOCOL) or request.scheme).partition(",")[0]
    return "https" if reported.strip().lower() == "https" else "http"


def may_have_tls(request: S3Request) -> bool:
    """Return whether the connection has TLS, or any proxy says that the client's has."""
    reported = request.headers.get(_FORWARDED_PROTOCOL, b"") + request.headers.get(b"forwarded", b"")
    return request.scheme == "https" or b"https" in reported.lower()


def _forwarded_address(text: str) -> IPv4Address | IPv6Address | None:
    """Parse an entry of X-Forwarded-For. Some proxies, such as Azure's Application Gateway, add the client's port."""
    found = _WITH_PORT.fullmatch(text)
    return _address(found[1] or found[2] if found else text)


def _address(text: str) -> IPv4Address | IPv6Address | None:
    try:
        address = ip_address(text)
    except ValueError:
        return None
    mapped = address.ipv4_mapped if isinstance(address, IPv6Address) else None
    return mapped or address


def _is_trusted(address: IPv4Address | IPv6Address, proxies: Sequence[Network]) -> bool:
    return any(address in network for network in proxies)
