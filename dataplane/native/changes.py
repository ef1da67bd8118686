"""Provides the change number of a write, which is a position in the journal that follows the write.

A client can pass it to a search, which then waits until the text index includes that write.
"""

from __future__ import annotations

from dataplane.errors import DomainError
from dataplane.native.authorizer import AuthorizedCall


async def change_number(admitted: AuthorizedCall) -> str:
    """Return the change number of a write that has just committed, or "" if the bucket has no index."""
    try:
        fence = admitted.searches.fence
    except DomainError:  # This node has no search service.
        return ""
    change = await fence.after_write(admitted.bucket.id)
    return "" if change is None else str(change)
