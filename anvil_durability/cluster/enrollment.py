"""Writes the files that make a store the first member of a new cluster, or a member of an existing one.

The membership record is written last, so an interrupted attempt can be repeated.
"""

from __future__ import annotations

import dataclasses
import json
import secrets
import time
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime
from pathlib import Path

from cryptography import x509

from anvil_durability.cluster import protocol
from anvil_durability.cluster.addresses import Endpoint, format_endpoint
from anvil_durability.cluster.authority import AuthorityState, install_authority
from anvil_durability.cluster.certificates import (
    CertificateAuthority,
    certificate_fingerprint,
    encode_certificate,
    ensure_key,
    load_certificate,
)
from anvil_durability.cluster.home import install_home
from anvil_durability.cluster.membership import (
    JOIN_COMMAND,
    ClusterError,
    ClusterFiles,
    Member,
    MembershipRecord,
    require_membership,
    save_membership,
)
from anvil_durability.cluster.protocol import ClusterUnavailable, Message
from anvil_durability.cluster.renewal import offered_authority, with_members
from anvil_durability.cluster.shared_values import SharedOptions, adopt_secrets, save_shared_options
from anvil_durability.cluster.tokens import (
    JoinToken,
    cluster_id_of,
    new_token,
    replaceable_token,
    secret_digest,
    write_token_file,
)
from anvil_durability.durable_files import write_private
from anvil_durability.storage_layout import StorageLayout

MAX_CLOCK_SKEW_SECONDS = 15.0
_IDENTIFY_TIMEOUT_SECONDS = 10.0
_JOIN_TIMEOUT_SECONDS = 30.0
_RETRY_SECONDS = 1.0
_ADD_REGION = "anvil cluster init TOKEN"


class ForeignToken(ClusterError):
    """The node at a token's address belongs to another cluster than the token."""


@dataclasses.dataclass(frozen=True, slots=True)
class Candidate:
    """A machine that is about to become a member."""

    layout: StorageLayout
    member: Member
    listen_host: str
    flags: Mapping[str, str] = dataclasses.field(default_factory=dict)
    """The options to remember in the record."""
    option_digests: Mapping[str, str] = dataclasses.field(default_factory=dict)
    """The hashes of the shared options that the operator has set on this machine."""
    missing_programs: str = ""
    """The reason why the machine cannot run the database, or "" if it can."""
    lacks_tls: bool = False
    """Whether the node would serve plain HTTP although the operator has not set TLS_REQUIRED=false."""


@dataclasses.dataclass(frozen=True, slots=True)
class Redemption:
    """A token that a machine presents."""

    token: JoinToken
    wait_seconds: float
    """How long to wait for the token's cluster to answer."""
    report: Callable[[str], None]
    """The receiver of each new reason for waiting."""


def create_cluster(
    candidate: Candidate,
    shared: SharedOptions | Redemption,
    *,
    database_nodes: int,
    expires_at: datetime,
    token_files: Sequence[Path] = (),
) -> list[JoinToken]:
    """Create a cluster, and return a token for each file or, without files, for each further database node.

    With a region's token in place of the `shared` values, the cluster gets those from its home.
    """
    files, member, is_guest = ClusterFiles(candidate.layout), candidate.member, isinstance(shared, Redemption)
    _refuse_unfinished(files, resumed=_ADD_REGION if is_guest else "")
    _refuse_tokens_of_other_clusters(files, token_files)
    authority = CertificateAuthority.create(files)
    cluster_id = cluster_id_of(certificate_fingerprint(authority.certificate))
    write_private(files.certificate, authority.issue(member, ensure_key(files.key).public_key()))
    promotion = 0
    if isinstance(shared, Redemption):
        response = _add_region(candidate, shared, cluster_id, [member], [])
        write_private(files.joining, _ADD_REGION.encode())
        install_home(files.layout, response, [shared.token.id])
        shared, promotion = dict(response["options"]), response["promotion"]
    save_shared_options(files.layout, {"CLUSTER_SECRET": secrets.token_hex(32), **shared})
    record = MembershipRecord(
        cluster_id=cluster_id,
        node=member,
        database_members=(member,),
        listen_host=candidate.listen_host,
        is_founder=True,
        database_nodes=database_nodes,
        options=candidate.flags,
        is_guest=is_guest,
        promotion=promotion,
    )
    tokens = [new_token(files, record) for _ in range(len(token_files) or database_nodes - 1)]
    earlier = json.loads(files.initial_tokens.read_bytes()) if files.initial_tokens.exists() else {}
    digests = {secret_digest(token.secret): expires_at.isoformat() for token in tokens}
    write_private(files.initial_tokens, json.dumps(earlier | digests).encode())
    for path, token in zip(token_files, tokens, strict=False):
        write_token_file(path, token)
    save_membership(files.layout, record)
    files.joining.unlink(missing_ok=True)
    return tokens


