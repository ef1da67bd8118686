"""The steps in which a node starts before its drives are mounted."""

from __future__ import annotations

import http.client
import random
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from tests.model.clients import MIB, draw_operation
from tests.model.observation import call
from tests.model.reference import require
from tests.model.single_node import SingleNode
from tests.model.world import World
from tests.support.crashes.drive_node import destroy
from tests.support.crashes.volatile_drive import VolatileDrive
from tests.support.node_process import read_credentials
from tests.support.s3_node import App

_SECONDS_UNTIL_RESTART = (0.5, 2, 8)
"""The operator restarts the node before or after its next look at the stores."""


def mount_late(world: World, chance: random.Random) -> None:
    """The node starts on empty mount points, and its drives arrive. It must not write to them before its restart."""
    node = world.deployment
    assert isinstance(node, SingleNode)
    node.stop()
    before, interim = _modification_times(node.stores), None
    if _start_without(node, node.in_use, chance):
        keys = read_credentials(node.stores[0] / "credentials.env")
        interim = replace(world.app, access_key=keys["AWS_ACCESS_KEY_ID"], secret_key=keys["AWS_SECRET_ACCESS_KEY"])
        call(interim, "PUT", "/interim")
        require(_upload(interim, chance), "The node is ready on empty directories, but refuses an upload.")
    for drive in chance.sample(node.in_use, len(node.in_use)):
        drive.mount()
    until = time.monotonic() + chance.choice(_SECONDS_UNTIL_RESTART)
    while interim is not None and time.monotonic() < until:
        require(not _upload(interim, chance), "An upload is acknowledged although the mount has hidden its database.")
    node.terminate()
    changed = sorted({str(path) for path, _ in before.items() ^ _modification_times(node.stores).items()})
    require(not changed, f"The interim node has changed {len(changed)} files of the real drives: {changed[:12]}")
    node.start()
    world.heal()


def mount_some_late(world: World, chance: random.Random) -> None:
    """The node may serve without some of its drives. What it acknowledges must survive their arrival."""
    node = world.deployment
    assert isinstance(node, SingleNode)

    def work(seconds: float) -> None:
        until = time.monotonic() + seconds
        while is_serving and time.monotonic() < until:
            world.client(chance).run(draw_operation(chance))

    late = chance.sample(node.in_use, chance.choice((1, 2, 2, 3, 5)))
    if chance.random() < 0.5 and (primary := node.in_use[node.stores.index(node.primary_store)]) not in late:
        late[0] = primary
    node.stop()
    is_serving = _start_without(node, late, chance)
    work(2)
    for drive in late:
        drive.mount()
    work(chance.choice(_SECONDS_UNTIL_RESTART))
    node.terminate()
    node.start()
    world.has_snapshot = False
    world.heal()


def _start_without(node: SingleNode, late: Sequence[VolatileDrive], chance: random.Random) -> bool:
    """Unmount drives and start the node. Return whether it serves."""
    for drive in late:
        drive.unmount()
    if chance.random() < 0.8:  # As in a new container, nothing tells the node that these are mount points.
        destroy(node.state_home)
    is_serving = node.try_to_start()
    print(f"    without {len(late)} drives, the node {'serves' if is_serving else 'does not start'}", flush=True)
    return is_serving


def _upload(app: App, chance: random.Random) -> bool:
    with suppress(OSError, http.client.HTTPException):
        return app.raw("PUT", "/interim/key", body=chance.randbytes(chance.choice((100, MIB + 1)))).status == 200
    return False


def _modification_times(stores: Sequence[Path]) -> dict[Path, int]:
    return {path: path.lstat().st_mtime_ns for store in stores for path in store.rglob("*")}
