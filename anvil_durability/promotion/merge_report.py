"""Lists the changes of a superseded database in the audit trail, with what has become of each."""

from __future__ import annotations

from collections import Counter
from functools import cache
from typing import Any, Final

from django.db.models import Model

from anvil_durability.promotion.comparison import Change, former_rows
from anvil_durability.promotion.row_merge import Outcome
from control import models
from control.services import audit
from control.services.origin import AuditOrigin

ACTION: Final = "region.merge_change"
_MAX_RELATIONSHIPS: Final = 1000
"""The number of relationships that are listed. The others are only counted."""
_MAX_TARGET: Final = 1200
_OWNERS: Final[dict[str, type[Model]]] = {
    "tenant_id": models.Tenant,
    "bucket_id": models.Bucket,
    "app_id": models.App,
    "group_id": models.IamGroup,
    "role_id": models.IamRole,
    "policy_id": models.IamPolicy,
}
_NAMES: Final = (
    "username", "kind", "name", "access_key", "action", "resource", "folder", "provider_group", "invitee", "subject",
    "hostname", "path", "place", "object_type", "object_id", "relation", "subject_type", "subject_id",
)  # fmt: skip
"""The columns that tell a reader which row is meant. None of them holds a secret."""


class MergeReport:
    def __init__(self, origin: AuditOrigin) -> None:
        self.counts: Counter[str] = Counter()
        self._origin = origin
        self._entries: list[models.AuditEntry] = []
        self._relationships = 0
        self._name_of = cache(_name_of)

    def add_change(self, change: Change, outcome: Outcome) -> None:
        if outcome is Outcome.SAME:
            return
        self._relationships += change.subject.model is models.Relation
        if change.subject.model is models.Relation and self._relationships > _MAX_RELATIONSHIPS:
            self.counts[outcome.name.lower()] += 1
            return
        row, meta = change.row, change.subject.model._meta
        owners = [self._name_of(model, row[column]) for column, model in _OWNERS.items() if row.get(column)]
        names = [str(row[column]) for column in _NAMES if row.get(column) not in (None, "", "/")]
        if change.subject.model is models.OpenIdProvider:
            names.append(row["url"])
        what, columns = _difference(change)
        self.add(f"{meta.verbose_name} {'/'.join([*owners, *names])}", outcome, change=what, columns=columns)

    def add(self, target: str, outcome: Outcome, **details: object) -> None:
        self.counts[outcome.name.lower()] += 1
        after = {"outcome": outcome.name.lower(), **{name: value for name, value in details.items() if value}}
        fields = audit.origin_fields(self._origin)
        self._entries.append(models.AuditEntry(action=ACTION, target=target[:_MAX_TARGET], after=after, **fields))

    def save(self) -> None:
        models.AuditEntry.objects.bulk_create(self._entries, batch_size=1000)


def _difference(change: Change) -> tuple[str, list[str]]:
    """Without a base, a row that the former database lacks may have been deleted there, or may be newer than that."""
    theirs, ours = change.theirs, change.ours
    if theirs is None:
        return "missing" if change.is_new else "deleted", []
    if not change.is_new:
        return "changed", sorted(change.changed_there)
    if ours is None:
        return "created", []
    return "changed", sorted(name for name in change.changed_there if theirs[name] != ours.get(name))


def _name_of(model: type[Model], pk: Any) -> str:
    rows = former_rows(model, id=pk) or model._default_manager.filter(pk=pk).values("name")
    return next((str(row["name"]) for row in rows), str(pk))
