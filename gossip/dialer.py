"""Opens connections to members on demand.

If a member stops responding, a new connection is attempted alongside the old one, because the member may have
restarted. Unreachable members are retried with backoff.
"""

from __future__ import annotations

import asyncio
import logging
import random
from collections import deque
from collections.abc import Callable, Coroutine, Sequence
from dataclasses import dataclass, field
from typing import Any

from gossip.addresses import parse_cluster_address
from gossip.core.config import MAX_MEMBERS
from gossip.core.messages import NodeId
from gossip.identity import format_node_id
from gossip.transport.connection import GossipConnection
from gossip.transport.quic import MemberUnreachable, QuicEndpoint, format_address
from gossip.transport.resolver import resolve

logger = logging.getLogger("gossip.dialer")

MAX_DIALS = 32
"""The maximum number of concurrent connection attempts. The protocol retransmits what cannot be sent now."""
MAX_WAITING = 8
"""The maximum number of datagrams queued for a member while connecting. The oldest are dropped first."""
INITIAL_BACKOFF_SECONDS = 0.5
MAX_BACKOFF_SECONDS = 8.0


@dataclass(slots=True)
class _Attempt:
    waiting: deque[bytes] = field(default_factory=lambda: deque(maxlen=MAX_WAITING))
    runs: bool = False
    not_before: float = 0.0
    wait_seconds: float = INITIAL_BACKOFF_SECONDS


class Dialer:
    def __init__(
        self,
        port: QuicEndpoint,
        family: int,
        addresses_of: Callable[[NodeId], Sequence[str]],
        spawn: Callable[[Coroutine[Any, Any, None], str], None],
    ) -> None:
        """Create a dialler. `addresses_of` returns a member's advertised multiaddrs, or none if it is unknown."""
        self._port = port
        self._family = family
        self._addresses_of = addresses_of
        self._spawn = spawn
        self._attempts: dict[NodeId, _Attempt] = {}
        self._running = 0

    def send(self, node: NodeId, data: bytes) -> None:
        """Send a datagram without a delivery guarantee, connecting first if necessary."""
        link = self._port.link(node)
        if link is not None:
            link.send(data)
            if not link.is_silent():
                return
        attempt = self._attempts.setdefault(node, _Attempt())
        attempt.waiting.append(data)
        now = asyncio.get_running_loop().time()
        if not attempt.runs and now >= attempt.not_before and self._running < MAX_DIALS:
            attempt.runs = True
            self._running += 1
            self._spawn(self._attempt(node, attempt), "dial")
        if len(self._attempts) > MAX_MEMBERS:
            del self._attempts[next(iter(self._attempts))]

    async def reach(self, node: NodeId) -> GossipConnection:
        """Return a recently responsive connection to the node, dialling if necessary. Raises `MemberUnreachable`."""
        link = self._port.link(node)
        if link is not None and not link.is_silent():
            return link
        reason = "it announces no address"
        for text in self._addresses_of(node):
            try:
                addresses = await resolve(parse_cluster_address(text), self._family)
            except (OSError, ValueError) as error:
                reason = f"{text}: {error}"
                continue
            for address in addresses:
                try:
                    link = await self._port.dial(address)
                except (MemberUnreachable, OSError, ValueError) as error:
                    reason = f"{text}: {error}"
                    continue
                if link.peer == node:
                    return link
                reason = f"another node answers at {format_address(address)}"
        raise MemberUnreachable(reason)

    async def _attempt(self, node: NodeId, attempt: _Attempt) -> None:
        loop = asyncio.get_running_loop()
        try:
            link = await self.reach(node)
        except MemberUnreachable as error:
            attempt.not_before = loop.time() + attempt.wait_seconds * random.uniform(0.5, 1.0)  # noqa: S311 - no secret
            attempt.wait_seconds = min(2 * attempt.wait_seconds, MAX_BACKOFF_SECONDS)
            attempt.waiting.clear()
            logger.debug("Member unreachable", extra={"node_id": format_node_id(node), "reason": str(error)})
        else:
            self._attempts.pop(node, None)
            for data in attempt.waiting:
                link.send(data)
        finally:
            attempt.runs = False
            self._running -= 1
