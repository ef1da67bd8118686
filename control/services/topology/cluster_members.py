"""Admits and removes the members of this node's self-managed cluster, and redeems their join tokens.

The clusters of all regions share the tables. `guest_clusters` deals with the members of the others.
"""

from __future__ import annotations

import dataclasses
import itertools
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta

from django.db import connection, transaction
from django.db.models import BooleanField, ExpressionWrapper, Q, QuerySet
from django.utils import timezone

from control.deployment import get_deployment
from control.models import ClusterMember, ClusterToken, MemberRole, Node, NodeState
from control.services import audit
from control.services.origin import AuditOrigin
from dataplane.errors import AccessDenied, InvalidArgument, NoSuchResource

_ADVICE = "Create a new one with `anvil cluster token` on any node."
_TOKEN_RETENTION = timedelta(days=90)
"""The time for which an expired token is kept, so that its refusal can give the reason."""
_AUDITED = ("address", "port", "role")


@dataclasses.dataclass(frozen=True, slots=True)
class MemberDetails:
    name: str
    address: str
    port: int
    public_key: str = ""


def own_members() -> QuerySet[ClusterMember]:
    """Return the members of this node's cluster, including the removed ones."""
    return ClusterMember.objects.filter(cluster=get_deployment().cluster)


def own_tokens() -> QuerySet[ClusterToken]:
    return ClusterToken.objects.filter(cluster=get_deployment().cluster)


def active_members() -> list[ClusterMember]:
    """Return the members that have not been removed, oldest first.

    A database member stays listed until `remove_member` is called, because it is still a member of etcd.
    """
    return list(own_members().exclude(_has_left()))


def removed_members() -> list[ClusterMember]:
    """Return the members that `active_members` omits."""
    return list(own_members().filter(_has_left()))


def active_and_removed_members() -> tuple[list[ClusterMember], list[ClusterMember]]:
    """Return both lists from one query, so that a member is in exactly one of them even while it is being removed."""
    rows = list(own_members().annotate(has_left=ExpressionWrapper(_has_left(), BooleanField())))
    return [row for row in rows if not row.has_left], [row for row in rows if row.has_left]


def record_certificate(name: str, serial: int, expires_at: datetime, authority_revision: int) -> None:
    """Record the certificate that a member uses, so that its removal can revoke it."""
    rows = own_members().filter(name=name)
    if rows.exclude(certificates__has_key=f"{serial:x}", authority_revision=authority_revision).exists():
        add_certificate(rows, serial, expires_at, authority_revision=authority_revision)


def add_certificate(rows: QuerySet[ClusterMember], serial: int, expires_at: datetime, **changes: int) -> None:
    """Add a certificate to a member's row, in which two clusters may record theirs."""
    with transaction.atomic():
        for known in rows.select_for_update().values_list("certificates", flat=True):
            valid = {each: expiry for each, expiry in known.items() if expiry > timezone.now().timestamp()}
            rows.update(certificates={**valid, f"{serial:x}": expires_at.timestamp()}, **changes)


def member_with_key(public_key: str) -> ClusterMember | None:
    return own_members().filter(public_key=public_key).first()


def is_removed(member: ClusterMember) -> bool:
    """Return whether the member or its node has been removed."""
    removed_node = Node.objects.filter(node_id=member.node_id, state=NodeState.REMOVED)
    return member.removed_at is not None or removed_node.exists()


def removal_message(name: str) -> str:
    return (
        f"The node {name} was removed from its cluster. To add this machine again, run `anvil cluster join` with a new "
        "token and empty storage paths."
    )


def add_token(
    digest: str, expires_at: datetime, *, origin: AuditOrigin, region: str = "", replaces_site: bool = False
) -> None:
    """Store the hash of a join token. A token that is already stored remains unchanged."""
    purpose = {"region": region, "replaces_site": replaces_site} if region else {}
    defaults = {"expires_at": expires_at, "cluster": get_deployment().cluster, **purpose}
    with transaction.atomic():
        ClusterToken.objects.filter(expires_at__lt=timezone.now() - _TOKEN_RETENTION).delete()
        token, created = ClusterToken.objects.get_or_create(digest=digest, defaults=defaults)
        if created:
            after = {"expires_at": _format_time(expires_at), **purpose}
            audit.record(origin, "cluster_token.create", str(token), after=after)


