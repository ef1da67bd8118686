"""Answers enrollment requests on a database node: it admits new members and regions, and renews certificates."""

from __future__ import annotations

import dataclasses
import hmac
import logging
import re
import time
from datetime import UTC, datetime, timedelta
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ec import EllipticCurvePublicKey
from django.db import Error, connections, transaction

from anvil_durability.cluster import home_claims, protocol
from anvil_durability.cluster.addresses import MAX_CLUSTER_PORT, is_loopback, parse_address, parse_name
from anvil_durability.cluster.authority import AuthorityState, advance_rotation, files_lock
from anvil_durability.cluster.certificates import CertificateAuthority, key_fingerprint
from anvil_durability.cluster.database.state import DatabaseState
from anvil_durability.cluster.home import RECONNECT_ADVICE, HomeRecord, describe_home, describe_own_database
from anvil_durability.cluster.membership import (
    PORT_COUNT,
    ClusterError,
    ClusterFiles,
    Member,
    Role,
    TlsFiles,
    require_membership,
)
from anvil_durability.cluster.pod_enrollment import authority_proof, pod_proof
from anvil_durability.cluster.protocol import ClusterUnavailable, MemberRemoved, Message, RegionRemoved
from anvil_durability.cluster.revocations import guest_name
from anvil_durability.cluster.shared_values import JoinPolicy, SharedOptions
from anvil_durability.cluster.tokens import new_token, secret_digest
from anvil_durability.storage_layout import StorageLayout
from control.deployment import get_deployment
from control.global_copy.link import LINK
from control.global_copy.source import CutOff
from control.models import ClusterMember
from control.services.origin import AuditOrigin
from control.services.topology import cluster_members, guest_clusters, pods
from control.services.topology.cluster_members import MemberDetails
from dataplane.errors import AccessDenied

logger = logging.getLogger("anvil_durability.cluster.issuer")

_CLUSTER_ID = re.compile("[0-9a-f]{16}")
_POD_TOKEN_TIME = timedelta(minutes=10)


