"""Describes, in the user's words, everything that is deleted together with a row."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from typing import Any, Final, NamedTuple

from django.db.models import CASCADE, Model, Q, QuerySet
from django.db.models.deletion import get_candidate_relations_to_delete

MAX_NAMED: Final = 10


class Wording(NamedTuple):
    heading: str
    name: Callable[[Any], str] = str


def _access_entry(entry: Any) -> str:
    return f"{entry} to {entry.bucket.name}/{entry.folder}"


def _bucket(bucket: Any) -> str:
    return f"{bucket.name} of {bucket.tenant.name}{' (Object Lock)' if bucket.object_lock else ''}"


def _setting(document: Any) -> str:
    return f"{document.kind.replace('-', ' ')} {document.name}".strip()


WORDINGS: Final[dict[str, Wording | None]] = {
    "Bucket": Wording("Buckets", _bucket),
    "BucketStandby": Wording("Standbys", lambda row: f"{row.bucket.name} in {row.region.name}"),
    "Node": Wording("Nodes", lambda row: row.hostname or row.node_id),
    "AdminUser": Wording("Console accounts"),
    "App": Wording("Apps"),
    "Credential": Wording("Access keys"),
    "RestToken": Wording("REST tokens"),
    "Grant": Wording("Grants"),
    "BucketAccess": Wording("Access entries", _access_entry),
    "IamGroupMember": Wording("Group memberships", lambda row: f"{row.app.name} in {row.group.name}"),
    "IamAppPolicy": Wording("Attachments of policies to apps", lambda row: f"{row.policy.name} to {row.app.name}"),
    "IamGroupPolicy": Wording(
        "Attachments of policies to groups", lambda row: f"{row.policy.name} to {row.group.name}"
    ),
    "IamRolePolicy": Wording("Attachments of policies to roles", lambda row: f"{row.policy.name} to {row.role.name}"),
    "IamInlinePolicy": Wording("Inline policies"),
    "IamPolicy": Wording("Policies"),
    "IamGroup": Wording("Groups"),
    "IamRole": Wording("Roles"),
    "OpenIdProvider": Wording("Identity providers"),
    "EncryptionKey": Wording("Encryption keys"),
    "Webhook": Wording("Webhooks"),
    "Remote": Wording("Remotes"),
    "Relation": Wording("Relationships"),
    "RelationSchema": Wording("Relationship schemas", lambda row: row.tenant.name),
    "ImportRecord": Wording("Records of imports"),
    "BackupSchedule": Wording("Backup schedules"),
    "BucketDocument": Wording("Settings", _setting),
    "UploadRow": Wording("Unfinished uploads", lambda row: row.key),
    # These are parts of their owner, or internal records.
    **dict.fromkeys(("IamPolicyVersion", "EncryptionKeyVersion", "ImportEntry", "RelationChange", "OutboxEntry")),
    **dict.fromkeys(("LogEntry", "Token", "AdminUser_groups", "AdminUser_user_permissions")),
}
"""The wording for the rows of each model, in the order of display. Those with None are not listed."""


def describe_deleted(row: Model, others: Iterable[QuerySet[Any]]) -> list[str]:
    """Return a line for each kind of row that goes with `row`, or with the `others` that its service deletes."""
    selections: dict[type[Model], Q] = defaultdict(Q)
    for root in (type(row)._default_manager.filter(pk=row.pk), *others):
        for rows in _cascade(root, ()):
            selections[rows.model] |= Q(pk__in=rows.values("pk"))
    lines = {}
    for model, selection in selections.items():
        rows = model._default_manager.filter(selection).order_by("pk")
        rows = rows.exclude(pk=row.pk) if isinstance(row, model) else rows
        wording = WORDINGS.get(model.__name__)
        if wording is not None and (names := [wording.name(each) for each in rows[:MAX_NAMED]]):
            more = rows.count() - len(names)
            shown = ", ".join(dict.fromkeys(names) if model.__name__ == "BucketDocument" else names)
            lines[model.__name__] = f"{wording.heading}: {shown}{f' and {more:,} more' if more > 0 else ''}"
    return [lines[name] for name in WORDINGS if name in lines]


def cascading_relations(model: type[Model]) -> list[Any]:
    relations: Iterable[Any] = get_candidate_relations_to_delete(model._meta)
    return [relation for relation in relations if relation.on_delete is CASCADE]


def _cascade(rows: QuerySet[Any], owners: tuple[type[Model], ...]) -> Iterator[QuerySet[Any]]:
    """Yield `rows` and all that depend on them as queries, because Django's collector would load every row."""
    yield rows
    for relation in cascading_relations(rows.model):
        if relation.related_model not in owners:
            dependents = relation.related_model._default_manager.filter(**{f"{relation.field.name}__in": rows})
            yield from _cascade(dependents, (*owners, rows.model))
