"""Adds regions with tokens, and tells which of their machines may use the global database.

The cluster that has the global database is the *home*. The members of the other regions' clusters are its *guests*.
A guest is admitted as long as its cluster is that of a region, so deleting or reinstating a region changes no member.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime
from typing import NamedTuple

from django.db import transaction
from django.db.models import BooleanField, ExpressionWrapper, Q
from django.db.models.functions import Now

from control.deployment import get_deployment
from control.models import ClusterMember, ClusterToken, Region, Store
from control.naming import validate_region_name
from control.services import audit
from control.services.origin import AuditOrigin
from control.services.topology import cluster_members, former_regions, regions
from control.services.topology.cluster_members import MemberDetails
from control.services.topology.node_versions import exclude_last_release
from control.services.topology.region_database import REPORTED_WITHIN
from dataplane.errors import AccessDenied, Conflict, InvalidArgument


class Site(NamedTuple):
    """A cluster that presents a region's token."""

    cluster: str
    database_members: Sequence[MemberDetails]
    region_names: Sequence[str]
    """The names that its region has had, or none if it is new."""


def add_token(digest: str, expires_at: datetime, name: str, *, replaces_site: bool, origin: AuditOrigin) -> str:
    """Store a token for a region. Return a remark if new machines cannot use it, or else ""."""
    validate_region_name(name)
    own = get_deployment().regional.region
    if (renamed := regions.find(name)) is not None and renamed.name != name:
        raise InvalidArgument("region", name, f"that region is now called {renamed.name!r}.")
    if name == own:
        raise InvalidArgument("region", name, "that is this cluster's region. To add a machine, omit --region.")
    with transaction.atomic():
        if old := exclude_last_release(own):  # They would take the guests for members of their own cluster.
            raise Conflict(f"Upgrade these nodes of version 0.4 before you add a region: {', '.join(old)}.")
        region = Region.objects.filter(name=name).first()
        has_site = region is not None and _has_site(region)
        if replaces_site and not has_site:
            raise InvalidArgument("region", name, "it has no machines to replace. Check the name, or omit --replace.")
        cluster_members.add_token(digest, expires_at, origin=origin, region=name, replaces_site=replaces_site)
    if has_site and not replaces_site:
        return f"This token only reconnects a node that the region has. {_describe_site(name)}"
    return ""


def admit(digest: str, site: Site, details: MemberDetails, *, origin: AuditOrigin) -> tuple[ClusterMember, str]:
    """Redeem a region's token for a member of the site. Return it and the region's name, or raise `AccessDenied`."""
    cluster = site.cluster
    with cluster_members.membership_lock():
        known = ClusterMember.objects.filter(cluster=cluster, public_key=details.public_key).first()
        token = cluster_members.usable_token(digest, known)
        if not token.region:
            raise AccessDenied(
                "This token adds a machine to its own region, with `anvil cluster join`. For a new region, create one "
                "with `anvil cluster token --region NAME`."
            )
        region = regions.find(token.region) or regions.create(token.region, origin=origin)
        if region.cluster != cluster:
            if site.region_names and region.name not in site.region_names:
                raise AccessDenied(_describe_mismatch(region, site.region_names[-1]))
            _require_vacancy(region, token, cluster)
            Region.objects.filter(pk=region.pk).update(cluster=cluster)
        member = cluster_members.ensure_member(cluster, details, site.database_members)
        if token.used_by is None:
            member.public_key, token.used_by = details.public_key, member
            member.save(update_fields=["public_key"])
            token.save(update_fields=["used_by"])
            after = {"cluster": cluster, "node": member.name, "address": member.address, "join_token": str(token)}
            audit.record(origin, "region.connect", region.name, after=after)
    return member, region.name


def guests() -> tuple[list[ClusterMember], list[ClusterMember]]:
    """Return the guests that are admitted, and those that are shut out. Only the home has any."""
    if get_deployment().cluster:
        return [], []
    is_admitted = Q(removed_at=None, cluster__in=Region.objects.values("cluster"))
    rows = ClusterMember.objects.exclude(cluster="")
    found = list(rows.annotate(is_admitted=ExpressionWrapper(is_admitted, BooleanField())))
    return [row for row in found if row.is_admitted], [row for row in found if not row.is_admitted]


def admitted_clusters() -> list[str]:
    """Return the clusters of the added regions. They also cover guests that a recovered database has forgotten."""
    return [] if get_deployment().cluster else _added_clusters()


def of_all_regions() -> tuple[list[str], list[ClusterMember]]:
    """Return the clusters of the added regions, and the members that they and the home have."""
    clusters = _added_clusters()
    return clusters, list(
        ClusterMember.objects.filter(removed_at=None, cluster__in=["", *clusters] if clusters else [])
    )


def exchange_home(cluster: str, former: str) -> None:
    """Make the guest `cluster` the home, and the `former` home a guest, unless this database shows that already."""
    with cluster_members.membership_lock():
        if not Region.objects.filter(cluster=cluster).exists():
            return
        used = [region.pk for region in Region.objects.filter(cluster="") if former_regions.was_used(region)]
        Region.objects.filter(pk__in=used).update(cluster=former)
        Region.objects.filter(cluster=cluster).update(cluster="")
        ClusterToken.objects.filter(cluster="").exclude(region="").delete()  # They name the former home.
        for model in (ClusterMember, ClusterToken):
            model.objects.filter(cluster="").update(cluster=former)
            model.objects.filter(cluster=cluster).update(cluster="")


def guest_with_key(public_key: str) -> ClusterMember | None:
    return ClusterMember.objects.exclude(cluster="").filter(public_key=public_key).first()


def has_region(member: ClusterMember) -> bool:
    """Return False if the member's region has been deleted, or other machines have taken it."""
    return not member.cluster or Region.objects.filter(cluster=member.cluster).exists()


def is_home(region: Region) -> bool:
    """Return whether the region's own machines run the global database."""
    return ClusterMember.objects.filter(cluster="", node_id__in=region.nodes.values("node_id")).exists()


def _added_clusters() -> list[str]:
    return list(Region.objects.exclude(cluster="").order_by("cluster").values_list("cluster", flat=True))


def _has_site(region: Region) -> bool:
    return bool(region.cluster) or former_regions.was_used(region)


def _describe_site(name: str) -> str:
    return (
        f"The region {name!r} already exists. To add a machine to it, run `anvil cluster token` on one of its nodes. "
        f"If all its machines are lost, run `anvil cluster token --region {name} --replace`."
    )


def _describe_mismatch(region: Region, own_name: str) -> str:
    return f"The token is for the region {region.name!r}, but these stores belong to {own_name!r}."


def _require_vacancy(region: Region, token: ClusterToken, cluster: str) -> None:
    if (other := Region.objects.filter(cluster=cluster).first()) is not None:
        raise AccessDenied(_describe_mismatch(region, other.name))
    if not _has_site(region):
        return
    if not token.replaces_site or is_home(region):
        raise AccessDenied(_describe_site(region.name))
    if Store.objects.filter(region=region, last_seen_at__gt=Now() - REPORTED_WITHIN).exists():
        raise AccessDenied(
            f"The region {region.name!r} may still be running. Stop its nodes, and repeat the command once they have "
            f"been silent for {REPORTED_WITHIN.total_seconds():.0f} seconds."
        )
