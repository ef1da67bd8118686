"""Provides the change number of a write, with which a search can wait until the text index includes that write."""

from __future__ import annotations

from dataplane.errors import DomainError
from dataplane.native.authorizer import Admitted


async def change_of(admitted: Admitted) -> str:
    """Return the change number of a write that has just committed, or "" if the bucket has no index."""
    try:
        fence = admitted.searches.fence
    except DomainError:  # this node has no searches
        return ""
    change = await fence.after_write(admitted.bucket.id)
    return "" if change is None else str(change)
