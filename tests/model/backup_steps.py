"""The operator's steps that make backups and go back to an earlier state."""

from __future__ import annotations

import random
import re
import secrets
import time
from datetime import datetime

from tests.model.background_steps import pack, take_snapshot, wait_for_tasks
from tests.model.clients import TIER, Client
from tests.model.deployment import KEY, KEY_ID, Outcome
from tests.model.reference import (
    LAKE,
    LOCKED,
    NULL,
    PLAIN,
    VERSIONED,
    Name,
    VersionName,
    by_version,
    lost_in,
    require,
)
from tests.model.single_node import PARITY, SingleNode
from tests.model.world import TIER_BUCKET, Backup, World, version_names

_LACKING = re.compile(r"lacks the content of '(.+)' in (\w+)(?: \(version (\S+)\))?\.$", re.MULTILINE)


def back_up(world: World, chance: random.Random) -> None:
    """A backup lacks only lost content, says so, and never costs the last good copy of that."""
    keep = 1 if world.is_damaged else chance.choice((1, 2, 100))
    flags = ["--keep", keep]
    if chance.random() < (0.1 if world.is_damaged else 0.5):  # After a failed verification, --keep removes nothing.
        flags.append("--verify")
    flags += [] if world.owns_place else ["--adopt"]
    world.owns_place = True
    lost, began = lost_in(world.model.state), time.time()
    saved = {name for name in lost if _backups_with(world, name)}
    outcome = world.deployment.command("backup", "create", world.place, *flags, status=None)
    missing = _lacking(outcome)
    require(missing <= lost, f"The backup lacks readable versions: {sorted(missing - lost)}. {outcome}")
    require(bool(outcome.status) == bool(missing), f"The backup's status is wrong. {outcome}")
    world.backups.append(Backup(outcome.json["backup"], began, time.time(), missing))
    world.backups = [backup for backup in world.backups if backup.id not in outcome.json["removed"]]
    gone = [name for name in saved if not _has_good_copy(world, name)]
    require(not gone, f"--keep has removed the last good copy of {gone}. {outcome}")


def back_up_without_the_key(world: World, chance: random.Random) -> None:
    """A shell without the server key, or with another one, must not replace the good backups."""
    options = world.deployment.options
    _back_up_with(world, {name: value for name, value in options.items() if name not in (KEY, KEY_ID)})
    if not world.deployment.is_concurrent:
        _back_up_with(world, options | {KEY: secrets.token_hex(32)})


def _back_up_with(world: World, options: dict[str, str]) -> None:
    began = time.time()
    outcome = world.deployment.command("backup", "create", world.place, "--keep", 1, options=options, status=None)
    if outcome.status == 0:  # A member of a self-managed cluster has saved the key that it joined with.
        world.backups = [Backup(outcome.json["backup"], began, time.time(), set())]
    if world.backups:
        listed = {
            row["backup"]: row["server_key"] for row in world.deployment.command("backup", "list", world.place).json
        }
        require(listed == {backup.id: "opens" for backup in world.backups}, f"The place has {listed}. {outcome}")


def restore(world: World, chance: random.Random) -> None:
    """Destroy all drives and the tier, and restore a backup with nothing but the saved keys."""
    if not world.backups:
        back_up(world, chance)
    world.deployment.start_anew()
    restore_on_new_drives(world, chance.choice([world.backups[-1], *world.backups]))


def restore_on_new_drives(world: World, backup: Backup) -> None:
    for key in world.tier_keys():
        world.remote.delete_object(Bucket=TIER_BUCKET, Key=key)
    outcome = world.deployment.command("backup", "restore", world.place, backup.id, status=None)
    require(outcome.output, f"The restore has failed. {outcome}")
    world.go_back(backup.began, backup.ended, is_intact=not backup.is_damaged)
    lost = lost_in(world.model.state)
    require(lost == _lacking(outcome), f"The restore does not name exactly {sorted(lost)}. {outcome}")
    require(backup.is_damaged or lost <= backup.missing, f"The backup has lost {sorted(lost - backup.missing)}.")
    require(outcome.status or not lost, f"The restore has lost versions. {outcome}")
    require(backup.is_damaged or backup.missing or not outcome.status, f"The restore has failed. {outcome}")
    world.deployment.rest("PATCH", f"tiers/{TIER}/", prefix=secrets.token_hex(4))
    world.reset_transfers()
    world.is_damaged, world.has_snapshot, world.owns_place = bool(outcome.status), False, False


def restore_bucket(world: World, chance: random.Random) -> None:
    """The keys that a bucket lacks come back with all their versions, and nothing else changes."""
    intact = [backup for backup in world.backups if not (backup.missing or backup.is_damaged)]
    if intact:
        _restore_bucket(world, chance.choice(intact), chance.choice((PLAIN, VERSIONED, LOCKED)))
    else:
        print("    no bucket is restored, because there is no intact backup")