def join_cluster(
    candidate: Candidate, token: JoinToken, *, wait_seconds: float, report: Callable[[str], None]
) -> MembershipRecord:
    """Join the token's cluster, waiting for it to answer. `report` receives each new reason for waiting."""
    _refuse_unfinished(ClusterFiles(candidate.layout), resumed=JOIN_COMMAND)
    request = {"operation": "join", "missing_programs": candidate.missing_programs, "can_be_guest": True}
    return _install(candidate, token, *_redeem(candidate, Redemption(token, wait_seconds, report), request))


def reconnect(
    candidate: Candidate, redemption: Redemption, redeemed: Sequence[str], region_names: Sequence[str]
) -> None:
    """Introduce a stopped node to a home that does not know it, or that it cannot find, and take its secrets.

    A node whose own cluster has a global database is admitted only by a region that has been promoted in its place.
    """
    layout = candidate.layout
    record = require_membership(layout)
    superseded = None if record.is_guest else record.promotion
    response = _add_region(
        candidate, redemption, record.cluster_id, record.database_members, region_names, superseded=superseded
    )
    adopt_secrets(layout, response["options"])
    install_home(layout, response, [*redeemed, redemption.token.id])
    promotion = max(record.promotion, response["promotion"])  # A restored home may have lost a promotion.
    save_membership(layout, dataclasses.replace(record, is_guest=True, promotion=promotion))


def _refuse_unfinished(files: ClusterFiles, *, resumed: str) -> None:
    if (command := files.unfinished_command()) not in ("", resumed):
        raise ClusterError(f"{files.layout.root} has begun to join a cluster. Repeat `{command}` to finish.")


def _add_region(
    candidate: Candidate,
    redemption: Redemption,
    cluster_id: str,
    hosts: Sequence[Member],
    region_names: Sequence[str],
    *,
    superseded: int | None = None,
) -> Message:
    members = [dataclasses.asdict(host) for host in hosts]
    request = {
        "operation": "add-region",
        "cluster_id": cluster_id,
        "database_members": members,
        "region_names": region_names,
        "superseded": superseded,
    }
    return _redeem(candidate, redemption, request)[1]


def _redeem(candidate: Candidate, redemption: Redemption, request: Message) -> tuple[str, Message]:
    """Send the request with the token to its cluster. Return the cluster's CA certificate and the response."""
    token, deadline, reported = redemption.token, time.monotonic() + redemption.wait_seconds, ""
    request = {
        **request,
        **dataclasses.asdict(candidate.member),
        "secret": token.secret.hex(),
        "option_digests": dict(candidate.option_digests),
        "lacks_tls": candidate.lacks_tls,
    }
    while True:
        errors: list[ClusterError] = []
        for endpoint in token.endpoints:
            try:
                ca_certificate = _identify(endpoint, token)
                signed = protocol.sign(ensure_key(ClusterFiles(candidate.layout).key), request)
                return ca_certificate, protocol.call(endpoint, signed, ca_certificate, _JOIN_TIMEOUT_SECONDS)
            except (ClusterUnavailable, ForeignToken) as error:
                errors.append(error)
        if all(isinstance(each, ForeignToken) for each in errors):
            raise errors[0]
        reasons = " ".join(map(str, errors))
        if time.monotonic() >= deadline:
            raise ClusterError(
                f"The cluster did not admit this node within {redemption.wait_seconds:.0f} seconds. {reasons} Check "
                "that the cluster runs and that its ports are open to this machine, and repeat the command."
            )
        if reasons != reported:
            redemption.report(f"Waiting for the cluster. {reasons}")
            reported = reasons
        time.sleep(_RETRY_SECONDS)


