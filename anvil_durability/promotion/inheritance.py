"""Keeps the references that a merge cannot rewrite from favoring a namesake.

These are relationships, and the owners and ACLs of objects. As after a deletion, they block a free name. See
`control.services.names.reuse`. A namesake that exists already loses its access, until an operator gives that back.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Collection, Iterable, Iterator
from datetime import datetime
from typing import Final

from django.db import OperationalError, connections, transaction
from django.db.models import Q
from django.db.models.functions import Now

from anvil_durability.databases.db_router import REGIONAL_ALIAS
from anvil_durability.promotion import row_merge
from anvil_durability.promotion.comparison import Change, Row, former_rows
from anvil_durability.promotion.namesakes import HOLDERS, absent
from anvil_durability.promotion.row_merge import Outcome
from anvil_durability.promotion.subjects import SUBJECTS
from control import models
from dataplane.access.acl import read_acl
from dataplane.access.policy.former_names import HeldName, NameKind
from dataplane.access.policy.principals import ROOT_APP
from dataplane.metadata.models import ObjectVersionRow, UploadRow
from dataplane.relations.bucket_schema import BUCKET, FOLDER, OBJECT, decode_object_id

logger = logging.getLogger("anvil_durability.promotion.inheritance")

_SUBJECT_KINDS: Final = {"user": NameKind.APP, "role": NameKind.ROLE}
_LIMIT_SCAN: Final = "SET LOCAL statement_timeout = '30s'"


class Inheritance:
    """The names that have meant someone in the former database whom the present one lacks.

    Create it once tenants, apps, roles and buckets are merged. `promotion` is None if the two have no common base.
    """

    def __init__(self, promotion: models.Promotion | None, region: str) -> None:
        self._promotion, self._region = promotion, region
        self._tenants = {row["id"]: row["name"] for row in former_rows(models.Tenant)}
        self._names = {HeldName.of_tenant(row["name"]) for row in absent(models.Tenant)}
        for kind, model in HOLDERS.items():
            self._names.update(HeldName(kind, self._tenants[row["tenant_id"]], row["name"]) for row in absent(model))
        for row in former_rows(models.DeletedName):
            if promotion is None or datetime.fromisoformat(row["deleted_at"]) > promotion.copied_at:
                name = HeldName(NameKind(row["kind"]), row["tenant"], row["name"])
                if not _is_on_both_sides(name):
                    self._names.add(name)
        self._names = {each for each in self._names if (each.kind, each.name) != (NameKind.APP, ROOT_APP)}

    def opens_other_bucket(self, relationship: Row) -> bool:
        """Return whether a relationship was written for a bucket whose name another one has here."""
        return any(name.kind is NameKind.BUCKET and _holder(name) for name in self._named_by(relationship))

    def end(self, merged: Iterable[tuple[Change, Outcome]]) -> Iterator[HeldName]:
        """Block the names that are still referred to, and yield those whose present holder has lost its access."""
        self._rewrite_vector_policies()
        adopted = (
            change.theirs
            for change, outcome in merged
            if change.subject.model is models.Relation and change.theirs and outcome is Outcome.APPLIED
        )
        related = {name for row in adopted for name in self._named_by(row)}
        for name in sorted({*related, *map(HeldName.of_tenant, self._tenants_of_objects())}):
            if (holder := _holder(name)) is None:
                models.DeletedName.objects.update_or_create(
                    {"deleted_at": Now()}, {"in_policies": False}, **name._asdict()
                )
                continue
            subject = next(each for each in SUBJECTS if isinstance(holder, each.model))
            row_merge.end_access_of(subject, {"id": holder.pk})
            logger.error(
                "Ending the access of a namesake, which would inherit what was given to another before a promotion was "
                "merged. Give it back only if both are the same, or once those ACLs or relationships are removed",
                extra={"namesake": str(name)},
            )
            yield name

    def _named_by(self, row: Row) -> set[HeldName]:
        ends = ((row["object_type"], row["object_id"]), (row["subject_type"], row["subject_id"]))
        found = [(_SUBJECT_KINDS[kind], identity) for kind, identity in ends if kind in _SUBJECT_KINDS]
        if row["object_type"] in (BUCKET, FOLDER, OBJECT):
            found.append((NameKind.BUCKET, row["object_id"].partition("/")[0]))
        tenant = self._tenants[row["tenant_id"]]
        return self._names & {HeldName(kind, tenant, decode_object_id(identity) or "") for kind, identity in found}

    def _rewrite_vector_policies(self) -> None:
        """Leave that to each region that has followed the former database, as a deletion does."""
        tenant_ids = {name: pk for pk, name in self._tenants.items()}
        rows = [
            models.PendingRewrite(tenant_id=tenant_ids[name.tenant], region=region, kind=name.kind, name=name.name)
            for region in self._followers().values()
            for name in self._names
            if name.kind in _SUBJECT_KINDS.values() and name.tenant in tenant_ids
        ]
        models.PendingRewrite.objects.bulk_create(rows, ignore_conflicts=True, batch_size=1000)

    def _followers(self) -> dict[int, str]:
        """Return the present names of the former database's regions by their IDs there, except the promoted one."""
        promoted = self._promotion and str(self._promotion.database_id)
        names = dict(models.Region.objects.values_list("pk", "name"))
        rows = (row for row in former_rows(models.Region) if promoted is None or row["database_id"] != promoted)
        return {row["id"]: names.get(row["id"]) or str(row["name"]) for row in rows}

    def _tenants_of_objects(self) -> Collection[str]:
        """Return the tenants' names that objects may have. Only those of this node's region can be checked."""
        blocked = set(models.DeletedName.objects.filter(kind=NameKind.TENANT).values_list("name", flat=True))
        names = {each.name for each in self._names if each.kind is NameKind.TENANT} - blocked
        if not names:
            return names
        followers = self._followers()
        regions = {followers[row["region_id"]] for row in former_rows(models.Bucket) if row["region_id"] in followers}
        if regions - {self._region}:
            return names
        return _named_by_objects(names) if self._region in followers.values() else ()


def _holder(name: HeldName) -> models.Tenant | models.App | models.IamRole | models.Bucket | None:
    if name.kind is NameKind.TENANT:
        return models.Tenant.objects.filter(name=name.name).first()
    return HOLDERS[name.kind].objects.filter(tenant__name=name.tenant, name=name.name).first()


def _is_on_both_sides(name: HeldName) -> bool:
    holder = _holder(name)
    return holder is not None and bool(former_rows(type(holder), id=holder.pk, name=name.name))


def _named_by_objects(names: set[str]) -> set[str]:
    """Return those tenants that own an object of this region or are in its ACL, or all if that takes too long."""
    naming = Q(owner__in=names) | Q(acl__regex=f" ({'|'.join(map(re.escape, names))})(,|$)")
    found: set[str] = set()
    try:
        with transaction.atomic(REGIONAL_ALIAS), connections[REGIONAL_ALIAS].cursor() as cursor:
            cursor.execute(_LIMIT_SCAN)
            for rows in (ObjectVersionRow.objects.all(), UploadRow.objects.filter(completed=None)):
                for owner, acl in rows.filter(naming).order_by().values_list("owner", "acl").distinct():
                    found.update([owner or ""], (grant.grantee for grant in read_acl(acl or "", "")))
    except OperationalError:
        return names
    return names & found