class Issuer:
    def __init__(self, layout: StorageLayout, policy: JoinPolicy, origin: AuditOrigin) -> None:
        self._files = ClusterFiles(layout)
        self._policy = policy
        self._origin = origin

    def respond(self, message: Message) -> Message:
        """Answer a request or raise `ClusterError`. This closes the calling thread's database connections."""
        if message.get("operation") == "identify":
            return self._identify(str(message.get("challenge", "")))
        if message.get("operation") == home_claims.OPERATION:
            return home_claims.answer(self._files.layout, str(message["challenge"]))
        request, key = protocol.verify(message)
        name = require_membership(self._files.layout).node.name
        if not self._files.ca_key.exists():
            raise ClusterUnavailable(f"The node {name} is not a database node.")
        try:
            operations = {
                "join": self._join,
                "renew": self._renew,
                "add-region": self._add_region,
                "renew-guest": self._renew_guest,
                "rotate-authority": self._rotate_authority,
                "pod-token": self._pod_token,
            }
            response = operations[request["operation"]](request, key)
            LINK.secure_reads()
            return response
        except AccessDenied as error:
            raise ClusterError(str(error)) from error
        except CutOff as error:
            raise ClusterUnavailable(f"The region of the node {name} is cut off from the global database.") from error
        except Error as error:
            raise ClusterUnavailable(f"The node {name} cannot reach the cluster's database.") from error
        finally:
            connections.close_all()

    def _identify(self, challenge: str) -> Message:
        """Describe the authority. The response is public, because the client is not authenticated."""
        with files_lock(self._files):
            state, tls = AuthorityState.load(self._files), TlsFiles.read(self._files)
        record = require_membership(self._files.layout)
        secret = self._policy.pod_secret() if challenge else ""
        return {
            **({"proof": authority_proof(secret, challenge, tls.authorities)} if secret else {}),
            "ca_certificate": tls.authorities.decode(),
            "time": time.time(),
            "cluster_id": record.cluster_id,
            "name": record.node.name,
            "authority": state.encode(),
            "tls_digest": tls.digest,
        }

    def _join(self, request: Message, key: EllipticCurvePublicKey) -> Message:
        record = require_membership(self._files.layout)
        details, digest = _details(request, key_fingerprint(key)), secret_digest(bytes.fromhex(request["secret"]))
        if record.is_guest and not request.get("can_be_guest"):
            raise ClusterError("Install the version of Anvil that the cluster runs.")
        with transaction.atomic():  # A refusal leaves the token unused.
            row = cluster_members.admit(
                digest, details, database_nodes=record.database_nodes, port_count=PORT_COUNT, origin=self._origin
            )
            if row.role == Role.DATABASE and request["missing_programs"]:
                raise ClusterError(f"This machine is needed as a database node. {request['missing_programs']}")
            shared = self._shared_options(request, details)
            response = {**self._credentials(row, key), "database_nodes": record.database_nodes, "options": shared}
            response["promotion"] = record.promotion
            if record.is_guest:
                response["home"] = describe_home(self._files.layout)
            record_certificate(row.name, response["certificate"].encode(), response["authority"]["revision"])
        logger.info(
            "A node has joined the cluster", extra={"member": row.name, "address": row.address, "role": row.role}
        )
        return response

    def _add_region(self, request: Message, key: EllipticCurvePublicKey) -> Message:
        if not _CLUSTER_ID.fullmatch(cluster := request["cluster_id"]):
            raise ValueError(cluster)
        details, digest = _details(request, key_fingerprint(key)), secret_digest(bytes.fromhex(request["secret"]))
        hosts = [_details(each) for each in request["database_members"]]
        site = guest_clusters.Site(cluster, hosts, list(request["region_names"]))
        if (superseded := request["superseded"]) is not None:
            self._require_successor_of(cluster, superseded)
        with transaction.atomic():  # A refusal leaves the token unused.
            row, region = guest_clusters.admit(digest, site, details, origin=self._origin)
            shared = self._shared_options(request, details, region)
            response = {**self._guest_credentials(row, key, None), "options": shared}
        record_peers(self._files.layout)
        logger.info("A region has connected", extra={"region": region, "member": row.name, "address": row.address})
        return response

    def _require_successor_of(self, cluster: str, generation: int) -> None:
        is_later = require_membership(self._files.layout).promotion > generation
        if not is_later or cluster not in guest_clusters.admitted_clusters():
            raise ClusterError(describe_own_database(cluster))

    def _shared_options(self, request: Message, details: MemberDetails, region: str = "") -> SharedOptions:
        """Return the secrets for a machine that has a token, or raise `ClusterError` if it does not fit in."""
        node = require_membership(self._files.layout).node
        if is_loopback(details.address) != is_loopback(node.address):
            raise ClusterError(
                f"This node has the address {details.address} and the node {node.name} has {node.address}, "
                "but either all nodes or none must use loopback addresses. Pass another one with --address."
            )
        if request.get("lacks_tls") and self._policy.requires_tls:
            raise ClusterError(
                f"The node {node.name} requires HTTPS, but this machine would serve plain HTTP. Pass "
                "--tls-directory, or --tls-required=false if plain HTTP is intended."
            )
        return self._policy.options_for(dict(request["option_digests"]), region)

    def _renew_guest(self, request: Message, key: EllipticCurvePublicKey) -> Message:
        is_home = not require_membership(self._files.layout).is_guest
        row = guest_clusters.guest_with_key(key_fingerprint(key)) if is_home else None
        if row is None:
            raise ClusterError(f"The global database does not know this node's key. {RECONNECT_ADVICE}")
        if not guest_clusters.has_region(row):
            raise RegionRemoved(
                "The region of this node was deleted, or other machines have taken it. To bring a deleted region back, "
                "run `anvil admin regions reinstate` in another one. A new site needs empty storage paths."
            )
        if row.removed_at is not None:
            raise MemberRemoved(cluster_members.removal_message(row.name))
        if (held := request["certificate"]) is not None:  # A recovered or promoted database may not know it.
            _record_guest_certificate(row, held.encode())
        return self._guest_credentials(row, key, request["revision"])

    def _guest_credentials(self, row: ClusterMember, key: EllipticCurvePublicKey, revision: int | None) -> Message:
        """Describe this cluster to a guest, with a certificate unless it has one of the authority's `revision`."""
        guest = Member(guest_name(row.cluster, row.name), row.address, row.port)
        with files_lock(self._files):
            state = AuthorityState.load(self._files)
            pem = b"" if revision == state.revision else CertificateAuthority.load(self._files).issue(guest, key)
        if pem:
            _record_guest_certificate(row, pem)
        record = require_membership(self._files.layout)
        return {
            "cluster_id": record.cluster_id,
            "promotion": record.promotion,
            "certificate": pem.decode(),
            "authority": state.encode(),
            "database_members": describe_members("")["database_members"],
            "removed": [each.name for each in cluster_members.removed_members()],
        }

    def _pod_token(self, request: Message, key: EllipticCurvePublicKey) -> Message:
        secret, public_key = self._policy.pod_secret(), key_fingerprint(key)
        if not secret or not hmac.compare_digest(request["proof"], pod_proof(secret, public_key)):
            raise ClusterError("The pod does not have this node's POD_JOIN_SECRET.")
        address, record = parse_address(str(request["address"])), require_membership(self._files.layout)
        if address == record.node.address:
            raise ClusterError(f"The running node {record.node.name} has the address {address}.")
        pods.vacate_address(address, public_key, origin=self._origin)
        # etcd identifies its members by their addresses, so the predecessor must have left it.
        current = {row.name for row in cluster_members.active_members()}
        for host in DatabaseState.load(self._files.layout).hosts:
            if host.address == address and host.name not in current:
                raise ClusterUnavailable(f"The database is still removing the earlier node {host.name}.")
        token = new_token(self._files, record)
        cluster_members.add_token(secret_digest(token.secret), datetime.now(UTC) + _POD_TOKEN_TIME, origin=self._origin)
        return {"token": token.encode()}

    def _renew(self, _: Message, key: EllipticCurvePublicKey) -> Message:
        return self._credentials(_current_member(key), key)

    def _rotate_authority(self, request: Message, key: EllipticCurvePublicKey) -> Message:
        _current_member(key)
        advance_rotation(self._files, int(request["revision"]))
        return {}

    def _credentials(self, row: ClusterMember, key: EllipticCurvePublicKey) -> Message:
        members = describe_members(row.name)
        with files_lock(self._files):
            return {
                "name": row.name,
                "certificate": CertificateAuthority.load(self._files).issue(_member(row), key).decode(),
                "ca_key": self._files.ca_key.read_text() if row.role == Role.DATABASE else None,
                "authority": AuthorityState.load(self._files).encode(),
                **members,
            }


