"""Renews a member's certificate, even after it has expired, and updates its record from the database nodes."""

from __future__ import annotations

import dataclasses
import logging
import queue
import ssl
import threading
import time
from collections.abc import Iterable
from datetime import timedelta

from anvil_durability.cluster import protocol
from anvil_durability.cluster.authority import AuthorityState, files_lock, install_authority
from anvil_durability.cluster.certificates import (
    LIFETIME,
    CertificateAuthority,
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
from anvil_durability.cluster.revocations import Revocations
from anvil_durability.durable_files import write_private
from anvil_durability.storage_layout import StorageError, StorageLayout

logger = logging.getLogger("anvil_durability.cluster.renewal")

RENEWAL_THRESHOLD = LIFETIME * 2 / 3
_PROVISIONAL_LIFETIME = timedelta(days=1)
_TIMEOUT_SECONDS = 3.0
_RETRY_SECONDS = 5.0
_MISSED_ROTATION = (
    "The cluster has replaced its certificate authority while this node was away. Let the node run, so that it gets a "
    "new certificate, or run the command on another node."
)


def needs_renewal(files: ClusterFiles, record: MembershipRecord) -> bool:
    lacks_authority = record.role == Role.DATABASE and not files.ca_key.exists()
    return lacks_authority or remaining_validity(files.certificate) < RENEWAL_THRESHOLD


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


def refresh_in_background(layout: StorageLayout) -> None:
    """Try one refresh for a node that cannot reach the database, perhaps because it has missed a rotation."""

    def attempt() -> None:
        try:
            refresh(layout)
        except ClusterUnavailable:
            pass
        except (ClusterError, StorageError, OSError) as error:
            logger.warning("Cannot renew the cluster certificate", extra={"reason": str(error)})

    threading.Thread(target=attempt, name="member-refresh", daemon=True).start()


def refresh(layout: StorageLayout, revision: int = 0) -> None:
    """Fetch the members, the authority and any due certificate from a database node, preferably one at `revision`.

    Raises `MemberRemoved` or `ClusterUnavailable`. If no node answers, a database node first signs a short-lived
    certificate for itself when necessary, because the database cannot start without one.
    """
    files, record = ClusterFiles(layout), require_membership(layout)
    known = AuthorityState.load(files)
    try:
        response = ask_issuers(files, record.database_members, {"operation": "renew"}, known, revision)
    except MemberRemoved:
        files.ca_key.unlink(missing_ok=True)
        raise
    except ClusterUnavailable:
        with files_lock(files):
            if files.ca_key.exists() and remaining_validity(files.certificate) < _PROVISIONAL_LIFETIME / 2:
                authority, key = CertificateAuthority.load(files), load_key(files.key).public_key()
                write_private(files.certificate, authority.issue(record.node, key, _PROVISIONAL_LIFETIME))
                logger.warning("Issued a provisional cluster certificate, because no database node can renew it yet")
        raise
    with files_lock(files):
        if AuthorityState.load(files) == known:  # Otherwise, another thread has taken a step since the request.
            _store_credentials(files, record, known, response)
        # A readmitted member may run the database by now, and the current list can only be read through it.
        Revocations.load(files).without([each["name"] for each in response["database_members"]]).save(files)
    update_members(layout, response)


def explain_refusal(layout: StorageLayout, members: Iterable[Member]) -> str:
    """Ask database nodes why they refuse this node's certificate, without changing any file. Return "" if none does.

    To a node that is refused, a working database looks like one that has lost its majority.
    """
    files = ClusterFiles(layout)

    def ask(member: Member) -> str:
        try:
            known = AuthorityState.load(files)
            response = _call(member, protocol.sign(load_key(files.key), {"operation": "renew"}), known)
            current = offered_authority(response, known)
        except MemberRemoved as error:
            return str(error)
        except ClusterError, OSError:
            return ""
        return "" if current.trusted[0] in known.trusted and known.trusted[0] in current.trusted else _MISSED_ROTATION

    # A thread pool would keep a command from exiting until the unreachable members have timed out.
    answers: queue.SimpleQueue[str] = queue.SimpleQueue()

    def collect(member: Member) -> None:
        answer = ""
        try:
            answer = ask(member)
        finally:
            answers.put(answer)

    threads = [threading.Thread(target=collect, args=(member,), daemon=True) for member in members]
    for thread in threads:
        thread.start()
    return next(filter(None, (answers.get() for _ in threads)), "")


def offered_authority(response: Message, known: AuthorityState) -> AuthorityState:
    """Return the state in a response, or `known` if the sender's version has no rotations."""
    return AuthorityState.decode(response["authority"]) if "authority" in response else known


def with_members(record: MembershipRecord, description: Message) -> MembershipRecord:
    members = Member.all_of(description["database_members"])
    counts = {"member_count": description["member_count"], "guest_count": description.get("guest_count", 0)}
    return dataclasses.replace(record, database_members=members, **counts)


def update_members(layout: StorageLayout, description: Message) -> None:
    """Save the members that the database lists. A node that has lost the database role deletes the CA key."""
    with files_lock(ClusterFiles(layout)):
        record = require_membership(layout)
        updated = with_members(record, description)
        if not updated.database_members:
            return  # The database is new, and no member has registered yet.
        if updated != record:
            save_membership(layout, updated)
    if updated.role == Role.STORAGE:
        ClusterFiles(layout).ca_key.unlink(missing_ok=True)


def _store_credentials(files: ClusterFiles, record: MembershipRecord, known: AuthorityState, response: Message) -> None:
    certificate = response["certificate"].encode()
    if (state := offered_authority(response, known)) != known:
        install_authority(files, state, response["ca_key"], certificate if state.trusted != known.trusted else None)
        logger.info("Followed a rotation of the certificate authority", extra={"step": state.phase.name.lower()})
    if response["ca_key"] is not None and not files.ca_key.exists():
        write_private(files.ca_key, response["ca_key"].encode())
    if needs_renewal(files, record):
        write_private(files.certificate, certificate)
        logger.info("Renewed the cluster certificate")


def ask_issuers(
    files: ClusterFiles, issuers: Iterable[Member], request: Message, known: AuthorityState, wanted: int = 0
) -> Message:
    """Return the first response that has the wanted revision of the authority, or else the most recent one."""
    key, wanted, responses, reasons = load_key(files.key), max(wanted, known.revision), {}, []
    for member in issuers:
        try:
            response = _call(member, protocol.sign(key, request), known)
        except MemberRemoved:
            raise
        except ClusterError as error:
            reasons.append(str(error))
            continue
        if (revision := offered_authority(response, known).revision) >= wanted:
            return response
        responses[revision] = response
    # A step is undone only if every database node that had taken it has left the cluster.
    if responses and (max(responses) >= known.revision or not reasons):
        return responses[max(responses)]
    raise ClusterUnavailable(" ".join(reasons))


def _call(member: Member, request: Message, known: AuthorityState) -> Message:
    """Send a request to a member whose certificate is from a trusted authority or from an endorsed successor."""
    endpoint = member.address, member.enrollment_port
    try:
        return protocol.call(endpoint, request, "".join(known.trusted), _TIMEOUT_SECONDS)
    except ClusterUnavailable as error:
        if not isinstance(error.__cause__, ssl.SSLCertVerificationError):
            raise
        claim = protocol.call(endpoint, {"operation": "identify"}, None, _TIMEOUT_SECONDS)
        try:
            successors = known.endorsed_in(offered_authority(claim, known))
        except ValueError:
            successors = []
        if not successors:
            raise
    return protocol.call(endpoint, request, "".join(successors), _TIMEOUT_SECONDS)
