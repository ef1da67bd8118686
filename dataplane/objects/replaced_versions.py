"""Repeats a change whose version was replaced between its lookup and the commit, so that clients see no conflict."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Final

from dataplane.errors import OperationAborted

MAX_ATTEMPTS: Final = 100


async def change_latest[Found, Result](
    found: Found, change: Callable[[Found], Awaitable[Result]], find_again: Callable[[], Awaitable[Found]]
) -> Result:
    """Apply `change` to `found` or, if that is outdated, to its replacement, which `find_again` must authorize."""
    for _ in range(MAX_ATTEMPTS - 1):
        try:
            return await change(found)
        except OperationAborted as error:
            if not error.is_outdated:
                raise
        found = await find_again()
    return await change(found)
