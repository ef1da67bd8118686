"""Chooses the snapshot to restore: the newest complete one, or the one that the operator names."""

from __future__ import annotations

from dataclasses import dataclass

from anvil_durability.backup.restore import unknown_migrations
from anvil_durability.backup.server_keys import first_unusable_key
from anvil_durability.backup.targets.base import BackupFailed, DamagedFile
from anvil_durability.backup.targets.packed_files import read_verified
from anvil_durability.options import DurabilityOptions
from anvil_durability.snapshots.descriptor import SnapshotContents, SnapshotDescriptor
from anvil_durability.snapshots.layout import snapshot_name
from anvil_durability.snapshots.reader import ShardFiles, SnapshotSource, finished_prefixes, read_descriptor
from dataplane.crypto.keys import KeyRing


@dataclass(frozen=True, slots=True)
class SnapshotSelection:
    descriptor: SnapshotDescriptor
    contents: SnapshotContents
    skipped: list[str]
    """A sentence for each newer snapshot that could not be used."""


def read_descriptors(files: ShardFiles) -> dict[str, SnapshotDescriptor | DamagedFile]:
    """Return the descriptor of each snapshot by its prefix, newest first, or the reason why it is unreadable."""
    found: dict[str, SnapshotDescriptor | DamagedFile] = {}
    for prefix in finished_prefixes(files):
        try:
            found[prefix] = read_descriptor(files, prefix)
        except DamagedFile as damage:
            found[prefix] = damage
    return found


def newest_contents(options: DurabilityOptions, files: ShardFiles, wanted: str | None) -> SnapshotContents | None:
    """Return the newest readable descriptor's contents, whether or not all of its pieces are there.

    Raise `BackupFailed` if the keys, the region or the version do not fit it.
    """
    for descriptor in _candidates(files, wanted).values():
        if isinstance(descriptor, SnapshotDescriptor):
            return _open(options, descriptor)
    return None


def select_snapshot(
    options: DurabilityOptions, files: ShardFiles, wanted: str | None, *, resumed: str | None = None
) -> SnapshotSelection:
    """Return the newest snapshot of which every byte can be read. Raise `BackupFailed` if there is none.

    `resumed` names the snapshot that an interrupted run has partly restored. No other one is returned then.
    """
    skipped: list[str] = []
    for prefix, descriptor in _candidates(files, wanted).items():
        damage: str | None
        if resumed is not None and snapshot_name(prefix) < resumed:
            break
        if resumed is not None and snapshot_name(prefix) > resumed:
            damage = f"an interrupted run has begun to restore {resumed}"
        elif isinstance(descriptor, SnapshotDescriptor):
            contents = _open(options, descriptor)
            if (damage := _find_damage(files, contents)) is None:
                return SnapshotSelection(descriptor, contents, skipped)
        else:
            damage = str(descriptor)
        skipped.append(f"The snapshot {snapshot_name(prefix)} cannot be used: {damage}.")
    advice = (
        "No complete snapshot was found. Mount any missing drives and run `anvil recover` on every node that is "
        "left. Otherwise keep the stores as they are and restore a backup (docs/operate/back-up.md)."
    )
    raise BackupFailed(" ".join([*skipped, advice]))


def _candidates(files: ShardFiles, wanted: str | None) -> dict[str, SnapshotDescriptor | DamagedFile]:
    found = read_descriptors(files)
    readable = {snapshot_name(prefix): each for prefix, each in found.items() if isinstance(each, SnapshotDescriptor)}
    listed = ", ".join(f"{name} (database {each.lineage})" for name, each in readable.items())
    if wanted is not None:
        named = {prefix: each for prefix, each in found.items() if snapshot_name(prefix) == wanted}
        if found and not named:
            raise BackupFailed(f"There is no snapshot {wanted!r}. The stores hold: {listed or 'none that is intact'}.")
        return named
    if len({each.lineage for each in readable.values()}) > 1:
        raise BackupFailed(
            f"The stores hold snapshots of more than one database: {listed}. This happens when a node has run on a "
            "new, empty database. Name the snapshot to restore with --snapshot."
        )
    return found


def _open(options: DurabilityOptions, descriptor: SnapshotDescriptor) -> SnapshotContents:
    name = snapshot_name(descriptor.prefix)
    if descriptor.region != options.region:
        raise BackupFailed(
            f"The snapshot {name} is of the region {descriptor.region!r}, but REGION is {options.region!r}. Set "
            f"REGION={descriptor.region}."
        )
    current_id, keys = options.secret_keys
    if (key_id := first_unusable_key(descriptor.keys, current_id, keys, name)) is not None:
        raise BackupFailed(
            f"The snapshot {name} needs the server key {key_id!r}, and "
            f"{'the key with that id here is a different one' if key_id in keys else 'no option gives that key'}. Set "
            "ANVIL_SECRET_ENCRYPTION_KEY, ANVIL_SECRET_ENCRYPTION_KEY_ID and ANVIL_SECRET_ENCRYPTION_PREVIOUS_KEYS to "
            "the values that the nodes had, and run the command again."
        )
    contents = descriptor.open(KeyRing(current_id, keys))
    if unknown := unknown_migrations(contents.manifest):
        raise BackupFailed(
            f"The snapshot {name} was made by a newer version ({descriptor.version}, with the migration "
            f"{unknown[-1]}). Install that version or a later one."
        )
    return contents


def _find_damage(files: ShardFiles, contents: SnapshotContents) -> str | None:
    source = SnapshotSource(files, contents)
    try:
        for table in contents.manifest.tables:
            for _ in read_verified(source, table):
                pass
    except BackupFailed as damage:
        return str(damage)
    return None