def repair_from_backups(world: World, chance: random.Random) -> None:
    """Deal with lost data as the manual says: repair what a backup has, and delete the rest."""
    for name in sorted(lost_in(world.model.state)):
        if name in lost_in(world.model.state) and (backups := _backups_with(world, name)):
            _restore_bucket(world, backups[-1], name[0], "--repair")
            require(name not in lost_in(world.model.state), f"{name} is not repaired from {backups[-1].id}.")
    versions, client = by_version(world.model.state), world.client(chance)
    for bucket, key, version_id in world.verify():
        if version := versions.get((bucket, key, version_id)):
            client.erase(Name(bucket, key), version)
    world.is_damaged = False
    pack(world, chance)  # A lost pack counts until it is compacted.
    if world.deployment.command("cluster", "status", status=None).json["redundancy"]["unreadable"]:
        # The lost previous shards of packed objects count until both snapshots that are kept have been replaced.
        for step in (take_snapshot, take_snapshot, pack):
            step(world, chance)
    world.heal()


def recover(world: World, chance: random.Random) -> None:
    """Lose the database with all its mirrors, and recover it from a snapshot.

    No version of the snapshot may be lost. If the last release took it, those that were deleted since are excused,
    except in a warehouse or a recovery window.
    """
    node = world.deployment
    assert isinstance(node, SingleNode)
    if not world.has_snapshot:
        take_snapshot(world, chance)
    for operation in (Client.commit_table, Client.delete, Client.put) * 3:  # The snapshot refers to what they release.
        world.client(chance).run(operation)
    wait_for_tasks(world, "DeleteObject")
    before = {(*name, version.digest) for name, version in by_version(world.model.state).items()}
    node.kill()
    node.erase(*(store / name for store in node.stores for name in ("postgres", "mirror")))
    outcome = node.command("recover", status=None)
    require(outcome.status in (0, 4), f"The recovery has failed. {outcome}")
    instant = datetime.fromisoformat(outcome.json["instant"]).timestamp()
    has_window = node.options.pop("RECOVERY_WINDOW_SECONDS", None)  # It would hide the faults of later recoveries.
    is_intact = world.shards_lost_since_snapshot <= PARITY
    node.start()
    world.go_back(instant // 1, instant // 1 + 1, is_intact=is_intact)
    versions, lost = by_version(world.model.state), lost_in(world.model.state)
    named = version_names(row for row in outcome.json["objects"] if not row["upload"])
    unnamed = {name for name in lost - named if versions[name].storage_class != TIER}  # Tiers are not checked.
    damaged = world.verify()
    # A recovery judges a pack as a whole.
    misnamed = {name for name in named - lost if "its pack is partly lost" not in damaged.get(name, "")}
    require(not misnamed and not unnamed, f"The recovery does not name exactly {sorted(lost)}. {outcome}")
    require(outcome.status or not named, f"The recovery has lost versions. {outcome}")
    if is_intact:
        keeps_all = has_window or world.snapshot_holds_content
        kept = {name for name in lost if keeps_all or name[0] == LAKE or (*name, versions[name].digest) in before}
        require(not kept, f"The recovery has lost versions that had to be kept: {sorted(kept)}. {outcome}")
    world.abandoned_on_tier |= world.tier_keys(since=instant // 1)
    world.reset_transfers()
    world.is_damaged = bool(damaged)
    world.has_snapshot = False


def _restore_bucket(world: World, backup: Backup, bucket: str, *flags: str) -> None:
    began, saved = time.time(), world.model.at(backup.ended)
    outcome = world.deployment.command(
        "backup", "restore", world.place, backup.id, "--bucket", bucket, *flags, status=None
    )
    for name, versions in saved.items():
        if name.bucket == bucket and versions and not world.model[name]:
            is_whole = not any((*name, version.id) in backup.missing for version in versions)
            (world.model.commit if is_whole else world.model.doubt)({name: versions}, began)
    world.check()
    is_complete = not any(name[0] == bucket for name in lost_in(world.model.state))
    require(outcome.status or is_complete, f"{bucket} still has lost versions. {outcome}")
    is_superseded = bool(outcome.json["superseded"])
    require(outcome.status or not is_superseded, f"{bucket} still lacks versions of the backup. {outcome}")
    may_fail = backup.missing or not is_complete or is_superseded
    require(may_fail or not outcome.status, f"The restore of {bucket} has failed. {outcome}")


def _backups_with(world: World, name: VersionName, *, or_damaged: bool = False) -> list[Backup]:
    """Return the backups that have the content of a version. Whether a damaged one still has it is unknown."""
    digest = by_version(world.model.state)[name].digest
    return [
        backup
        for backup in world.backups
        if (or_damaged or not backup.is_damaged) and name not in backup.missing
        if (saved := by_version(world.model.at(backup.ended)).get(name)) and saved.digest == digest
    ]


def _has_good_copy(world: World, name: VersionName) -> bool:
    def has_survived_in(backup: Backup) -> bool:
        outcome = world.deployment.command("backup", "verify", world.place, backup.id, status=None)
        return bool(outcome.output) and name not in _lacking(outcome)

    return bool(_backups_with(world, name)) or any(map(has_survived_in, _backups_with(world, name, or_damaged=True)))


def _lacking(outcome: Outcome) -> set[VersionName]:
    return {(bucket, key, version or NULL) for key, bucket, version in _LACKING.findall(outcome.messages)}
