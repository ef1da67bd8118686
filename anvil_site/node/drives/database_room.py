"""What is kept free for the embedded database on the drive that it shares with a store.

On a drive without room PostgreSQL cannot even delete, and does not start again. So shards leave it room, since other
stores may take shards for long. When rows have used up half of that, nothing is taken that adds any: the rest is for
the log of changes at its largest, and for deletes. Must not know: objects, settings.
"""

from __future__ import annotations

import os
from collections.abc import Awaitable, Callable, Mapping, Sequence
from pathlib import Path

from anvil_site.drive_calls import on_drives
from dataplane.errors import StorageFull
from dataplane.shards.files import RESERVE_BYTES
from dataplane.transport.base import ShardFailure, StoreSpace
from dataplane.transport.local import LocalTransport

Spaces = Mapping[int, StoreSpace | ShardFailure]

SHARE = 20
"""One part in so many of the drive, within these bounds."""
LEAST_BYTES = 256 << 20
MOST_BYTES = 8 << 30


def kept_bytes(root: Path) -> int:
    """Of the drive that `root`, the primary store, lies on. Raises OSError."""
    found = os.statvfs(root)
    return _kept_of(found.f_blocks * found.f_frsize)


def reserves_by_device(root: Path, others: Sequence[Path]) -> dict[int, int]:
    """Return what shards leave free on each drive. `others` are the stores that may hold a mirror."""

    def reserve(path: Path) -> tuple[int, int]:
        space = os.statvfs(path)
        total_bytes = space.f_blocks * space.f_frsize
        share = max(min(total_bytes // SHARE, MOST_BYTES), RESERVE_BYTES)
        return path.stat().st_dev, _kept_of(total_bytes) if path == root else share

    return dict(found for found in on_drives([*others, root], reserve).values() if not isinstance(found, OSError))


def largest_log(root: Path) -> str:
    """`max_wal_size` of the embedded server. Raises OSError."""
    return f"{kept_bytes(root) // 4 >> 20}MB"


def room_for_rows(transport: LocalTransport, store: int | None) -> Callable[[], Awaitable[None]]:
    """What raises `StorageFull` while less than half of what is kept is free on the drive of `store`; None: never."""

    def is_full(found: Spaces) -> bool:
        space = found.get(store) if store is not None else None
        return isinstance(space, StoreSpace) and space.kept_bytes < _kept_of(space.total_bytes) // 2

    async def require() -> None:
        # Nobody waits for a drive while there is room; what was found long ago refuses nobody.
        if is_full(transport.known_spaces()) and is_full(await transport.spaces()):
            raise StorageFull(1)

    return require


def _kept_of(total_bytes: int) -> int:
    return min(max(total_bytes // SHARE, LEAST_BYTES), MOST_BYTES)
