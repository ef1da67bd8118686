"""What a guest knows of its home, the cluster that has the global database, and how it keeps that current.

The two clusters share no authority, etcd or gossip. The home knows each guest by its key, and issues it a second
certificate for the database tunnel. As with its first one, a guest can renew that after it has expired, and follows a
rotation of the authority through the endorsements.
"""

from __future__ import annotations

import dataclasses
import json
import logging
import time
from collections.abc import Iterable
from typing import Any

from anvil_durability.cluster.authority import AuthorityState, install_authority
from anvil_durability.cluster.certificates import remaining_validity
from anvil_durability.cluster.membership import HomeFiles, Member
from anvil_durability.cluster.protocol import ClusterUnavailable, Message, RegionRemoved
from anvil_durability.cluster.renewal import RENEWAL_THRESHOLD, ask_issuers
from anvil_durability.cluster.revocations import RemovedMember, Revocations
from anvil_durability.durable_files import make_private_directory, write_private
from anvil_durability.storage_layout import StorageError, StorageLayout

logger = logging.getLogger("anvil_durability.cluster.home")

RECONNECT_ADVICE = "See docs/deploy/regions.md for how to reconnect the node."
_RETRY_SECONDS = 5.0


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

    @classmethod
    def load(cls, layout: StorageLayout) -> HomeRecord:
        """Read the record. Raises OSError or `StorageError`."""
        path = HomeFiles(layout).record
        try:
            found = json.loads(path.read_bytes())
            return cls(_members(found["hosts"]), tuple(found["token_ids"]), found["refusal"], found["generation"])
        except (FileNotFoundError, ValueError, KeyError, TypeError) as error:
            raise StorageError(f"{path} is missing or damaged. {RECONNECT_ADVICE}") from error

    def save(self, layout: StorageLayout) -> None:
        write_private(HomeFiles(layout).record, json.dumps(dataclasses.asdict(self), indent=1).encode() + b"\n")


def describe_home(layout: StorageLayout) -> dict[str, Any]:
    """Return what a new member of this guest's cluster needs to find the home."""
    hosts = [dataclasses.asdict(host) for host in HomeRecord.load(layout).hosts]
    return {"database_members": hosts, "authority": AuthorityState.load(HomeFiles(layout)).encode()}


def install_home(layout: StorageLayout, description: Message, token_ids: Iterable[str] = ()) -> None:
    """Replace the files with those of a description, which has a certificate if it comes from the home itself."""
    files = HomeFiles(layout)
    make_private_directory(files.directory)
    files.certificate.unlink(missing_ok=True)
    _store(files, description)
    HomeRecord(_members(description["database_members"]), tuple(token_ids)).save(layout)


def refresh_home(layout: StorageLayout, generation: int = 0) -> None:
    """Fetch the home's database nodes, its authority and any due certificate. Raises `ClusterError`."""
    files, record = HomeFiles(layout), HomeRecord.load(layout)
    if generation > record.generation:
        (record := dataclasses.replace(record, generation=generation)).save(layout)
    known = AuthorityState.load(files)
    is_due = remaining_validity(files.certificate) < RENEWAL_THRESHOLD
    request = {"operation": "renew-guest", "revision": None if is_due else known.revision}
    try:
        response = ask_issuers(files, record.hosts, request, known)
    except RegionRemoved as error:
        dataclasses.replace(record, refusal=str(error)).save(layout)
        raise
    _store(files, response)
    hosts = _members(response["database_members"]) or record.hosts
    if (updated := dataclasses.replace(record, hosts=hosts, refusal="")) != record:
        updated.save(layout)


def refresh_home_before_start(layout: StorageLayout) -> None:
    """Get a new guest its first certificate, and keep one that was shut out from starting. Raises `ClusterError`."""
    while (refusal := HomeRecord.load(layout).refusal) or not HomeFiles(layout).certificate.exists():
        try:
            refresh_home(layout)
        except ClusterUnavailable as error:
            if refusal:
                raise RegionRemoved(refusal) from error
            logger.warning(
                "Waiting for the region that has the global database. Its ports must be open to this machine",
                extra={"reason": str(error)},
            )
            time.sleep(_RETRY_SECONDS)


def _store(files: HomeFiles, description: Message) -> None:
    state, certificate = AuthorityState.decode(description["authority"]), description.get("certificate")
    if certificate or not files.certificate.exists():
        install_authority(files, state, None, certificate.encode() if certificate else None)
    Revocations({name: RemovedMember("", []) for name in description.get("removed", ())}).save(files)


def _members(described: Iterable[Message]) -> tuple[Member, ...]:
    return tuple(Member(each["name"], each["address"], each["port"]) for each in described)
