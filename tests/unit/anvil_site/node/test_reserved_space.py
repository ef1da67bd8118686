"""Room kept for the embedded database: shards stop first, rows at half of it, and a drive that is away says nothing."""

from __future__ import annotations

from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from anvil_durability.databases.mirrors.status import DatabaseStatus, MirrorStatus
from anvil_site.node.drives.reserved_space import MIN_BYTES, MirrorCheck, cluster_space_check, database_space_check
from dataplane.errors import QuorumNotReached, StorageFull
from dataplane.transport.base import StoreFailed, StoreSpace


async def require(now: object, *, before: object = None, store: int | None = 1) -> None:
    async def spaces() -> dict[int, object]:
        return {1: now}

    transport: Any = SimpleNamespace(known_spaces=lambda: {1: before or now}, spaces=spaces)
    await database_space_check(transport, store)()


FULL = StoreSpace(1 << 30, 0, MIN_BYTES // 2 - 1)


async def test_rows_are_taken_until_half_of_what_is_kept_is_used() -> None:
    await require(StoreSpace(1 << 30, 0, MIN_BYTES // 2))
    with pytest.raises(StorageFull):
        await require(FULL)


async def test_what_is_not_known_or_was_true_long_ago_stops_nobody() -> None:
    await require(StoreFailed("away"))
    await require(FULL, store=None)
    await require(StoreSpace(1 << 30, 1, MIN_BYTES), before=FULL)


async def test_a_cluster_member_refuses_writes_only_while_the_database_is_full(tmp_path: Path) -> None:
    marker = tmp_path / "full"
    marker.touch()
    require = cluster_space_check(marker)
    for _ in range(2):
        with pytest.raises(StorageFull):
            await require()
    marker.unlink()
    await require()


ROOMY = StoreSpace(1 << 30, 100 << 20, 64 << 20)
TIGHT = StoreSpace(1 << 30, 0, (32 << 20) - 1)
AWAY = StoreFailed("away")


@pytest.mark.parametrize(
    ("others", "needs_mib", "needs_redundancy", "error"),
    [
        ((ROOMY, ROOMY, ROOMY), 0, True, None),
        ((TIGHT, ROOMY, ROOMY), 0, True, None),
        ((TIGHT, ROOMY, ROOMY), 200, True, StorageFull),
        ((TIGHT, ROOMY, TIGHT), 0, False, StorageFull),
        ((AWAY, ROOMY, AWAY), 0, True, None),
        ((AWAY, AWAY, AWAY), 0, True, QuorumNotReached),
        ((AWAY, AWAY, AWAY), 0, False, None),
    ],
)
async def test_rows_need_room_for_their_mirrors_and_at_least_one_mirror(
    others: tuple[object, ...], needs_mib: int, needs_redundancy: bool, error: type[Exception] | None
) -> None:
    async def spaces() -> dict[int, object]:
        return dict(enumerate(others))

    mirrors = tuple(MirrorStatus(path, "current", 0) for path in "ab")
    status = DatabaseStatus("primary", 2, mirrors, mirror_needs_bytes=needs_mib << 20)
    transport: Any = SimpleNamespace(known_spaces=lambda: dict(enumerate(others)), spaces=spaces)
    check = MirrorCheck(transport, {"a": 0, "b": 1, "c": 2}, lambda: status, lambda: needs_redundancy)
    with pytest.raises(error) if error else nullcontext():
        await check.require()
