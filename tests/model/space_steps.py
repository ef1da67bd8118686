"""The steps that fill drives."""

from __future__ import annotations

import os
import random
import secrets
import shutil
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from tests.model.background_steps import take_snapshot
from tests.model.clients import MIB, NO_SPACE, draw_operation
from tests.model.observation import call
from tests.model.reference import require
from tests.model.single_node import PARITY, SingleNode
from tests.model.world import World
from tests.support.snapshots import object_files

_LEFT_BYTES = 96 * MIB
"""Too little for new objects on any drive, but enough for the database and its mirrors to go on."""
_DATABASE_LEFT_BYTES = 140 * MIB
"""A little more than the half of its reserve that the database needs to accept rows."""
_STRIDE_BYTES = 4 * MIB
_BALLASTS = ((4, 24 * MIB), (1200, 60_000))
"""The number and size of objects with shards, and of objects in the database. Either outweighs a WAL segment."""
_BALLAST_BUCKETS = 8
"""The small objects of a bucket leave the database as soon as they fill a pack, even if packing is not due."""
_WAL_MARGIN_BYTES = 24 * MIB
"""More than the database may return by chance, when it removes a WAL segment."""
_RETURN_SECONDS = 120


def fill_drive(world: World, chance: random.Random) -> None:
    """Another program takes the last byte of a drive."""
    node = world.deployment
    assert isinstance(node, SingleNode)
    with _filled([chance.choice(node.stores)], 0):
        world.work(chance)
    node.wait_until_ready()
    world.has_snapshot = False  # A full drive releases what snapshots hold.
    world.heal()


def crowd_drives(world: World, chance: random.Random) -> None:
    """Too few drives may have space for the usual profile. An upload gets 507 or the full parity."""
    node = world.deployment
    assert isinstance(node, SingleNode)
    primary, old_files = node.primary_store, object_files(node.stores)
    others = [store for store in node.stores if store != primary]  # A full primary store would refuse all writes.
    full = chance.sample(others, len(node.stores) - chance.choice((2, 3, 3, 4, 4, 5)))
    print(f"    {len(full)} of {len(node.stores)} drives are full", flush=True)
    with _filled(full, _LEFT_BYTES):
        _work_without_space(world, chance, 40)
        # Once there is space, re-encoding would hide a lack of parity.
        with_space = [store for store in node.stores if store not in full]
        for file in object_files(chance.sample(with_space, PARITY)) - old_files:
            file.unlink(missing_ok=True)
        world.check()
    world.shards_lost_since_snapshot += PARITY
    world.has_snapshot = False
    world.heal()


def run_out_of_space(world: World, chance: random.Random) -> None:
    """All drives are full. Uploads get 507 until another program frees space, or a client deletes objects."""
    node = world.deployment
    assert isinstance(node, SingleNode)
    buckets = [f"/ballast-{secrets.token_hex(4)}" for _ in range(_BALLAST_BUCKETS)]
    count, size = chance.choice(_BALLASTS)
    print(f"    with {count} objects of {size} bytes", flush=True)
    keys: list[str] = []

    def upload(size: int = min(size, 2 * MIB)) -> bool:
        key = f"{buckets[len(keys) % len(buckets)]}/{len(keys)}"
        reply = world.app.raw("PUT", key, body=chance.randbytes(size))
        require(reply.status in (200, NO_SPACE), f"PUT {key} got {reply.status}: {reply.body[:300]!r}")
        keys.extend([key] if reply.status == 200 else [])
        return reply.status == 200

    def delete(selected: Sequence[str]) -> None:
        for key in selected:
            call(world.app, "DELETE", key)

    def free_some_and_upload() -> bool:
        for filler in fillers:
            os.truncate(filler, max(0, filler.stat().st_size - _STRIDE_BYTES))
        return upload()

    def upload_until_refused(left_bytes: int) -> None:
        """Another program takes what the database returns meanwhile, which small uploads would need minutes to fill."""

        def is_refused() -> bool:
            _grow(database_filler, left_bytes)
            return not upload()

        node.wait(is_refused, "uploads are refused", 0.01)

    database_filler = node.primary_store.with_name("filler")
    node.disable_jobs()  # Packing would move the small objects out of the database.
    for bucket in buckets:
        call(world.app, "PUT", bucket)
    require(all(upload(size) for _ in range(count)), "An upload is refused although the drives have space.")
    if chance.random() < 0.5:  # It holds the objects after their deletion, which full drives must overrule.
        take_snapshot(world, chance)
    with _filled(node.stores, _LEFT_BYTES) as fillers:
        upload_until_refused(_LEFT_BYTES)
        _work_without_space(world, chance, 20)
        world.check()
        node.wait(free_some_and_upload, "uploads go on after space was freed", 0.5, _RETURN_SECONDS)
        if "RECOVERY_WINDOW_SECONDS" not in node.options:
            upload_until_refused(_DATABASE_LEFT_BYTES)
            if size < MIB:
                # These objects take space only on the database's drive, so their deletion cannot free the others.
                for filler in set(fillers) - {database_filler}:
                    os.truncate(filler, 0)
                _grow(database_filler, shutil.disk_usage(database_filler).free - _WAL_MARGIN_BYTES)
            delete(keys[:count])  # The newer rows stay, so PostgreSQL cannot simply truncate its files.
            node.wait(upload, "uploads go on after objects were deleted", 1, _RETURN_SECONDS)
    delete([*keys, *buckets])
    world.has_snapshot = False
    world.heal()


def _work_without_space(world: World, chance: random.Random, operations: int) -> None:
    for _ in range(operations):
        world.client(chance, may_lack_space=True).run(draw_operation(chance))


@contextmanager
def _filled(stores: Sequence[Path], left_bytes: int) -> Iterator[list[Path]]:
    """Put a file beside each store that takes all but `left_bytes` of its drive, and yield these files."""
    fillers = [store.with_name("filler") for store in stores]
    for filler in fillers:
        _grow(filler, left_bytes)
    yield fillers
    for filler in fillers:
        filler.unlink()


def _grow(filler: Path, left_bytes: int) -> None:
    with filler.open("ab") as file:
        size, step = file.tell(), 1 << 30
        while step >= 4096:
            if left_bytes and shutil.disk_usage(filler).free - step < left_bytes:
                step //= 2
                continue
            try:
                os.posix_fallocate(file.fileno(), size, step)
                size += step
            except OSError:
                step //= 2
