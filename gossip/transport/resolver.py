"""Resolves cluster addresses to socket addresses, without caching."""

from __future__ import annotations

import asyncio
import socket
from concurrent.futures import ThreadPoolExecutor

from aioquic.quic.connection import NetworkAddress

from gossip.addresses import ClusterAddress

LOOKUP_SECONDS = 16.0
"""The timeout of a lookup. A resolver tries up to three name servers and waits 5 s for each."""
MAX_ADDRESSES = 16
"""The maximum number of addresses used per name.

A headless service may list a hundred nodes, but a few are enough to discover all of them.
"""

_LOOKUPS = ThreadPoolExecutor(16, "name-lookup")
"""A dedicated thread pool, so that lookups that wait for a dead name server do not block other work."""


async def resolve(address: ClusterAddress, family: int) -> list[NetworkAddress]:
    """Return up to `MAX_ADDRESSES` socket addresses in resolver order. Raises `OSError` with a readable message."""
    flags = socket.AI_V4MAPPED if family == socket.AF_INET6 else 0
    try:
        async with asyncio.timeout(LOOKUP_SECONDS):
            found = await asyncio.get_running_loop().run_in_executor(
                _LOOKUPS, lambda: socket.getaddrinfo(address.host, address.port, family, socket.SOCK_DGRAM, 0, flags)
            )
    except TimeoutError:
        raise OSError(f"no DNS server answers for {address.host}") from None
    except socket.gaierror as error:
        raise OSError(f"{address.host}: {error.strerror}") from error
    except UnicodeError as error:
        raise OSError(f"{address.host!r} is not a host name: {error}") from error
    return [each[4] for each in found][:MAX_ADDRESSES]