def _refuse_tokens_of_other_clusters(files: ClusterFiles, token_files: Sequence[Path]) -> None:
    """Keep a first node that has lost its drives from creating a second cluster when its command runs again."""
    if len({path.resolve() for path in token_files}) < len(token_files):
        raise ClusterError("--token-file names the same file twice. Each token needs its own file.")
    own = certificate_fingerprint(load_certificate(files.ca_certificate)) if files.ca_certificate.exists() else None
    for path in token_files:
        if (token := replaceable_token(path)) is not None and token.fingerprint != own:
            raise ClusterError(
                f"{path} holds a token of the cluster {token.cluster_id}, but the storage paths belong to no cluster. "
                "Mount the node's drives or, if they are lost, run `anvil cluster join`. To create another cluster, "
                "delete the file."
            )


def _identify(endpoint: Endpoint, token: JoinToken) -> str:
    """Fetch the CA certificate that the token names, and compare the clocks."""
    sent_at = time.time()
    response = protocol.call(endpoint, {"operation": "identify"}, None, _IDENTIFY_TIMEOUT_SECONDS)
    try:
        certificate = x509.load_pem_x509_certificate(str(response["ca_certificate"]).encode())
        cluster_time = float(response["time"])
    except (KeyError, TypeError, ValueError) as error:
        raise ClusterUnavailable(f"{format_endpoint(endpoint)} is not the enrollment port of a node.") from error
    if (fingerprint := certificate_fingerprint(certificate)) != token.fingerprint:
        if (cluster_id := response.get("cluster_id", cluster_id_of(fingerprint))) == token.cluster_id:
            raise ForeignToken(
                "The join token names a certificate authority that the cluster does not use now, because of `anvil "
                "cluster rotate-ca`. Create a new token with `anvil cluster token`."
            )
        raise ForeignToken(
            f"The join token belongs to another cluster: it is for {token.cluster_id}, but the node at "
            f"{format_endpoint(endpoint)} is in {cluster_id}. Create a token with `anvil cluster "
            "token` on a node of the cluster that you want to join."
        )
    skew_seconds = min(max(cluster_time, sent_at), time.time()) - cluster_time
    if abs(skew_seconds) > MAX_CLOCK_SKEW_SECONDS:
        raise ClusterError(protocol.clock_skew_message(skew_seconds))
    # The unauthenticated response may contain further certificates, which must not be trusted.
    return encode_certificate(certificate)


def _install(candidate: Candidate, token: JoinToken, ca_certificate: str, response: Message) -> MembershipRecord:
    files = ClusterFiles(candidate.layout)
    write_private(files.joining, b"")
    for leftover in (files.initial_tokens, files.ca_key, files.authority):
        leftover.unlink(missing_ok=True)
    initial = AuthorityState(0, ((ca_certificate, ""),))
    install_authority(files, offered_authority(response, initial), response["ca_key"], response["certificate"].encode())
    save_shared_options(files.layout, response["options"])
    if "home" in response:
        install_home(files.layout, response["home"])
    record = MembershipRecord(
        cluster_id=token.cluster_id,
        node=dataclasses.replace(candidate.member, name=response["name"]),
        database_members=(),
        listen_host=candidate.listen_host,
        database_nodes=response["database_nodes"],
        options=candidate.flags,
        is_guest="home" in response,
        promotion=response.get("promotion", 0),
    )
    record = with_members(record, response)
    save_membership(files.layout, record)
    files.joining.unlink()
    return record
