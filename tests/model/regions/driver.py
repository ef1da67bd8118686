"""Chooses the steps of a seed, and runs them on two new regions.

A step is a function of the `World` and a random generator. It must work in every state, so that a failing sequence
stays valid when steps are deleted. Add a new one to `KINDS` and to a story.
"""

from __future__ import annotations

import random
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from pathlib import Path

from tests.model.regions import access_steps, backup_steps, bucket_steps, link_steps, standby_steps
from tests.model.regions.deployment import Deployment
from tests.model.regions.world import World
from tests.model.steps import Step, each_step

KINDS: dict[str, Callable[[World, random.Random], None]] = {
    step.__name__: step
    for step in (
        access_steps.grant,
        access_steps.revoke,
        bucket_steps.create_bucket,
        bucket_steps.delete_bucket,
        link_steps.cut,
        link_steps.mend,
        link_steps.restart,
        link_steps.fail_over,
        link_steps.give_up,
        standby_steps.switch,
        standby_steps.switch_all,
        backup_steps.back_up,
        backup_steps.restore,
        backup_steps.restore_both,
    )
}
_CHANGES = "grant revoke create_bucket delete_bucket"
_STORIES = (
    ("grant", "cut", "revoke", "restart", f"restart {_CHANGES}", "mend"),
    ("grant", "give_up", "revoke", f"restart {_CHANGES}", "mend"),
    ("switch", "back_up switch", "fail_over", f"restart back_up {_CHANGES}", "mend", "switch"),
    ("back_up", "create_bucket", "revoke", "switch grant delete_bucket", "restore restore restore_both", "cut restart"),
)
"""A story takes one name from each of its strings."""


def draw_steps(seed: str) -> list[Step]:
    """Return every story once, in a random order. A backup at the beginning lets a restore go back across them."""
    chance = random.Random(seed)
    stories = chance.sample(_STORIES, len(_STORIES))
    names = [chance.choice(choices.split()) for story in (("back_up grant",), *stories) for choices in story]
    return [Step(name, chance.randrange(10_000)) for name in names]


def run(directory: Path, steps: Sequence[Step], done: list[Step] | None = None) -> None:
    """Run the steps, bring the regions together, and read everything. `done` receives each step when it begins."""
    with ExitStack() as stack:
        world = World(Deployment(directory, stack), directory)
        for region in world.deployment.regions:
            for kind in ("plain", "versioned"):
                world.create_bucket(region, kind)
        standby_steps.create_pairs(world)
        standby_steps.await_standbys(world)
        _take(world, Step("grant", 0))
        each_step(steps, lambda step: _take(world, step), done)
        _take(world, Step("mend", 0))
        _take(world, Step("switch_all", 0), reads_all=True)
        revoked = sum(key.is_revoked for key in world.model.keys.values())
        print(f"  {world.acknowledged} changes were acknowledged, and {revoked} keys revoked", flush=True)


def _take(world: World, step: Step, *, reads_all: bool = False) -> None:
    began, chance = time.monotonic(), random.Random(str(step))
    KINDS[step.name](world, chance)
    world.check(chance, reads_all=reads_all)
    print(f"  {step} ({time.monotonic() - began:.0f} s)", flush=True)
