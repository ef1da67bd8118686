"""The steps that separate the regions, restart them, and bring them together again."""

from __future__ import annotations

import random

from tests.model.reference import require
from tests.model.regions import access_steps, standby_steps
from tests.model.regions.bucket_steps import reclaim_buckets
from tests.model.regions.world import World


def cut(world: World, chance: random.Random) -> None:
    """Cut the link, often right after a revocation that no request has met."""
    if world.deployment.is_cut:
        return
    with world.traffic(chance, world.deployment.first):
        if chance.random() < 0.7:
            access_steps.revoke_in(world, chance.choice(world.deployment.regions), chance)
        world.deployment.cut()
    with world.traffic(chance):
        world.await_cut()


def mend(world: World, chance: random.Random) -> None:
    """Restore the link. A region that was given up must stop, and is then brought back with all that it had."""
    deployment, added = world.deployment, world.deployment.added
    if not deployment.is_cut:
        return
    with world.traffic(chance):
        deployment.mend()
        if not world.is_given_up:
            world.await_link()
        else:
            if not added.is_running:
                added.machine.start()
            added.await_exit()
    if world.is_given_up:
        _reinstate(world)
    standby_steps.await_standbys(world)


def _reinstate(world: World) -> None:
    deployment, added = world.deployment, world.deployment.added
    require("was deleted" in added.machine.log.read_text()[-20_000:], f"{added.name} does not say why it has stopped.")
    deployment.first.command(f"admin regions reinstate --name {added.name}")
    world.is_given_up = False
    added.start()
    world.await_link()
    standby_steps.add_standbys(world)
    reclaim_buckets(world, added, world.model.buckets_of(added.name))


def restart(world: World, chance: random.Random) -> None:
    """Stop or kill one region or both, and start them in any order."""
    deployment = world.deployment
    regions = chance.choice([[deployment.added], [deployment.added], [deployment.first], [*deployment.regions]])
    with world.traffic(chance):
        for region in regions:
            region.stop(kills=chance.random() < 0.6)
        for region in chance.sample(regions, len(regions)):
            region.start()
        if deployment.is_cut:
            world.await_cut()
        else:
            world.await_link()


def fail_over(world: World, chance: random.Random) -> None:
    """Cut the added region off, and take over its buckets that have a standby."""
    cut(world, chance)
    standby_steps.take_over(world, chance)


def give_up(world: World, chance: random.Random) -> None:
    """Give the added region up, while it is dead or is only cut off and keeps taking writes."""
    deployment, added = world.deployment, world.deployment.added
    if world.is_given_up:
        return
    fail_over(world, chance)
    with world.traffic(chance):
        if chance.random() < 0.4:
            added.stop(kills=True)
        deployment.skip_silence()
        deployment.first.command(f"admin regions delete --name {added.name} --lost --yes")
    world.is_given_up = True
