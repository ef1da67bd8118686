"""Lets the clusters of all regions tell each other which of them has the global database.

Each promotion has a higher generation than the one before, and the highest wins. A node asks the database nodes of all
clusters what they follow. It believes an answer that is signed, with its challenge, by the key of a member that it knew
when it last read the global database. Every such member could change that database anyway.
"""

from __future__ import annotations

import contextlib
import dataclasses
import json
import queue
import secrets
import threading
import time
from collections.abc import Collection, Sequence
from typing import Final, NamedTuple

from anvil_durability.cluster import protocol
from anvil_durability.cluster.authority import AuthorityState, files_lock
from anvil_durability.cluster.certificates import key_fingerprint, load_key
from anvil_durability.cluster.home import HomeRecord, describe_home, install_home, redeemed_tokens
from anvil_durability.cluster.membership import ClusterError, ClusterFiles, Member, require_membership, save_membership
from anvil_durability.cluster.protocol import Message
from anvil_durability.durable_files import write_private
from anvil_durability.storage_layout import StorageLayout

OPERATION: Final = "name-home"
_TIMEOUT_SECONDS: Final = 3.0


class Peer(NamedTuple):
    cluster: str
    member: Member
    public_key: str
    has_database: bool


class HomeClaim(NamedTuple):
    promotion: int
    home: Message
    """The home's `cluster_id`. If that is not the node's own cluster, also its `database_members` and `authority`."""


def load_peers(layout: StorageLayout) -> list[Peer]:
    """Read the members of all regions. A list that cannot be parsed is empty until the member agent rewrites it."""
    try:
        found = json.loads(ClusterFiles(layout).peers.read_bytes())
        return [Peer(cluster, Member(**member), key, has_database) for cluster, member, key, has_database in found]
    except FileNotFoundError, ValueError, TypeError:
        return []


def save_peers(layout: StorageLayout, peers: Sequence[Peer], clusters: Collection[str]) -> None:
    """Replace the list. It keeps the members of those `clusters` that a recovered database has forgotten."""
    files, listed = ClusterFiles(layout), {peer.cluster for peer in peers}
    with files_lock(files):
        earlier = load_peers(layout)
        kept = [*peers, *(peer for peer in earlier if peer.cluster in clusters and peer.cluster not in listed)]
        if kept != earlier:
            write_private(files.peers, json.dumps(kept, default=dataclasses.asdict).encode() + b"\n")


def own_claim(layout: StorageLayout) -> HomeClaim:
    files = ClusterFiles(layout)
    with files_lock(files):
        record = require_membership(layout)
        if record.is_guest:
            return HomeClaim(record.promotion, describe_home(layout))
        home = {
            "cluster_id": record.cluster_id,
            "database_members": [dataclasses.asdict(each) for each in record.database_members],
            "authority": AuthorityState.load(files).encode(),
        }
        return HomeClaim(record.promotion, home)


def answer(layout: StorageLayout, challenge: str) -> Message:
    """Answer anybody, because a former home must also hear from a cluster that does not know its new machines."""
    return protocol.sign(load_key(ClusterFiles(layout).key), {"challenge": challenge, **own_claim(layout)._asdict()})


def ask_peers(layout: StorageLayout) -> HomeClaim | None:
    """Return the latest claim that another cluster is the home, if that is news to this node."""
    record, peers = require_membership(layout), load_peers(layout)
    keys = {peer.public_key for peer in peers}
    asked = [peer.member for peer in peers if peer.has_database and peer.member != record.node]
    answers: queue.SimpleQueue[HomeClaim | None] = queue.SimpleQueue()
    for member in asked:  # A thread pool would keep the process from exiting until a name lookup has ended.
        threading.Thread(target=lambda each=member: answers.put(_ask(each, keys)), name="ask-peer", daemon=True).start()
    claims, deadline = [], time.monotonic() + _TIMEOUT_SECONDS
    with contextlib.suppress(queue.Empty):
        for _ in asked:
            claim = answers.get(timeout=max(0.0, deadline - time.monotonic()))
            # Only its own database can tell a cluster that it has been promoted.
            if claim and claim.promotion > record.promotion and claim.home["cluster_id"] != record.cluster_id:
                claims.append(claim)
    return max(claims, key=lambda claim: claim.promotion, default=None)


def follow(layout: StorageLayout, claim: HomeClaim) -> bool:
    """Make the node a guest of the claim's cluster, or a member of the home. Return False for an outdated claim."""
    with files_lock(ClusterFiles(layout)):
        record, cluster = require_membership(layout), claim.home["cluster_id"]
        if claim.promotion <= record.promotion:
            return False
        is_guest = cluster != record.cluster_id
        if is_guest and not (record.is_guest and HomeRecord.load(layout).cluster == cluster):
            install_home(layout, claim.home, redeemed_tokens(layout))
        save_membership(layout, dataclasses.replace(record, is_guest=is_guest, promotion=claim.promotion))
    return True


def _ask(member: Member, keys: Collection[str]) -> HomeClaim | None:
    request = {"operation": OPERATION, "challenge": secrets.token_hex(16)}
    with contextlib.suppress(ClusterError, KeyError, TypeError, ValueError):
        signed = protocol.call((member.address, member.enrollment_port), request, None, _TIMEOUT_SECONDS)
        body, key = protocol.verify_signature(signed)
        if key_fingerprint(key) in keys and body["challenge"] == request["challenge"]:
            return HomeClaim(body["promotion"], body["home"])
    return None
