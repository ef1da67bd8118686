"""The names of scan passes and their leases, defined separately so that commands need not import the passes."""

from __future__ import annotations

from typing import Final

LOSSES: Final = "losses"
"""The name of the region-wide sweep for missing shards."""
REBALANCE: Final = "rebalance"
"""The name of the region-wide rebalance pass."""
MOVES: Final = "moves"
"""The name of the region-wide pass that empties leaving and long unreachable stores."""
STUCK: Final = "stuck"
"""The suffix of that pass's counter of the shards that have no destination."""
REMOVE_ORPHANS: Final = "remove_orphans"
"""The orphan sweep option with which an operator approves the removal of held files."""


def store_losses_name(store: int) -> str:
    return f"losses/{store}"


def scrub_name(store: int) -> str:
    return f"scrub/{store}"


def orphans_name(store: int) -> str:
    return f"orphans/{store}"
