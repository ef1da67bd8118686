"""Joins the cluster by contacting discovered addresses until a node responds.

Occasional attempts continue afterwards, because two groups of nodes may have formed without knowing of each other.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import random
from collections.abc import Awaitable, Callable, Sequence

from gossip.addresses import ClusterAddress

logger = logging.getLogger("gossip.join_loop")

DiscoverySource = Callable[[], Sequence[ClusterAddress]]
"""A function that returns candidate addresses before each attempt. They may be unreachable or in another cluster."""

INITIAL_BACKOFF_SECONDS = 0.5
MAX_BACKOFF_SECONDS = 5.0
REDISCOVERY_SECONDS = 30.0
"""The interval between attempts once the node has found other members."""
MAX_CONTACTS = 16
"""The maximum number of randomly chosen addresses contacted in one attempt."""
WARN_EVERY_SECONDS = 60.0


class JoinLoop:
    def __init__(
        self,
        sources: Sequence[DiscoverySource],
        contact: Callable[[ClusterAddress], Awaitable[str]],
        is_alone: Callable[[], bool],
        on_tried: Callable[[], None],
    ) -> None:
        """Create the join loop. `contact` joins through an address and returns "" or the reason for its failure."""
        self._sources = sources
        self._contact = contact
        self._is_alone = is_alone
        self._on_tried = on_tried
        self._wake = asyncio.Event()
        self._known: tuple[ClusterAddress, ...] = ()
        self._next_warning = float("-inf")
        self.reason = "no attempt yet"
        """The reason why the last attempt reached no node."""

    def look_now(self) -> None:
        """Start the next attempt now, because there is a new address or all other members are gone."""
        self._wake.set()

    async def run(self) -> None:
        """Keep attempting to join, with backoff, until cancelled."""
        wait_seconds = INITIAL_BACKOFF_SECONDS
        while True:
            self._wake.clear()
            was_alone = self._is_alone()
            await self._attempt(self._choose_addresses(was_alone))
            self._on_tried()
            wait_seconds = min(2 * wait_seconds, MAX_BACKOFF_SECONDS) if was_alone else INITIAL_BACKOFF_SECONDS
            pause = wait_seconds if self._is_alone() else REDISCOVERY_SECONDS
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(pause * random.uniform(0.5, 1.0)):  # noqa: S311 - no secret
                    await self._wake.wait()

    def _choose_addresses(self, alone: bool) -> list[ClusterAddress]:
        """Choose the addresses to contact: any while the node is alone, otherwise new ones or a single known one."""
        before = self._known
        self._known = tuple(dict.fromkeys(address for source in self._sources for address in source()))
        new = self._known if alone else [address for address in self._known if address not in before]
        choice = new or self._known
        return random.sample(choice, min(len(choice), MAX_CONTACTS if new else 1))

    async def _attempt(self, addresses: Sequence[ClusterAddress]) -> None:
        reasons = await asyncio.gather(*map(self._try_contact, addresses))
        if not addresses:
            self.reason = "no known addresses"
        elif all(reasons):
            self.reason = "; ".join(f"{address}: {reason}" for address, reason in zip(addresses, reasons, strict=True))
            self._warn()

    async def _try_contact(self, address: ClusterAddress) -> str:
        """Contact an address, reporting any exception as a failure so that a bad address cannot end the loop."""
        try:
            return await self._contact(address)
        except Exception as error:
            logger.exception("Contacting an address failed", extra={"address": str(address)})
            return repr(error)

    def _warn(self) -> None:
        now = asyncio.get_running_loop().time()
        if self._is_alone() and now >= self._next_warning:
            self._next_warning = now + WARN_EVERY_SECONDS
            logger.warning("No other node of the cluster is reachable; retrying", extra={"reason": self.reason})
