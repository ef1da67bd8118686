"""Synchronizes a member's cluster secrets with the database, and reports which version its processes use.

The higher version wins in both directions, so a recovered database cannot bring a revoked secret back.
"""

from __future__ import annotations

import json
import logging
import secrets

from anvil_durability.cluster.membership import ClusterError, require_membership
from anvil_durability.cluster.secret_locks import is_older_version_in_use
from anvil_durability.cluster.shared_values import VersionedSecrets, load_rotated_secrets, save_rotated_secrets
from anvil_durability.storage_layout import StorageLayout
from control.deployment import get_deployment
from control.models import ClusterMember, SecretRotation
from control.services.topology.cluster_members import is_removed, membership_lock, own_members
from control.services.topology.secret_rotation import Phase, first_version_after
from dataplane.crypto.keys import DecryptionError

logger = logging.getLogger("anvil_durability.cluster.secret_sync")

ENCRYPTION_CONTEXT = "cluster-secrets:1"


def synchronize_secrets(layout: StorageLayout, configured: tuple[str, ...]) -> bool:
    """Update the member's secrets. `configured` holds those from its options, which apply until the first rotation.

    Return False while the member cannot confirm the version, because one of its processes still uses an older one.
    Raises `ClusterError`, `EncryptionKeyMissing`, `StorageError`, OSError or a database error.
    """
    versions = SecretRotation.objects.values_list("version", "sealed_version").first() or (0, 0)
    member = own_members().filter(name=require_membership(layout).node.name).first()
    if member is None:
        return True
    local = load_rotated_secrets(layout) or VersionedSecrets(0, configured)
    if versions != (local.version, local.version):
        with membership_lock():
            member.refresh_from_db()
            if is_removed(member):
                return True
            local = _merge(local)
        save_rotated_secrets(layout, local)
        logger.info("Updated the cluster secret", extra={"phase": Phase.of(local.version).name.lower()})
    if member.secret_version != local.version:
        if is_older_version_in_use(layout, local.version):
            return False
        ClusterMember.objects.filter(pk=member.pk).update(secret_version=local.version)
    return True


def _merge(local: VersionedSecrets) -> VersionedSecrets:
    """Return the newest secrets, and store them in the database if it lacks them."""
    row = SecretRotation.objects.first() or SecretRotation()
    newest = _decrypt(row) if row.sealed_version > local.version else local
    if newest.version < row.version:
        newest = _enter_phase(row.version, newest.accepted)
    if newest.version > row.version:
        row.version = newest.version
        row.is_finished = row.is_finished and Phase.of(newest.version) == Phase.REVOKE
    if row.sealed_version < newest.version:
        row.key_id, row.sealed_secrets = get_deployment().key_ring.seal(
            json.dumps(newest.accepted).encode(), ENCRYPTION_CONTEXT
        )
        row.sealed_version = newest.version
        row.save()
    return newest


def _enter_phase(version: int, accepted: tuple[str, ...]) -> VersionedSecrets:
    match Phase.of(version):
        case Phase.ACCEPT:
            # A recovered database may ask for this version again, and two secrets must never share one.
            return VersionedSecrets(first_version_after(version), (accepted[0], secrets.token_hex(32)))
        case Phase.SWITCH:
            return VersionedSecrets(version, accepted[::-1])
        case Phase.REVOKE:
            return VersionedSecrets(version, accepted[:1])


def _decrypt(row: SecretRotation) -> VersionedSecrets:
    try:
        content = get_deployment().key_ring.open(row.key_id, bytes(row.sealed_secrets), ENCRYPTION_CONTEXT)
    except DecryptionError as error:
        raise ClusterError(
            f"This node cannot decrypt the cluster secret with its server key {row.key_id!r}. Give all nodes the same "
            "server keys."
        ) from error
    return VersionedSecrets(row.sealed_version, tuple(json.loads(content)))
