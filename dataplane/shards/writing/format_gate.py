"""Holds back a stored format until every node of the region can read it."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Awaitable, Callable, Sequence

from dataplane.errors import Unavailable

RECHECK_SECONDS = 30.0

ExcludeOldNodes = Callable[[], Awaitable[Sequence[str]]]
"""Returns the nodes that cannot read a format. If there are none, none can join later. Raises `Unavailable`."""


class FormatGate:
    def __init__(self, exclude_old_nodes: ExcludeOldNodes | None, logger: logging.Logger, consequence: str) -> None:
        """Create the gate. `consequence` begins the warnings, as in "Objects are not compressed"."""
        self._exclude_old_nodes = exclude_old_nodes
        """This becomes None as soon as it has succeeded."""
        self._logger = logger
        self._consequence = consequence
        self._lock = asyncio.Lock()
        self._recheck_at = 0.0

    async def is_open(self) -> bool:
        """Return whether the format may be written. Call this only for data that would then use it."""
        if self._exclude_old_nodes is not None:
            async with self._lock:
                await self._check_nodes()
        return self._exclude_old_nodes is None

    async def _check_nodes(self) -> None:
        if self._exclude_old_nodes is None or time.monotonic() < self._recheck_at:
            return
        try:
            if nodes := await self._exclude_old_nodes():
                self._logger.warning("%s until all nodes are upgraded", self._consequence, extra={"nodes": nodes})
            else:
                self._exclude_old_nodes = None
        except Unavailable as error:
            reason = {"reason": str(error)}
            self._logger.warning("%s until the node versions are known", self._consequence, extra=reason)
        self._recheck_at = time.monotonic() + RECHECK_SECONDS
