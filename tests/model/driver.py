"""Runs a sequence of steps on a new deployment, and shrinks a sequence that fails."""

from __future__ import annotations

import random
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import replace
from pathlib import Path

from tests.model.backup_steps import repair_from_backups
from tests.model.clients import TIER
from tests.model.deployment import PACKING, Deployment
from tests.model.fault_steps import CLOCK_JUMP_SECONDS
from tests.model.observation import call
from tests.model.reference import BUCKETS, LAKE, REPLICATED, TABLE
from tests.model.single_node import SingleNode
from tests.model.steps import KINDS, Step, Trait, each_step
from tests.model.three_machines import ThreeMachines
from tests.model.world import World
from tests.support.iceberg import ORDERS, Catalog
from tests.support.node_process import PRESENT
from tests.support.programs.faulty_proxy import faulty_proxy
from tests.support.programs.other_stores import minio_server
from tests.support.snapshots import object_files
from tests.upgrade.checkout import from_version, software


@contextmanager
def new_world(directory: Path, setup: str, *, on_last_release: bool = False) -> Iterator[World]:
    """`setup` is `cluster` for three machines, or the file system of one node: `ext4` or `xfs`."""
    directory.chmod(0o755)  # As root, PostgreSQL runs under another account.
    (directory / "minio").mkdir()
    with ExitStack() as stack:
        deployment: Deployment
        if setup == "cluster":
            deployment = ThreeMachines(directory, stack)
            outside = deployment.cluster.network.host("remote")
            with outside.entered():
                store = stack.enter_context(minio_server(directory / "minio"))
                proxy, direct = (stack.enter_context(faulty_proxy(store.url, host=outside.address)) for _ in range(2))
            store = replace(store, url=direct.url)
        else:
            deployment = SingleNode(directory, setup, software(from_version()) if on_last_release else PRESENT, stack)
            store = stack.enter_context(minio_server(directory / "minio"))
            proxy = stack.enter_context(faulty_proxy(store.url))
            deployment.set_up()
        world = World(deployment, store, proxy, directory / "backups")
        stack.callback(world.remote.close)
        world.set_up()
        yield world


def run(directory: Path, setup: str, steps: Sequence[Step], done: list[Step] | None = None) -> None:
    """Run the steps, and then delete everything. `done` receives each step when it begins."""
    with new_world(directory, setup, on_last_release=any(step.name == "upgrade" for step in steps)) as world:
        each_step(steps, lambda step: take(world, step), done)
        began = time.monotonic()
        delete_everything(world)
        print(f"  all space has returned ({time.monotonic() - began:.0f} s)", flush=True)


def take(world: World, step: Step) -> None:
    kind, chance = KINDS[step.name], random.Random(str(step))
    if world.is_damaged and Trait.WITH_DAMAGE not in kind.traits:
        take(world, Step("repair_from_backups", step.seed))
    began = time.monotonic()
    world.may_fail = Trait.DISRUPTS in kind.traits
    has_traffic = world.deployment.is_concurrent and Trait.EXCLUSIVE not in kind.traits
    with world.traffic(str(step)) if has_traffic else nullcontext():
        kind.run(world, chance)
    world.may_fail = False
    if Trait.CLIENT not in kind.traits:
        world.check()
        print(f"  {step} ({time.monotonic() - began:.0f} s)", flush=True)


def delete_everything(world: World) -> None:
    """Require that all space returns, on the drives and on the tier."""
    deployment, chance = world.deployment, random.Random(0)
    world.model.uploads.clear()
    world.check()
    if world.is_damaged:
        repair_from_backups(world, chance)
    client = world.client(chance)
    call(world.app, "DELETE", f"/{REPLICATED}", "replication")
    for name, versions in world.model.state.items():
        for version in versions if name != TABLE else ():
            client.erase(name, version)
    for target in (ORDERS, "namespaces/sales"):
        Catalog(world.app, LAKE).call("DELETE", target)
    for key in call(world.app, "GET", f"/{LAKE}").xml.iter("Key"):
        call(world.app, "DELETE", f"/{LAKE}/{key.text}")
    for bucket in BUCKETS:
        call(world.app, "DELETE", f"/{bucket}")
    if isinstance(deployment, SingleNode):
        deployment.options.pop("RECOVERY_WINDOW_SECONDS", None)
        # Deletions that were scheduled while the clock was ahead wait for that time.
        deployment.clock_offset = CLOCK_JUMP_SECONDS if time.time() < world.clock_was_ahead_until else 0
        deployment.restart(PACKING | {"METADATA_SNAPSHOT_INTERVAL_SECONDS": "0", "ORPHAN_GRACE_SECONDS": "1"})
    deployment.rest("PATCH", f"tiers/{TIER}/", paused=False)

    def remaining() -> list[object]:
        return [*object_files(deployment.stores), *(world.tier_keys() - world.abandoned_on_tier)]

    def is_empty() -> bool:
        return not remaining() or (deployment.command("repair", "run", "--remove-orphans") and not remaining())

    try:
        deployment.wait(is_empty, "all space has returned", 3)
    except AssertionError as error:
        error.add_note(f"These remain: {remaining()[:12]}\nTasks: {deployment.rest('GET', 'tasks/')['results'][:5]}")
        raise


def shrink(steps: Sequence[Step], fails: Callable[[Sequence[Step]], bool], seconds: float) -> list[Step]:
    """Remove ever smaller runs of steps for as long as the rest still fails, and time remains."""
    steps, until, size = list(steps), time.monotonic() + seconds, max(1, len(steps) // 2)
    while size:
        start = 0
        while start < len(steps):
            if time.monotonic() >= until:
                return steps
            if fails(shorter := steps[:start] + steps[start + size :]):
                steps = shorter
            else:
                start += size
        size //= 2
    return steps
