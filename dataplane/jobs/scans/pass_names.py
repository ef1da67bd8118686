"""Names of the passes, which are also those of their leases. Apart from the passes, so that commands load none."""

from __future__ import annotations

from typing import Final

LOSSES: Final = "losses"
"""The one over the blobs on stores that cannot be reached; one for the whole region."""
REBALANCE: Final = "rebalance"
"""Likewise one for the region."""
REMOVE_ORPHANS: Final = "remove_orphans"
"""An option of the pass over orphans."""


def store_losses_name(store: int) -> str:
    return f"losses/{store}"


def scrub_name(store: int) -> str:
    return f"scrub/{store}"


def orphans_name(store: int) -> str:
    return f"orphans/{store}"
