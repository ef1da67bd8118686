"""Reads the status of the cluster's database and the expiry of its certificates, without using the network."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from pathlib import Path

from anvil_durability.cluster.database.status import ClusterDatabaseStatus, read_cluster_database_status
from anvil_durability.cluster.membership import ClusterError, ClusterFiles
from anvil_durability.storage_layout import StorageLayout
from control.embedded_database import ClusterDatabase

EXPIRY_WARNING = timedelta(days=14)
_NO_STATUS = "This node has not reported the status of the cluster's database. If that lasts, see the node's log."
_ROTATING = "The certificate authority is being replaced. If `anvil cluster rotate-ca` has stopped, repeat it."
_NO_PRIMARY = "This node reaches no database primary. Start the stopped database nodes, and check the network."


def read_cluster_database(layout: StorageLayout) -> ClusterDatabase | None:
    """Return this node's view, or None if it was not set up by `anvil cluster init` or `join`."""
    files = ClusterFiles(layout)
    if (status := read_cluster_database_status(layout)) is None:
        try:
            files.record.stat()
        except OSError:
            return None
        status = ClusterDatabaseStatus(None, (), problems=(_NO_STATUS,))
    problems = list(status.problems)
    if status.primary is None and not problems:
        problems.append(_NO_PRIMARY)
    expiries = {}
    for name, path in (("node", files.certificate), ("authority", files.ca_certificate)):
        try:
            expiries[name] = expiry = _read_expiry(path)
        except OSError, ValueError:
            problems.append(f"The cluster certificate {path} is missing or damaged. Check its drive.")
            continue
        if (remaining := expiry - datetime.now(UTC)) < EXPIRY_WARNING:
            problems.append(
                f"The cluster certificate {path} {'expires' if remaining > timedelta() else 'expired'} on "
                f"{expiry:%Y-%m-%d} and has not been renewed. Check the node's clock and log."
            )
    problems += _rotation_problems(files)
    return ClusterDatabase(
        primary=status.primary,
        members=status.members,
        is_strict=status.is_strict,
        tolerated_failures=status.tolerated_failures,
        not_survived=status.not_survived,
        problems=problems,
        certificate_expiries=expiries,
        copy_stores=status.copy_stores,
        reached=status.reached,
    )


def _rotation_problems(files: ClusterFiles) -> list[str]:
    from anvil_durability.cluster.authority import AuthorityState, Phase  # noqa: PLC0415 - only cluster members need it

    try:
        is_rotating = files.authority.exists() and AuthorityState.load(files).phase != Phase.COMPLETE
    except (OSError, ClusterError) as error:
        return [str(error)]
    return [_ROTATING] if is_rotating else []


def _read_expiry(path: Path) -> datetime:
    from cryptography import x509  # noqa: PLC0415 - only cluster members need it

    return x509.load_pem_x509_certificate(path.read_bytes()).not_valid_after_utc
