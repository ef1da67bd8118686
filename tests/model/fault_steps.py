"""The steps that break something, let clients work meanwhile, and then end the fault."""

from __future__ import annotations

import math
import random
import re
import signal
import time
from collections import defaultdict
from contextlib import suppress

from tests.model.background_steps import move_to_tier, wait_for_snapshot
from tests.model.backup_steps import back_up
from tests.model.clients import MIB, TIER, draw_operation
from tests.model.deployment import SNAPSHOTS
from tests.model.single_node import PARITY, SingleNode
from tests.model.three_machines import ThreeMachines
from tests.model.world import LAKE_SHARDS, REMOTE, TIER_BUCKET, World
from tests.support.cluster import impairments
from tests.support.crashes.drive_node import flip_byte
from tests.support.programs.faulty_proxy import Fault
from tests.support.snapshots import object_files

CLOCK_JUMP_SECONDS = 600
"""Less than the 15 minutes after which a node refuses the clients' signatures."""
_IMPAIRED_OPERATIONS = 50
"""An impairment then lasts 10 to 50 s, so it ends before, during or after the handover of the primary."""
_BLOB_FILE = re.compile(r"[0-9a-f-]{36}")


def kill(world: World, chance: random.Random) -> None:
    world.deployment.kill(chance)
    if world.deployment.is_concurrent:
        world.work(chance)
    world.deployment.boot()
    world.heal()


def kill_in_turn(world: World, chance: random.Random) -> None:
    """A second machine fails as soon as the first is back. The other two must always suffice for reads and backups."""
    deployment = world.deployment
    assert isinstance(deployment, ThreeMachines)
    for victim in chance.sample(deployment.cluster.machines, 2):
        with world.traffic(str(chance.random())):
            world.work(chance, 5)
            deployment.kill_machine(victim)
            world.work(chance)
        world.check()
        back_up(world, chance)
        deployment.boot()
    world.heal()


def lose_power(world: World, chance: random.Random) -> None:
    world.work(chance, 5)
    world.deployment.cut_power(chance)
    world.deployment.boot()
    world.heal()


def fail_flushes(world: World, chance: random.Random) -> None:
    """One drive or all of them fail their flushes until the power is cut. What was acknowledged must survive."""
    node = world.deployment
    assert isinstance(node, SingleNode)
    for drive in chance.sample(node.in_use, chance.choice((1, len(node.in_use)))):
        drive.fail_flushes()
    until = time.monotonic() + 5
    while time.monotonic() < until:
        world.client(chance).run(draw_operation(chance))
    node.cut_power(chance)
    node.boot()
    world.heal()


def lose_drives(world: World, chance: random.Random) -> None:
    world.shards_lost_since_snapshot += world.deployment.lose_drives(chance)
    world.work(chance)
    world.deployment.replace_drives()
    world.heal()


def corrupt_drives(world: World, chance: random.Random) -> None:
    """Flip a bit in every shard of one or two drives."""
    stores = chance.sample(world.deployment.stores, chance.randint(1, PARITY))
    for file in sorted(object_files(stores)):
        with suppress(FileNotFoundError):
            flip_byte(file, int(chance.random() * file.stat().st_size))
    world.shards_lost_since_snapshot += len(stores)
    world.work(chance)
    world.heal()


def freeze_machine(world: World, chance: random.Random) -> None:
    assert isinstance(world.deployment, ThreeMachines)
    victim = chance.choice(world.deployment.cluster.machines)
    victim.send_signal(signal.SIGSTOP)
    try:
        world.work(chance)
    finally:
        victim.send_signal(signal.SIGCONT)
    world.deployment.boot()
    world.heal()


def cut_off_machine(world: World, chance: random.Random) -> None:
    assert isinstance(world.deployment, ThreeMachines)
    cluster = world.deployment.cluster
    victim = chance.choice(cluster.machines)
    with cluster.network.cut([victim.host], [other.host for other in cluster.others(victim)]):
        world.work(chance)
    world.deployment.boot()
    world.heal()


def impair_network(world: World, chance: random.Random) -> None:
    _impair(world, chance, chance.choice((*impairments.OF_NETWORKS, *impairments.OF_LINKS)))


def impair_hardware(world: World, chance: random.Random) -> None:
    _impair(world, chance, chance.choice((*impairments.OF_HARDWARE, impairments.hanging_drive)))


