"""Names a store's condition with the one word that the console and the tables of commands display."""

from __future__ import annotations

from control.models import Store
from dataplane.contracts.storage import StoreState
from dataplane.jobs.store_metrics import FULL_BYTES


def store_label(store: Store, *, is_lost: bool) -> str:
    """Return `healthy`, `full`, `read-only`, `lost`, `leaving` or `removed`."""
    if is_lost:
        return "lost"
    if store.state != StoreState.ACTIVE:
        return store.state
    if store.read_only:
        return "read-only"
    return "full" if store.last_seen_at is not None and store.free_bytes < FULL_BYTES else "healthy"