def revoke_token(token_id: str, *, origin: AuditOrigin) -> None:
    """Revoke a join token. Raises `NoSuchResource`, or `InvalidArgument` if a machine has already used it."""
    with membership_lock():
        token = own_tokens().filter(digest__startswith=token_id).first()
        if token is None or str(token) != token_id:
            raise NoSuchResource("join token", token_id)
        if (member := token.used_by) is not None:
            advice = f"To remove that node, run `anvil cluster remove {member.name}`."
            if token.region:
                advice = f"To remove its region, run `anvil admin regions delete --name {token.region}`."
            raise InvalidArgument("join token", token_id, f"the node {member.name} has already used it. {advice}")
        _revoke(token, origin)


def revoke_unused_tokens(*, origin: AuditOrigin) -> list[str]:
    """Revoke all unused join tokens and return their IDs. This includes expired ones, because clocks can differ."""
    with membership_lock():
        tokens = list(own_tokens().filter(used_by=None).order_by("digest"))
        for token in tokens:
            _revoke(token, origin)
    return [str(token) for token in tokens]


def admit(
    digest: str, details: MemberDetails, *, database_nodes: int, port_count: int, origin: AuditOrigin
) -> ClusterMember:
    """Redeem a token and return the member, or raise `AccessDenied`. A name that is taken gets a numeric suffix.

    A machine whose join was interrupted is recognized by its key, and may present the same token or a new one.
    """
    with membership_lock():
        member = member_with_key(details.public_key)
        token = usable_token(digest, member)
        if token.region:
            raise AccessDenied(
                f"This token adds the region {token.region!r}. Run `anvil cluster init TOKEN` with it, on the first "
                "machine of that region."
            )
        if member is None:
            member = _create_member(details, database_nodes, port_count)
            after = {**audit.snapshot(member, *_AUDITED), "join_token": str(token)}
            audit.record(origin, "cluster_member.join", member.name, after=after)
        elif is_removed(member):
            raise AccessDenied(removal_message(member.name))
        elif (member.address, member.port) != (details.address, details.port):
            raise AccessDenied(
                f"This node began to join with the address {member.address} and the cluster port {member.port}. Repeat "
                "the command with these values."
            )
        token.used_by = member
        token.save(update_fields=["used_by"])
    return member


def register_member(
    details: MemberDetails, node_id: str, database_members: Sequence[MemberDetails], *, origin: AuditOrigin
) -> None:
    """Record that a member's node has started. Raises `AccessDenied` if it was removed."""
    with membership_lock():
        member = ensure_member(get_deployment().cluster, details, database_members)
        if (member.node_id, member.public_key) != (node_id, details.public_key):
            member.node_id, member.public_key = node_id, details.public_key
            member.save(update_fields=["node_id", "public_key"])
            after = audit.snapshot(member, *_AUDITED, "node_id")
            audit.record(origin, "cluster_member.register", member.name, after=after)


def ensure_member(cluster: str, details: MemberDetails, database_members: Sequence[MemberDetails]) -> ClusterMember:
    """Return a member's row, or create it. Raises `AccessDenied` if it was removed. Hold `membership_lock`.

    A cluster without rows is new, or its global database is a recovered one. It first gets its `database_members`.
    """
    if not ClusterMember.objects.filter(cluster=cluster).exists():
        for each in database_members:
            ClusterMember.objects.create(cluster=cluster, role=MemberRole.DATABASE, **dataclasses.asdict(each))
    defaults = {**dataclasses.asdict(details), "role": MemberRole.STORAGE}
    member, _ = ClusterMember.objects.get_or_create(cluster=cluster, name=details.name, defaults=defaults)
    if member.removed_at is not None or member.public_key not in ("", details.public_key):
        raise AccessDenied(removal_message(member.name))
    return member


def set_role(name: str, role: str, *, origin: AuditOrigin) -> ClusterMember:
    """Change the role of a member. Raises `NoSuchResource` if there is no such member or it was removed."""
    with membership_lock():
        member = own_members().filter(name=name, removed_at=None).first()
        if member is None:
            raise NoSuchResource("cluster member", name)
        if member.role != role:
            before, member.role = {"role": member.role}, MemberRole(role).value
            member.save(update_fields=["role"])
            audit.record(origin, "cluster_member.set_role", name, before=before, after={"role": member.role})
    return member