def _impair(world: World, chance: random.Random, fault: impairments.Impair) -> None:
    """Leave a machine half working, usually the primary's. The fault may end just after another machine has died."""
    deployment = world.deployment
    assert isinstance(deployment, ThreeMachines)
    cluster = deployment.cluster
    primary = cluster.primary
    victim = chance.choice((primary, primary, *cluster.others(primary)))
    dying = chance.choice((None, None, *cluster.others(victim)))
    role, death = "primary" if victim is primary else "standby", f", and {dying.host.name} dies" if dying else ""
    print(f"    {fault.__name__} at the {role} {victim.host.name}{death}", flush=True)
    with fault(cluster, victim):
        world.work(chance, _IMPAIRED_OPERATIONS)
        if dying is not None:
            deployment.kill_without_waiting(dying)
            world.work(chance, 10)
    deployment.boot()
    impairments.wait_for_recovery(cluster)
    world.heal()


def fail_remote_store(world: World, chance: random.Random) -> None:
    """The tier and the remote fail some requests, or a few in a row, during transfers and a backup."""
    for path in (f"tiers/{TIER}/", f"remotes/default/{REMOTE}/"):
        world.deployment.rest("PATCH", path, paused=False)
    world.proxy.fail_randomly(0.15, chance.getrandbits(32))
    try:
        world.work(chance, 10)
        move_to_tier(world, chance)
        world.proxy.recover()
        if not world.deployment.is_concurrent:
            world.check()  # The backup must be of a state without doubts.
        world.proxy.fail(Fault.RESET, times=chance.randint(0, 12))
        world.proxy.fail_randomly(0.15, chance.getrandbits(32))
        back_up(world, chance)
    finally:
        world.proxy.recover()
    world.heal()


def jump_clock(world: World, chance: random.Random) -> None:
    """The clock is ahead for a while and is then corrected. Snapshots must continue."""
    node = world.deployment
    assert isinstance(node, SingleNode)
    node.clock_offset = CLOCK_JUMP_SECONDS
    node.restart(SNAPSHOTS)
    world.work(chance)
    wait_for_snapshot(world, CLOCK_JUMP_SECONDS)
    node.clock_offset = 0
    node.restart(SNAPSHOTS)
    world.clock_was_ahead_until = time.time() + CLOCK_JUMP_SECONDS
    wait_for_snapshot(world)


def lose_data(world: World, chance: random.Random) -> None:
    """Destroy more of some blobs than their parity covers, on the drives and on the tier."""
    blobs = defaultdict(list)
    for file in object_files(world.deployment.stores):
        with suppress(FileNotFoundError):
            blobs[file.stem].append((file.stat().st_mtime_ns, file))
    oldest_first = sorted((shards for shards in blobs.values() if len(shards) > LAKE_SHARDS), key=min)
    for shards in chance.sample(oldest_first, math.ceil(len(oldest_first) * 2 / 3)):
        kept = chance.choice((0, len(shards) - PARITY - 1))
        for file in sorted((file for _, file in shards), key=lambda file: file.suffix)[kept:]:
            file.unlink(missing_ok=True)
    for key in sorted(world.tier_keys())[: chance.randint(0, 2)]:
        world.remote.delete_object(Bucket=TIER_BUCKET, Key=key)
    world.shards_lost_since_snapshot, world.is_damaged = math.inf, True
    world.model.uploads.clear()
    findings = world.deployment.command("verify", status=None).json["findings"]
    if any(row["state"] == "lost" and not row["upload"] for row in findings):  # No read has met the loss yet.
        world.deployment.command("cluster", "status", status=1)
    world.check(accept_losses=True)
    world.verify()
    for _ in range(3):
        world.client(chance).use_lost()


def damage_backups(world: World, chance: random.Random) -> None:
    """Flip a bit in some content files of the place. The next backup must not rely on them."""
    files = [file for file in world.place.rglob("*") if _BLOB_FILE.fullmatch(file.name)]
    # The packs that hold the catalog's files are smaller.
    files = sorted((file for file in files if file.stat().st_size > MIB), key=lambda file: file.stat().st_size)
    if not files:
        print("    nothing is damaged, because no backup has a large file")
    for file in chance.sample(files, min(3, len(files))):
        flip_byte(file, int(chance.random() * file.stat().st_size))
    for backup in world.backups:
        backup.is_damaged = True