def record_certificate(name: str, pem: bytes, authority_revision: int) -> None:
    found = x509.load_pem_x509_certificate(pem)
    cluster_members.record_certificate(name, found.serial_number, found.not_valid_after_utc, authority_revision)


def _record_guest_certificate(row: ClusterMember, pem: bytes) -> None:
    """A guest's certificate would also be good for etcd, so its serial number must be known for a revocation."""
    found, rows = x509.load_pem_x509_certificate(pem), ClusterMember.objects.filter(pk=row.pk)
    if f"{found.serial_number:x}" not in row.certificates:
        cluster_members.add_certificate(rows, found.serial_number, found.not_valid_after_utc)


def record_peers(layout: StorageLayout) -> None:
    """Save the members of all regions' clusters, whom the node must find and recognize without any database."""
    own, scope = require_membership(layout).cluster_id, get_deployment().cluster
    clusters, rows = guest_clusters.of_all_regions()
    home = HomeRecord.load(layout).cluster if scope else own
    peers = [
        home_claims.Peer(row.cluster or home, _member(row), row.public_key, row.role == Role.DATABASE) for row in rows
    ]
    home_claims.save_peers(layout, peers, {home, *clusters})


def describe_members(name: str) -> dict[str, Any]:
    """Return the fields of the named member's record that follow the database."""
    rows = cluster_members.active_members()
    return {
        "database_members": [dataclasses.asdict(_member(row)) for row in rows if row.role == Role.DATABASE],
        "member_count": sum(bool(row.node_id) or row.name == name for row in rows),
        "guest_count": len(guest_clusters.guests()[0]),
    }


def _details(described: Message, public_key: str = "") -> MemberDetails:
    if not 0 < (port := int(described["port"])) <= MAX_CLUSTER_PORT:
        raise ValueError(port)
    return MemberDetails(parse_name(described["name"]), parse_address(str(described["address"])), port, public_key)


def _current_member(key: EllipticCurvePublicKey) -> ClusterMember:
    row = cluster_members.member_with_key(key_fingerprint(key))
    if row is None:
        raise ClusterError("The cluster does not know this node's key. Join again with a new token.")
    if cluster_members.is_removed(row):
        raise MemberRemoved(cluster_members.removal_message(row.name))
    return row


def _member(row: ClusterMember) -> Member:
    return Member(row.name, row.address, row.port)
