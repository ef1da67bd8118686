"""The steps that back the regions up, destroy them, and restore them to different instants."""

from __future__ import annotations

import random

from tests.model.reference import require
from tests.model.regions import access_steps, link_steps, standby_steps
from tests.model.regions.bucket_steps import reclaim_buckets
from tests.model.regions.deployment import Region
from tests.model.regions.reference import Access, Contents
from tests.model.regions.world import Backup, World


def back_up(world: World, chance: random.Random) -> None:
    """Back up each region that can, with changes in between."""
    if world.is_given_up:
        _reunite(world, chance)
    regions = world.writable_regions()
    for region in chance.sample(regions, len(regions)):
        _back_up(world, region, chance)


def restore(world: World, chance: random.Random) -> None:
    """Destroy one region, and restore it on empty drives. The other keeps taking writes, and must lose none."""
    _reunite(world, chance)
    deployment = world.deployment
    region = chance.choice(deployment.regions)
    backup, survivor = _choose_backup(world, region, chance), deployment.other(region)
    standby_steps.await_standbys(world)
    with world.traffic(chance, survivor):
        deployment.destroy(region)
        if region is deployment.added:
            _restore_added_region(world, backup)
        else:
            _restore_first_region(world, backup)
    if region is deployment.first:
        survivor.stop(kills=False)
        survivor.initialize(region.command(f"cluster token --region {survivor.name}"))
        _go_back(world, backup)
    _reconcile(world)


def restore_both(world: World, chance: random.Random) -> None:
    """Destroy both regions. The one with the newer backup comes first, and runs the global database from then on."""
    _reunite(world, chance)
    deployment = world.deployment
    older, newer = sorted((_choose_backup(world, each, chance) for each in deployment.regions), key=world.backups.index)
    for region in deployment.regions:
        deployment.destroy(region)
    deployment.first, deployment.added = deployment.named(newer.region), deployment.named(older.region)
    _restore_first_region(world, newer)
    _restore_added_region(world, older)
    _go_back(world, newer)
    for bucket, pair in world.pairs.items():
        nothing = Contents(is_versioned=True, written=pair.sides[pair.home].written)
        pair.sides[pair.home] = newer.paired.get(bucket, nothing).copy()
    _reconcile(world)


def _reunite(world: World, chance: random.Random) -> None:
    if world.deployment.is_cut:
        link_steps.mend(world, chance)
        world.check(chance)


def _back_up(world: World, region: Region, chance: random.Random) -> Backup:
    place = world.directory / f"backup-{len(world.backups)}"
    place.mkdir()
    if world.is_connected:
        standby_steps.await_standbys(world)
    region.command(f"backup create {place}")
    certain = {name: pair for name, pair in world.pairs.items() if world.is_connected or pair.home == region.name}
    paired = {name: pair.sides[pair.home].copy() for name, pair in certain.items()}
    first = world.deployment.first.name
    valid = frozenset(name for name, key in world.model.keys.items() if key.access[first] is not Access.REFUSED)
    world.backups.append(backup := Backup(region.name, place, world.model.copy(), valid, paired))
    world.check(chance)
    return backup


def _choose_backup(world: World, region: Region, chance: random.Random) -> Backup:
    backups = [each for each in world.backups if each.region == region.name]
    return chance.choice(backups) if backups else _back_up(world, region, chance)


def _restore_first_region(world: World, backup: Backup) -> None:
    region = world.deployment.first
    region.initialize()
    _restore(world, region, backup)


def _restore_added_region(world: World, backup: Backup) -> None:
    deployment, region = world.deployment, world.deployment.added
    deployment.skip_silence()
    region.initialize(deployment.first.command(f"cluster token --region {region.name} --replace"))
    _restore(world, region, backup)


def _restore(world: World, region: Region, backup: Backup) -> None:
    done = region.attempt(f"backup restore {backup.place}")
    lacks_rows = "Their data is restored" in done.stderr  # `_reconcile` checks which buckets those are.
    require(not done.returncode or lacks_rows, f"The restore has failed in {region.name}:\n{done.stderr}")
    world.model.contents[region.name] = backup.model.copy().contents[region.name]


def _go_back(world: World, backup: Backup) -> None:
    """Take the model to the backup's global database, and repeat the later revocations, as the manual says."""
    world.await_link()
    world.model.homes = dict(backup.model.homes)
    for key in world.model.keys.values():
        if key.name not in backup.valid_keys:
            key.begin_revocation()
        elif key.is_revoked:
            access_steps.disable(world, world.deployment.first, key)


def _reconcile(world: World) -> None:
    """Buckets that only a regional database has are unclaimed, and those that only the global one has are empty."""
    world.await_link()
    for pair in world.pairs.values():
        pair.may_revive = True
    standby_steps.await_standbys(world)
    for region in world.deployment.regions:
        held, named = {*world.model.contents[region.name]}, {*world.model.buckets_of(region.name)}
        reclaim_buckets(world, region, held - named)
        for bucket in named - held:
            world.expect_empty(region, bucket)
