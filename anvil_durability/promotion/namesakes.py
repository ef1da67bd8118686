"""Keeps a superseded database's rules from favoring whoever has, or later gets, the name of something that it had."""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property
from typing import Final

from django.db.models import Model

from anvil_durability.promotion.comparison import Change, Row, former_rows
from control import models
from control.services.names.stored_policies import rewriter_for
from dataplane.access.acl import without_grantees
from dataplane.access.policy.former_names import HeldName, NameKind, PolicyRewriter
from dataplane.access.policy.principals import ROOT_APP
from dataplane.contracts.buckets import DocumentKind

_RULES: Final[Mapping[type[Model], str]] = {
    models.BucketDocument: "text",
    models.IamInlinePolicy: "text",
    models.IamPolicy: "text",
    models.IamRole: "trust_policy",
}
HOLDERS: Final[Mapping[NameKind, type[models.App | models.IamRole | models.Bucket]]] = {
    NameKind.APP: models.App,
    NameKind.ROLE: models.IamRole,
    NameKind.BUCKET: models.Bucket,
}
_PARENTS: Final[Mapping[str, type[Model]]] = {
    "app_id": models.App,
    "group_id": models.IamGroup,
    "role_id": models.IamRole,
    "bucket_id": models.Bucket,
}


class Namesakes:
    """Treats the holders that only the former database has as deleted. Use it once tenants and apps are merged."""

    def exclude(self, change: Change) -> Change:
        """Return the change without the access that its policy or ACL gives to those names."""
        column, theirs = _RULES.get(change.subject.model), change.theirs
        if theirs is None or column is None or column not in change.changed_there or not theirs[column]:
            return change
        kind, text = theirs.get("kind", DocumentKind.POLICY), theirs[column]
        if kind == DocumentKind.ACL:
            tenants = {each.name for each in self._missing if each.kind is NameKind.TENANT}
            text = without_grantees(text, tenants, self._owner(theirs))
        elif kind == DocumentKind.POLICY:
            text = self._rewriter.rewrite(text, self._owner(theirs)).text
        return change._replace(theirs=theirs | {column: text})

    @cached_property
    def _tenants(self) -> dict[int, str]:
        return {row["id"]: row["name"] for row in former_rows(models.Tenant)}

    @cached_property
    def _missing(self) -> frozenset[HeldName]:
        names = {HeldName.of_tenant(row["name"]) for row in absent(models.Tenant)}
        for kind, model in HOLDERS.items():
            names.update(HeldName(kind, self._tenants[row["tenant_id"]], row["name"]) for row in absent(model))
        return frozenset(each for each in names if (each.kind, each.name) != (NameKind.APP, ROOT_APP))

    @cached_property
    def _rewriter(self) -> PolicyRewriter:
        return rewriter_for(self._missing)

    def _owner(self, row: Row) -> str:
        for column, model in _PARENTS.items():
            if row.get(column):
                return self._owner(*former_rows(model, id=row[column]))
        return self._tenants[row["tenant_id"]]


def absent(model: type[Model]) -> list[Row]:
    """Return the former rows that the global database lacks, or has under another name."""
    present = set(model._default_manager.values_list("pk", "name"))
    return [row for row in former_rows(model) if (row["id"], row["name"]) not in present]
