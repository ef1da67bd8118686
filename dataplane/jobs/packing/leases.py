"""Divides packing and compaction among leases, so that several nodes can work at the same time."""

from __future__ import annotations

import random
from collections import defaultdict
from collections.abc import Callable, Iterable

from dataplane.contracts.packs import PACK_LEASES


def by_lease[Item](job: str, items: Iterable[Item], number: Callable[[Item], int]) -> list[tuple[str, list[Item]]]:
    """Group the items by the name of their lease. The order is random, so that the nodes start with different ones."""
    groups: dict[str, list[Item]] = defaultdict(list)
    for item in items:
        groups[f"{job}/{number(item) % PACK_LEASES}"].append(item)
    return random.sample([*groups.items()], len(groups))
