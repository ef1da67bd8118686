"""Renews a member's certificate, even after it has expired, and updates its record from the database nodes."""

from __future__ import annotations

import dataclasses
import logging
import time
from datetime import timedelta

from cryptography.hazmat.primitives.serialization import Encoding

from anvil_durability.cluster import protocol
from anvil_durability.cluster.certificates import (
    LIFETIME,
    CertificateAuthority,
    load_certificate,
    load_key,
    remaining_validity,
)
from anvil_durability.cluster.membership import (
    ClusterError,
    ClusterFiles,
    Member,
    MembershipRecord,
    Role,
    require_membership,
    save_membership,
)
from anvil_durability.cluster.protocol import ClusterUnavailable, MemberRemoved, Message
from anvil_durability.durable_files import write_private
from anvil_durability.storage_layout import StorageLayout

logger = logging.getLogger(__name__)

_RENEWAL_THRESHOLD = LIFETIME * 2 / 3
_PROVISIONAL_LIFETIME = timedelta(days=1)
_TIMEOUT_SECONDS = 3.0
_RETRY_SECONDS = 5.0


def needs_renewal(files: ClusterFiles, record: MembershipRecord) -> bool:
    lacks_authority = record.role == Role.DATABASE and not files.ca_key.exists()
    return lacks_authority or remaining_validity(files.certificate) < _RENEWAL_THRESHOLD


def refresh_before_start(layout: StorageLayout) -> MembershipRecord:
    """Update the record if the cluster answers, and wait until the certificate is valid. Raises `MemberRemoved`."""
    while True:
        try:
            refresh(layout)
        except ClusterUnavailable as error:
            if not remaining_validity(ClusterFiles(layout).certificate):
                logger.warning("Waiting for a database node to renew the certificate", extra={"reason": str(error)})
                time.sleep(_RETRY_SECONDS)
                continue
        return require_membership(layout)


def refresh(layout: StorageLayout) -> None:
    """Fetch the members from a database node, and a certificate if one is due.

    Raises `MemberRemoved` or `ClusterUnavailable`. If no node answers, a database node first signs a short-lived
    certificate for itself when necessary, because the database cannot start without one.
    """
    files, record = ClusterFiles(layout), require_membership(layout)
    try:
        response = _request_renewal(files, record)
    except MemberRemoved:
        files.ca_key.unlink(missing_ok=True)
        raise
    except ClusterUnavailable:
        if files.ca_key.exists() and remaining_validity(files.certificate) < _PROVISIONAL_LIFETIME / 2:
            authority, key = CertificateAuthority.load(files), load_key(files.key).public_key()
            write_private(files.certificate, authority.issue(record.node, key, _PROVISIONAL_LIFETIME))
            logger.warning("Issued a provisional cluster certificate, because no database node can renew it yet")
        raise
    if response["ca_key"] is not None and not files.ca_key.exists():
        write_private(files.ca_key, response["ca_key"].encode())
    if needs_renewal(files, record):
        write_private(files.certificate, response["certificate"].encode())
        logger.info("Renewed the cluster certificate")
    update_members(layout, response)


def with_members(record: MembershipRecord, description: Message) -> MembershipRecord:
    members = tuple(Member(each["name"], each["address"], each["port"]) for each in description["database_members"])
    return dataclasses.replace(record, database_members=members, member_count=description["member_count"])


def update_members(layout: StorageLayout, description: Message) -> None:
    """Save the members that the database lists. A node that has lost the database role deletes the CA key."""
    record = require_membership(layout)
    updated = with_members(record, description)
    if not updated.database_members:
        return  # The database is new, and no member has registered yet.
    if updated != record:
        save_membership(layout, updated)
    if updated.role == Role.STORAGE:
        ClusterFiles(layout).ca_key.unlink(missing_ok=True)


def _request_renewal(files: ClusterFiles, record: MembershipRecord) -> Message:
    key, reasons = load_key(files.key), []
    ca_certificate = load_certificate(files.ca_certificate).public_bytes(Encoding.PEM).decode()
    for member in record.database_members:
        request = protocol.sign(key, {"operation": "renew"})
        try:
            return protocol.call((member.address, member.enrollment_port), request, ca_certificate, _TIMEOUT_SECONDS)
        except MemberRemoved:
            raise
        except ClusterError as error:
            reasons.append(str(error))
    raise ClusterUnavailable(" ".join(reasons))
