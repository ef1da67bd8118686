"""Renames a region while all its nodes pause.

A process knows its region by name. One that went on under the old name would find no buckets, and pass over their
events. So the name changes only once every node has confirmed that it has ended its processes. Silence does not count.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from datetime import timedelta
from typing import Final
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet, TextField, Value
from django.db.models.functions import Concat, Now

from control.models import (
    AppliedFile,
    BackupFolder,
    BucketDocument,
    Credential,
    EncryptionKey,
    IamInlinePolicy,
    IamPolicyVersion,
    IamRole,
    Node,
    NodeState,
    PendingRewrite,
    Region,
    RegionCopy,
    UsageLedger,
)
from control.naming import first_names, validate_region_name
from control.services import audit
from control.services.invalidations import InvalidationKind, publish_invalidation
from control.services.origin import AuditOrigin
from control.services.tenancy import confinement
from control.services.topology import former_regions, regions
from control.services.topology.node_names import name_of
from control.services.topology.node_versions import exclude_last_release
from dataplane.access.policy.region_names import loses_region, tells_apart
from dataplane.contracts.buckets import DocumentKind
from dataplane.errors import AlreadyExists, Conflict
from dataplane.metadata.models import RegionLabelRow, VectorBucketRow

_NAMED_BY_TEXT: Final = (AppliedFile, BackupFolder, PendingRewrite, RegionCopy)


def begin(name: str, new_name: str, running: frozenset[str], limit: timedelta) -> None:
    """Ask the nodes of this node's region to pause, for `limit` at most. `running` has the IDs of those that run."""
    with transaction.atomic():
        region = Region.objects.select_for_update(no_key=True).get(name=name)
        _check(region, new_name)
        if old := [node for each in Region.objects.all() for node in exclude_last_release(each.name)]:
            raise Conflict(f"Upgrade these nodes of version 0.4 first: {', '.join(old)}.")
        if stopped := [name_of(node) for node in _nodes(region) if node.node_id not in running]:
            raise Conflict(f"Every node must confirm the new name. Start or remove these: {first_names(stopped)}.")
        if _renaming(name).exists():
            raise Conflict(f"Another command is renaming the region {name!r}. It ends within a few minutes.")
        Region.objects.filter(pk=region.pk).update(renaming_until=Now() + limit, paused_nodes=[])


def must_pause(node_id: str, name: str, former_names: Sequence[str]) -> bool:
    """Return whether a node that knows its region by these names must register again.

    That is also the case if a restore or a recovery of the global database has changed them.
    """
    own = Region.objects.filter(nodes__node_id=node_id)
    return own.exclude(name=name, former_names=list(former_names), renaming_until=None).exists()


def confirm_pause(name: str, node_id: str) -> None:
    """Record that the node has paused, or withdraw a request whose command has died."""
    with transaction.atomic():
        Region.objects.filter(name=name, renaming_until__lte=Now()).update(renaming_until=None, paused_nodes=[])
        for region in _renaming(name).select_for_update(no_key=True).exclude(paused_nodes__contains=[node_id]):
            region.paused_nodes.append(node_id)
            region.save(update_fields=["paused_nodes"])


def find_own(name: str, database_id: UUID | None) -> Region | None:
    """Return the region that a node with this REGION and regional database belongs to, if there is one yet."""
    if (region := regions.find(name)) is None and database_id and RegionLabelRow.objects.filter(name=name).exists():
        return Region.objects.filter(database_id=database_id).first()  # The global database has lost a renaming.
    return region


def relabel(region: Region, database_id: UUID | None) -> str:
    """Give the regional database the region's present name. Return the name with which that database began."""
    label = RegionLabelRow.objects.first()
    if label is None:
        return region.name
    is_own = label.name in region.former_names or (database_id is not None and region.database_id == database_id)
    if is_own and label.name != region.name:
        if regions.find(label.name) is None:  # Other nodes and clients may have the name that was lost.
            region.former_names.append(label.name)
            region.save(update_fields=["former_names"])
        label.name, label.first_name = region.name, label.first_name or label.name
        label.save()
    return label.first_name or region.name


