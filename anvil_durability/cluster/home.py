"""What a guest knows of its home, the cluster that has the global database, and how it keeps that current.

The two clusters share no authority, etcd or gossip. The home knows each guest by its key, and issues it a second
certificate for the database tunnel. As with its first one, a guest can renew that after it has expired, and follows a
rotation of the authority through the endorsements.
"""

from __future__ import annotations

import dataclasses
import fcntl
import json
import os
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Any

from anvil_durability.cluster.authority import AuthorityState, install_authority
from anvil_durability.cluster.certificates import authority_names, load_certificate, remaining_validity
from anvil_durability.cluster.membership import ClusterFiles, HomeFiles, Member
from anvil_durability.cluster.protocol import ClusterUnavailable, Message, RegionRemoved
from anvil_durability.cluster.renewal import RENEWAL_THRESHOLD, ask_issuers
from anvil_durability.cluster.revocations import RemovedMember, Revocations
from anvil_durability.durable_files import make_private_directory, write_private
from anvil_durability.storage_layout import StorageError, StorageLayout

RECONNECT_ADVICE = "See docs/deploy/regions.md for how to reconnect the node."


@dataclasses.dataclass(frozen=True, slots=True)
class HomeRecord:
    hosts: tuple[Member, ...]
    """The database nodes of the home."""
    token_ids: tuple[str, ...] = ()
    """The tokens that this node has redeemed. A command that is repeated with one of them only starts the node."""
    refusal: str = ""
    """The home's reason for shutting the region out. Such a node must not serve from its region's copy either."""
    generation: int = 0
    """The newest generation of the home's database that has served. A primary of an older one has been superseded."""
    cluster: str = ""
    """The ID of the home."""

    @classmethod
    def load(cls, layout: StorageLayout) -> HomeRecord:
        """Read the record. Raises OSError or `StorageError`."""
        path = HomeFiles(layout).record
        try:
            found = json.loads(path.read_bytes())
            hosts, token_ids = Member.all_of(found["hosts"]), tuple(found["token_ids"])
            return cls(hosts, token_ids, found["refusal"], found["generation"], found["cluster"])
        except (FileNotFoundError, ValueError, KeyError, TypeError) as error:
            raise StorageError(f"{path} is missing or damaged. {RECONNECT_ADVICE}") from error

    def save(self, layout: StorageLayout) -> None:
        write_private(HomeFiles(layout).record, json.dumps(dataclasses.asdict(self), indent=1).encode() + b"\n")


def describe_own_database(cluster: str) -> str:
    return (
        f"These stores belong to the cluster {cluster}, which has a global database of its own. Start the node without "
        "a token, or pass empty storage paths for the new region."
    )


def describe_home(layout: StorageLayout) -> dict[str, Any]:
    """Return what another node needs to find this guest's home."""
    with _locked(layout):
        record, authority = HomeRecord.load(layout), AuthorityState.load(HomeFiles(layout))
    hosts = [dataclasses.asdict(host) for host in record.hosts]
    return {"cluster_id": record.cluster, "database_members": hosts, "authority": authority.encode()}


def install_home(layout: StorageLayout, description: Message, token_ids: Iterable[str] = ()) -> None:
    """Replace the files with those of a description, which has a certificate if it comes from the home itself."""
    files, hosts = HomeFiles(layout), Member.all_of(description["database_members"])
    make_private_directory(files.directory)
    with _locked(layout):
        files.certificate.unlink(missing_ok=True)
        _store(files, description)
        HomeRecord(hosts, tuple(token_ids), cluster=description["cluster_id"]).save(layout)


def redeemed_tokens(layout: StorageLayout) -> tuple[str, ...]:
    """Return the IDs of the region's tokens that the node has used. A missing or damaged record has none."""
    try:
        return HomeRecord.load(layout).token_ids
    except StorageError:
        return ()


def refresh_home(layout: StorageLayout, cluster: str, generation: int = 0) -> None:
    """Fetch the database nodes of the home `cluster`, its authority and any due certificate. Raises `ClusterError`."""
    files = HomeFiles(layout)
    with _record_of(layout, cluster) as record:
        if generation > record.generation:
            dataclasses.replace(record, generation=generation).save(layout)
        known = AuthorityState.load(files)
        held = _held_certificate(files)
    is_due = held is None or remaining_validity(files.certificate) < RENEWAL_THRESHOLD
    request = {"operation": "renew-guest", "revision": None if is_due else known.revision, "certificate": held}
    try:
        response = ask_issuers(files, record.hosts, request, known)
    except RegionRemoved as error:
        with _record_of(layout, cluster) as record:
            dataclasses.replace(record, refusal=str(error)).save(layout)
        raise
    with _record_of(layout, cluster) as record:
        _store(files, response)
        hosts = Member.all_of(response["database_members"]) or record.hosts
        if (updated := dataclasses.replace(record, hosts=hosts, refusal="")) != record:
            updated.save(layout)


def require_admission(layout: StorageLayout) -> None:
    """Keep a guest that was shut out from starting, until its home admits it again. Raises `ClusterError`."""
    if (record := HomeRecord.load(layout)).refusal:
        try:
            refresh_home(layout, record.cluster)
        except ClusterUnavailable as error:
            raise RegionRemoved(record.refusal) from error


@contextmanager
def _record_of(layout: StorageLayout, cluster: str) -> Iterator[HomeRecord]:
    """Yield the locked record. An answer of the former home must not end up in the files of a promoted one."""
    with _locked(layout):
        if (record := HomeRecord.load(layout)).cluster != cluster:
            raise ClusterUnavailable("Another region has been promoted.")
        yield record


@contextmanager
def _locked(layout: StorageLayout) -> Iterator[None]:
    """Exclude other users of the home's files. Both the supervisor and the database agent write them."""
    descriptor = os.open(ClusterFiles(layout).directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        fcntl.flock(descriptor, fcntl.LOCK_UN)  # A child that was forked meanwhile shares the lock.
        os.close(descriptor)


def _held_certificate(files: HomeFiles) -> str | None:
    """Return the certificate if it is valid and from this home. A start may have restored that of the former one."""
    if not remaining_validity(files.certificate):
        return None
    issuer = load_certificate(files.certificate).issuer.rfc4514_string()
    return files.certificate.read_text() if issuer in authority_names(files.ca_certificate.read_bytes()) else None


def _store(files: HomeFiles, description: Message) -> None:
    state, certificate = AuthorityState.decode(description["authority"]), description.get("certificate")
    if certificate or not files.certificate.exists():
        install_authority(files, state, None, certificate.encode() if certificate else None)
    Revocations({name: RemovedMember("", []) for name in description.get("removed", ())}).save(files)