def remove_member(name: str, *, origin: AuditOrigin) -> ClusterMember:
    """Mark a member as removed, so that the other members refuse it. The call is idempotent."""
    with membership_lock():
        member = own_members().filter(name=name).first()
        if member is None:
            raise NoSuchResource("cluster member", name)
        if member.removed_at is None:
            member.removed_at = timezone.now()
            member.save(update_fields=["removed_at"])
            audit.record(origin, "cluster_member.remove", name, before=audit.snapshot(member, *_AUDITED))
    return member


def restore_removed_member(
    details: MemberDetails, node_id: str, certificates: dict[str, float], *, origin: AuditOrigin
) -> None:
    """Add a removed member that the database has lost in a recovery. A member that it knows remains unchanged."""
    with membership_lock():
        if not own_members().filter(name=details.name).exists():
            _create_row(details, MemberRole.STORAGE, node_id=node_id, certificates=certificates)
            remove_member(details.name, origin=origin)


@contextmanager
def membership_lock() -> Iterator[None]:
    """Open a transaction that excludes all other changes to the membership."""
    with transaction.atomic(), connection.cursor() as cursor:
        cursor.execute("SELECT pg_advisory_xact_lock(hashtext('anvil cluster members'))")
        yield


def _has_left() -> Q:
    removed_nodes = Node.objects.filter(state=NodeState.REMOVED).values("node_id")
    return Q(removed_at__isnull=False) | Q(role=MemberRole.STORAGE, node_id__in=removed_nodes)


def _revoke(token: ClusterToken, origin: AuditOrigin) -> None:
    """Delete the token instead of marking it, so that nodes of earlier versions refuse it too."""
    ClusterToken.objects.filter(pk=token.pk).delete()
    audit.record(origin, "cluster_token.revoke", str(token), before={"expires_at": _format_time(token.expires_at)})


def usable_token(digest: str, member: ClusterMember | None) -> ClusterToken:
    """Return a token that is unused, or was used by `member`. Raises `AccessDenied`."""
    token = own_tokens().filter(digest=digest).first()
    if token is None:
        raise AccessDenied(f"The join token is not known to the cluster, or has been revoked. {_ADVICE}")
    advice = f"Create a new one with `anvil cluster token --region {token.region}`." if token.region else _ADVICE
    if token.used_by is not None and token.used_by != member:
        if token.region:
            advice = f"To add a machine to {token.region!r}, run `anvil cluster token` on one of its nodes."
        raise AccessDenied(f"The join token has already been used by the node {token.used_by.name}. {advice}")
    if token.state == "expired":
        valid_until = _format_time(token.expires_at)
        raise AccessDenied(f"The join token has expired: it was valid until {valid_until}. {advice}")
    return token


def _create_member(details: MemberDetails, database_nodes: int, port_count: int) -> ClusterMember:
    members = active_members()
    for other in members:
        if other.address == details.address and abs(other.port - details.port) < port_count:
            raise AccessDenied(
                f"The node {other.name} already has the address {other.address} and the ports {other.port} to "
                f"{other.port + port_count - 1}. If this machine replaces it, first run `anvil cluster remove "
                f"{other.name}` on another node. Otherwise set another port in CLUSTER_LISTEN_ADDR."
            )
    taken = set(own_members().values_list("name", flat=True))
    names = itertools.chain([details.name], (f"{details.name}-{number}" for number in itertools.count(2)))
    details = dataclasses.replace(details, name=next(name for name in names if name not in taken))
    has_vacancy = sum(other.role == MemberRole.DATABASE for other in members) < database_nodes
    return _create_row(details, MemberRole.DATABASE if has_vacancy else MemberRole.STORAGE)


def _create_row(details: MemberDetails, role: MemberRole, **fields: object) -> ClusterMember:
    cluster = get_deployment().cluster
    return ClusterMember.objects.create(cluster=cluster, role=role.value, **dataclasses.asdict(details), **fields)


def _format_time(moment: datetime) -> str:
    return moment.astimezone(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
