"""The steps that create and delete buckets, which both databases must agree on."""

from __future__ import annotations

import random
from collections.abc import Collection

from tests.model.observation import call
from tests.model.reference import require
from tests.model.regions.clients import list_entries
from tests.model.regions.deployment import Region
from tests.model.regions.world import World


def create_bucket(world: World, chance: random.Random) -> None:
    for region in world.writable_regions():
        world.create_bucket(region, chance.choice(("plain", "versioned")))


def delete_bucket(world: World, chance: random.Random) -> None:
    region = chance.choice(world.writable_regions())
    if len(buckets := world.model.buckets_of(region.name)) < 2:
        return
    bucket = chance.choice(buckets)
    for entry in list_entries(region, bucket):
        call(region.app, "DELETE", f"/{bucket}/{entry.key}", f"versionId={entry.id}")
    call(region.app, "DELETE", f"/{bucket}")
    del world.model.homes[bucket], world.model.contents[region.name][bucket]


def reclaim_buckets(world: World, region: Region, expected: Collection[str]) -> None:
    """Require that the region lists exactly these buckets as unclaimed, and give them back to their owner."""
    listed = sorted(row["name"] for row in region.document("admin buckets list-unclaimed"))
    require(listed == sorted(expected), f"{region.name} lists {listed} as unclaimed, instead of {sorted(expected)}.")
    for bucket in listed:
        region.command(f"admin buckets reclaim --bucket {bucket}")
        world.model.homes[bucket] = region.name
