"""Tells the operator when a node has too little memory. The kernel kills its processes without a word in their log."""

from __future__ import annotations

import logging
from typing import Final

from anvil_site.configuration.resources import MIB, SMALLEST_BYTES, Resources
from dataplane.runtime.control_group import ControlGroup

logger = logging.getLogger("anvil_site.node.start.memory_limit")

_HOPELESS_BYTES: Final = 192 * MIB
"""Below this limit, no configuration starts, and the kernel may kill the supervisor before it can explain that."""


class MemoryLimit:
    def __init__(self, resources: Resources, workers: int) -> None:
        self._resources = resources
        self._workers = workers
        self._kills = ControlGroup().oom_kills()

    def check(self) -> str:
        """Return the reason to refuse the start, or "". A limit that may still suffice gets a warning."""
        limit = self._resources.memory_bytes
        if 0 < limit < _HOPELESS_BYTES:
            return f"The node has too little memory. {self._advice()}"
        if 0 < limit < max(SMALLEST_BYTES, self._resources.needed_bytes(self._workers)):
            logger.warning("The node may run out of memory", extra={"reason": self._advice()})
        return ""

    def explain_kill(self) -> str:
        """Return a message if the kernel has killed a process for lack of memory since the last call, or else ""."""
        before, self._kills = self._kills, ControlGroup().oom_kills()
        return f"The kernel has killed a process for lack of memory. {self._advice()}" if self._kills > before else ""

    def _advice(self) -> str:
        limit, needed = self._resources.memory_bytes // MIB, self._resources.needed_bytes(self._workers) // MIB
        fewer = ", or lower WORKERS" if self._workers > 1 else ""
        if not limit:
            return f"Give the machine more memory{fewer}."
        under_load = f"at least {SMALLEST_BYTES // MIB} MiB" if needed < SMALLEST_BYTES // MIB else "more"
        return (
            f"The node's memory limit is {limit} MiB. With WORKERS={self._workers}, it needs about {needed} MiB when "
            f"idle, and {under_load} under load. Commands in its container need additional memory. "
            f"Raise the limit{fewer}: docs/deploy/sizing.md has the figures."
        )
