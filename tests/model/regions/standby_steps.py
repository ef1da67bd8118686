"""The steps of the buckets that have a standby. Each region begins with one, so every backup has both."""

from __future__ import annotations

import random

from tests.model.observation import call
from tests.model.regions import clients
from tests.model.regions.deployment import Region
from tests.model.regions.reference import Contents, Pair
from tests.model.regions.world import World
from tests.support.node_process import READY_SECONDS
from tests.support.waiting import wait_until


def create_pairs(world: World) -> None:
    for region in world.deployment.regions:
        bucket = f"paired-{region.name}"
        call(region.app, "PUT", f"/{bucket}")
        call(region.app, "PUT", f"/{bucket}", "versioning", clients.VERSIONING)
        world.pairs[bucket] = Pair(region.name, {region.name: Contents(is_versioned=True)})
    add_standbys(world)


def add_standbys(world: World) -> None:
    for bucket, pair in world.pairs.items():
        home = world.deployment.named(pair.home)
        home.command(f"admin standbys add --bucket {bucket} --region {world.deployment.other(home).name}")


def switch(world: World, chance: random.Random) -> None:
    """Switch a bucket while clients write to it."""
    if world.is_connected:
        _switch(world, chance.choice(sorted(world.pairs)), chance)


def switch_all(world: World, chance: random.Random) -> None:
    """Let every standby serve, which shows what it has."""
    for bucket in world.pairs if world.is_connected else ():
        _switch(world, bucket, chance)


def _switch(world: World, bucket: str, chance: random.Random) -> None:
    pair = world.pairs[bucket]
    home = world.deployment.named(pair.home)
    with world.traffic(chance, home, bucket=bucket):
        home.command(f"admin standbys switch --bucket {bucket}")
    pair.move_to(world.deployment.other(home).name)


def take_over(world: World, chance: random.Random) -> None:
    """Let the first region serve the buckets of the added one, which is cut off and may go on writing to them."""
    first, added = world.deployment.first, world.deployment.added
    if not (taken := {bucket: pair for bucket, pair in world.pairs.items() if pair.home == added.name}):
        return
    with world.traffic(chance):
        first.command(f"admin regions failover --name {added.name} --yes")
    for bucket, pair in taken.items():
        _await_service(first, bucket)
        pair.fail_over(first.name, clients.list_entries(first, bucket))


def await_standbys(world: World) -> None:
    """Wait until both regions say that every standby has everything, and note where the buckets are."""

    def is_settled(region: Region) -> bool:
        rows = region.document("admin standbys list")
        homes.update({row["bucket"]: row["region"] for row in rows})
        states = [(row["state"], row["behind_seconds"], row["problem"]) for row in rows]
        return states == [("following", 0, "")] * len(world.pairs)

    homes: dict[str, str] = {}
    wait_until(lambda: all(map(is_settled, world.deployment.regions)), "the standbys follow", READY_SECONDS, 1)
    for bucket, pair in world.pairs.items():
        _await_service(home := world.deployment.named(homes[bucket]), bucket)
        pair.reunite(home.name, clients.list_entries(home, bucket), f"The bucket {bucket} in {home.name}")


def _await_service(region: Region, bucket: str) -> None:
    wait_until(lambda: region.app.raw("HEAD", f"/{bucket}").status == 200, f"{region.name} serves {bucket}")
