"""Resolves the host names of other nodes, and falls back to the previous result if DNS fails or is slow.

A resolver that tries a dead name server first takes 5 s for every lookup.
"""

from __future__ import annotations

import asyncio
import socket
from concurrent.futures import Executor, ThreadPoolExecutor

from aiohttp.abc import AbstractResolver, ResolveResult

from dataplane.runtime.sized_cache import SizedCache

FALLBACK_SECONDS = 1.0
"""The time after which a cached result is used. The lookup continues and updates the cache."""
MAX_SECONDS = 16.0
"""The timeout if there is no cached result. Two dead name servers take 10 s."""
CACHE_BYTES = 4 << 20

MAX_LOOKUPS = 16
"""The maximum number of concurrent lookups. They have their own threads, so that they cannot block other work."""

_Key = tuple[str, int, socket.AddressFamily]


class SystemResolver(AbstractResolver):
    """A resolver that calls the system's `getaddrinfo` in a dedicated thread pool."""

    def __init__(self, threads: Executor | None = None, flags: int = socket.AI_ADDRCONFIG) -> None:
        self._threads = threads or ThreadPoolExecutor(MAX_LOOKUPS, "name-lookup")
        self._flags = flags

    async def resolve(
        self, host: str, port: int = 0, family: socket.AddressFamily = socket.AF_INET
    ) -> list[ResolveResult]:
        """Resolve a host name. Raises OSError, or UnicodeError if the name is malformed."""

        def look_up() -> list[tuple[int, int, str]]:
            found = socket.getaddrinfo(host, port, family, socket.SOCK_STREAM, 0, self._flags)
            return [
                (kind, protocol, socket.getnameinfo(address, socket.NI_NUMERICHOST | socket.NI_NUMERICSERV)[0])
                for kind, _, protocol, _, address in found
            ]

        flags = socket.AI_NUMERICHOST | socket.AI_NUMERICSERV
        return [
            ResolveResult(hostname=host, host=address, port=port, family=kind, proto=protocol, flags=flags)
            for kind, protocol, address in await asyncio.get_running_loop().run_in_executor(self._threads, look_up)
        ]

    async def close(self) -> None:
        self._threads.shutdown(wait=False, cancel_futures=True)


class CachingResolver(AbstractResolver):
    """A resolver that falls back to cached results. Create one per aiohttp connector, on its event loop."""

    def __init__(self, resolver: AbstractResolver | None = None) -> None:
        self._resolver = resolver or SystemResolver()
        self._found: SizedCache[list[ResolveResult]] = SizedCache(CACHE_BYTES)
        self._running: dict[_Key, asyncio.Task[list[ResolveResult]]] = {}

    async def resolve(
        self, host: str, port: int = 0, family: socket.AddressFamily = socket.AF_INET
    ) -> list[ResolveResult]:
        """Resolve a host name, or return the cached result if that is slow or fails.

        Raises OSError if there is none.
        """
        key = (host, port, family)
        if (running := self._running.get(key)) is None:
            running = self._running[key] = asyncio.create_task(self._look_up(key))
            running.add_done_callback(lambda task: self._on_lookup_done(key, task))
        cached = self._found.get(key)
        done, _ = await asyncio.wait([running], timeout=MAX_SECONDS if cached is None else FALLBACK_SECONDS)
        if cached is not None and (not done or running.cancelled() or running.exception() is not None):
            return cached
        if not done:
            raise OSError(f"no DNS server answers for {host}")
        return running.result()

    async def close(self) -> None:
        for task in list(self._running.values()):
            task.cancel()
        await self._resolver.close()

    async def _look_up(self, key: _Key) -> list[ResolveResult]:
        host, port, family = key
        try:
            return await self._resolver.resolve(host, port, family)
        except UnicodeError as error:
            raise OSError(f"{host!r} is not a host name: {error}") from error

    def _on_lookup_done(self, key: _Key, task: asyncio.Task[list[ResolveResult]]) -> None:
        del self._running[key]
        if task.cancelled() or task.exception() is not None:
            return
        self._found.put(key, task.result())
