"""Coordinates the rotation of the cluster secret, which the self-managed clusters of all regions share.

Each phase has its own version number, and the next phase begins when all members have confirmed that version. The
members generate and distribute the secrets themselves, in `anvil_durability.cluster.secret_sync`.
"""

from __future__ import annotations

import dataclasses
import enum
import time
from collections.abc import Collection

from control.deployment import get_deployment
from control.models import ClusterMember, Node, SecretRotation
from control.services import audit
from control.services.origin import AuditOrigin
from control.services.topology.cluster_members import is_removed, membership_lock
from control.services.topology.guest_clusters import has_region
from dataplane.errors import Unavailable


class Phase(enum.IntEnum):
    """A phase of a rotation. Its value is the version modulo 3, so a new cluster with version 0 has one secret."""

    ACCEPT = 1
    """Nodes sign with the old secret and accept both."""
    SWITCH = 2
    """Nodes sign with the new secret and accept both."""
    REVOKE = 0
    """Nodes accept only the new secret."""

    @classmethod
    def of(cls, version: int) -> Phase:
        return cls(version % len(cls))


@dataclasses.dataclass(frozen=True, slots=True)
class RotationProgress:
    phase: Phase
    pending: tuple[str, ...]
    """The names of the members that have not confirmed the phase, including skipped ones."""
    is_finished: bool


def participants() -> dict[str, ClusterMember]:
    """Return the members that must confirm each phase, by name, or by REGION/NAME if they are in another region.

    One that has never started gets the secret when it does.
    """
    regions = dict(Node.objects.values_list("node_id", "region__name"))
    found = {}
    for member in ClusterMember.objects.exclude(node_id="").order_by("cluster", "name"):
        if not _has_left(member):
            is_local = member.cluster == get_deployment().cluster
            found[member.name if is_local else f"{regions.get(member.node_id, member.cluster)}/{member.name}"] = member
    return found


def is_unfinished() -> bool:
    return SecretRotation.objects.filter(is_finished=False).exists()


def problem() -> str:
    """Return the message for the cluster status, or "" if no rotation is unfinished."""
    if not is_unfinished():
        return ""
    return (
        "The rotation of the cluster secret is unfinished, so the old secret may still be valid. Run `anvil cluster "
        "rotate-secret`, unless it is still running."
    )


def first_version_after(version: int) -> int:
    """Return a version for a new secret. Its timestamp orders it after any that the database has lost in a recovery."""
    return max(version // len(Phase) + 1, int(time.time())) * len(Phase) + Phase.ACCEPT


def begin(*, origin: AuditOrigin) -> int:
    """Start a rotation unless one is unfinished, and return the current version."""
    with membership_lock():
        row = SecretRotation.objects.first() or SecretRotation()
        if row.is_finished:
            _start(row, origin)
    return row.version


def advance(first_version: int, skipped: Collection[str], *, origin: AuditOrigin) -> RotationProgress:
    """Enter the next phase if all members but the skipped ones are ready. `first_version` is the result of `begin`."""
    with membership_lock():
        row = SecretRotation.objects.filter(version__gte=first_version).first()
        if row is None:
            raise Unavailable("The database was recovered to a time before this rotation. Repeat the command.")
        pending = _pending(row)
        if not row.is_finished and row.sealed_version == row.version and set(pending) <= set(skipped):
            if Phase.of(row.version) != Phase.REVOKE:
                row.version += 1
            elif set(_removed_names()) - set(row.removed_members):
                _start(row, origin)  # A member that was removed during the rotation may know the new secret.
            else:
                row.is_finished = True
                audit.record(origin, "cluster_secret.finish_rotation", "cluster", after={"skipped": list(pending)})
            row.save()
            pending = _pending(row)
    return RotationProgress(Phase.of(row.version), pending, row.is_finished)


def _start(row: SecretRotation, origin: AuditOrigin) -> None:
    row.version = first_version_after(row.version)
    row.is_finished, row.removed_members = False, _removed_names()
    row.save()
    audit.record(origin, "cluster_secret.start_rotation", "cluster")


def _pending(row: SecretRotation) -> tuple[str, ...]:
    return tuple(name for name, member in participants().items() if member.secret_version != row.version)


def _removed_names() -> list[str]:
    rows = ClusterMember.objects.all()
    return [f"{row.cluster}/{row.name}" if row.cluster else row.name for row in rows if _has_left(row)]


def _has_left(member: ClusterMember) -> bool:
    return is_removed(member) or not has_region(member)
