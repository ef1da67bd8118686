"""Decides whether a deployment may write to a backup target, and which backups it may remove.

A target has a single owner. Its backups share content files, and the lease that prevents a removal from racing with a
backup is only effective within one deployment.
"""

from __future__ import annotations

import json
from contextlib import suppress
from dataclasses import asdict, dataclass
from typing import Final, Protocol

from anvil_durability.backup.manifest import complete_backups, read_deployment, read_manifest
from anvil_durability.backup.targets.base import BackupFailed, BackupTarget, DamagedFile, read_file, write_file

OWNER_FILE: Final = "owner.json"
_FORMAT: Final = 1


class ForeignTargetError(BackupFailed):
    """The backup target belongs to another deployment."""


class ClaimingDeployment(Protocol):
    """A deployment that requests the use of a backup target."""

    @property
    def id(self) -> str: ...

    @property
    def region(self) -> str: ...

    def has_region(self, name: str) -> bool: ...

    def created_legacy_backup(self, target: BackupTarget, backup_id: str) -> bool:
        """Return whether this deployment created a backup that has no deployment id. May raise `DamagedFile`."""
        ...


@dataclass(frozen=True, slots=True)
class _Owner:
    deployment: str
    region: str
    adopted: list[str]
    """Backups that belong to the owner although they do not carry its id."""
    format: int = _FORMAT


@dataclass(frozen=True, slots=True)
class BackupsByOwner:
    """The complete backups in a target, grouped by ownership and sorted oldest first."""

    own: list[str]
    foreign: list[str]
    """Backups that are not known to belong to the owner. They are never removed."""


def require_usable(target: BackupTarget, claimant: ClaimingDeployment) -> None:
    """Check that the claimant could claim the target, without writing to it. Raise `ForeignTargetError` if not."""
    _decide(target, claimant, _read_owner(target), adopt=False)


def claim(target: BackupTarget, claimant: ClaimingDeployment, *, adopt: bool = False) -> BackupsByOwner:
    """Record the claimant as the target's owner.

    Raise `ForeignTargetError` if the target belongs to another deployment, unless `adopt` is set.
    """
    before = _read_owner(target)
    owner, holdings = _decide(target, claimant, before, adopt=adopt)
    if owner != before:
        write_file(target, OWNER_FILE, json.dumps(asdict(owner), indent=1).encode() + b"\n")
    return holdings


def has_owner(target: BackupTarget) -> bool:
    return _read_owner(target) is not None


def _decide(
    target: BackupTarget, claimant: ClaimingDeployment, owner: _Owner | None, *, adopt: bool
) -> tuple[_Owner, BackupsByOwner]:
    found = complete_backups(target)
    if (region := _region_of(target, owner, found)) is not None and not claimant.has_region(region):
        raise ForeignTargetError(
            f"{target} has backups of the region {region!r}: give the region {claimant.region!r} a place of its own"
        )
    if owner is not None and owner.deployment != claimant.id and not adopt:
        raise _refusal(target, claimant, f"belongs to the deployment {owner.deployment!r}")
    adopted = set(found) if adopt else set(found).intersection(owner.adopted if owner else ())
    own = set(adopted)
    for backup_id in set(found) - adopted:
        with suppress(DamagedFile):  # The origin of a damaged backup is unknown.
            creator = read_deployment(target, backup_id)
            if creator is None and claimant.created_legacy_backup(target, backup_id):
                adopted.add(backup_id)
            if creator == claimant.id or backup_id in adopted:
                own.add(backup_id)
    if owner is None and found and found[-1] not in own:
        raise _refusal(target, claimant, f"holds the backup {found[-1]}, which is not known to be from here")
    return _Owner(claimant.id, claimant.region, sorted(adopted)), BackupsByOwner(sorted(own), sorted(set(found) - own))


def _region_of(target: BackupTarget, owner: _Owner | None, found: list[str]) -> str | None:
    if owner is not None:
        return owner.region
    for backup_id in reversed(found):
        with suppress(DamagedFile):
            return read_manifest(target, backup_id).region
    return None


def _read_owner(target: BackupTarget) -> _Owner | None:
    """Read the owner file, or return None if it is missing or unreadable.

    Without the file, the newest backup determines the owner.
    """
    try:
        fields = json.loads(read_file(target, OWNER_FILE))
        if fields["format"] != _FORMAT:
            raise BackupFailed(
                f"{OWNER_FILE} in {target} has the format {fields['format']!r}, and this version reads format "
                f"{_FORMAT}. Use the version of Anvil that wrote it, or another place."
            )
        return _Owner(str(fields["deployment"]), str(fields["region"]), list(fields["adopted"]))
    except DamagedFile, ValueError, KeyError, TypeError:
        return None


def _refusal(target: BackupTarget, claimant: ClaimingDeployment, finding: str) -> ForeignTargetError:
    return ForeignTargetError(
        f"{target} {finding}. This is the deployment {claimant.id!r}. A place cannot be shared: if the other "
        "deployment still exists, use a new place. Only if this one replaces it, as after a restore, run `anvil backup "
        "create` or `anvil backup schedule` once with --adopt: --keep then deletes the other's backups, and the other "
        "can no longer write there."
    )