def finish(name: str, new_name: str, *, origin: AuditOrigin) -> list[str]:
    """Rename the region, or return the nodes that have yet to pause. Raises `Conflict` if it is too late."""
    with transaction.atomic():
        if (region := _renaming(name).select_for_update().first()) is None:
            busy = [name_of(node) for node in _nodes(Region.objects.get(name=name))]
            raise Conflict(f"Not all of these nodes have paused in time: {first_names(busy)}. Nothing was changed.")
        if busy := [name_of(node) for node in _nodes(region) if node.node_id not in region.paused_nodes]:
            return busy
        _check(region, new_name)
        region.former_names = list(dict.fromkeys([*region.former_names, name]))
        region.name, region.renaming_until, region.paused_nodes = new_name, None, []
        region.save(update_fields=["name", "former_names", "renaming_until", "paused_nodes"])
        for model in _NAMED_BY_TEXT:
            model.objects.filter(region=new_name).delete()  # They are left from a region that never had a node.
            model.objects.filter(region=name).update(region=new_name)
        confinement.follow_renaming(name, new_name)
        ledgers = UsageLedger.objects.filter(region=name)
        ledgers.exclude(ended_at__lt=region.created_at).update(region=new_name)  # Not those of a deleted namesake.
        for key in EncryptionKey.objects.select_for_update().filter(released_in__contains=[name]):
            key.released_in = sorted({*(key.released_in or ()), new_name} - {name})
            key.save(update_fields=["released_in"])
        audit.record(origin, "region.rename", new_name, before={"name": name}, after={"name": new_name})
        publish_invalidation(InvalidationKind.EVERYTHING, new_name)
    return []


def cancel(name: str) -> None:
    Region.objects.filter(name=name).update(renaming_until=None, paused_nodes=[])


def outdated_vector_policies(name: str) -> list[str]:
    """Return the vector buckets whose policies have only a former name of the region, as after a restore."""
    former_names = Region.objects.get(name=name).former_names
    rows = VectorBucketRow.objects.exclude(policy=None).iterator(100) if former_names else ()
    return [row.name for row in rows if loses_region(row.policy or "{}", former_names, name)]


def _renaming(name: str) -> QuerySet[Region]:
    return Region.objects.filter(name=name, renaming_until__gt=Now())


def _nodes(region: Region) -> QuerySet[Node]:
    return region.nodes.exclude(state=NodeState.REMOVED)


def _check(region: Region, new_name: str) -> None:
    validate_region_name(new_name)
    if (holder := regions.find(new_name)) not in (None, region):
        raise AlreadyExists("region", str(holder))
    if former_regions.named(new_name).exists():
        raise Conflict(f"The name {new_name!r} belongs to a deleted region, which may be reinstated. Choose another.")
    if found := [label for label, text in _policies() if tells_apart(text, region.name, new_name)]:
        raise Conflict(
            f"These policies would change their meaning: {first_names(found)}. Beside each ARN with {region.name!r}, "
            f"list one with {new_name!r}, and replace ${{aws:RequestedRegion}}, also in the files that you apply."
        )


def _policies() -> Iterator[tuple[str, str]]:
    """Yield a description and the text of each stored policy that the region evaluates."""
    inline = IamInlinePolicy.objects
    for kind, rows, tenant, name, text in (
        ("bucket", BucketDocument.objects.filter(kind=DocumentKind.POLICY), "bucket__tenant", "bucket__name", "text"),
        ("a version of the policy", IamPolicyVersion.objects.all(), "policy__tenant", "policy__name", "text"),
        ("app", inline.exclude(app=None), "app__tenant", "app__name", "text"),
        ("group", inline.exclude(group=None), "group__tenant", "group__name", "text"),
        ("role", inline.exclude(role=None), "role__tenant", "role__name", "text"),
        ("role", IamRole.objects.all(), "tenant", "name", "trust_policy"),
        ("key", Credential.objects.exclude(policy=""), "app__tenant", "access_key", "policy"),
    ):
        label = Concat(Value(f"{kind} "), f"{tenant}__name", Value("/"), name, output_field=TextField())
        yield from rows.values_list(label, text).iterator(100)
    for bucket in VectorBucketRow.objects.exclude(policy=None).iterator(100):
        yield f"vector bucket {bucket.name}", bucket.policy or "{}"
