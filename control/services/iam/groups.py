"""Creates, renames and deletes IAM groups, and manages their members."""

from __future__ import annotations

from django.db import transaction

from control.models import App, IamGroup
from control.services.iam import entities
from control.services.invalidations import InvalidationKind, publish_invalidation
from control.services.origin import AuditOrigin
from dataplane.errors import QuotaExceeded

MAX_GROUPS = 300
MAX_GROUPS_PER_USER = 10
MAX_NAME = 128


def create(tenant_id: int, name: str, *, path: str, origin: AuditOrigin) -> IamGroup:
    entities.check_name(name, "groupName", MAX_NAME)
    with transaction.atomic():
        tenant = entities.lock_tenant(tenant_id)
        entities.check_name_available(tenant.iam_groups.all(), "group", name)
        entities.check_quota(tenant.iam_groups.all(), "groups", MAX_GROUPS)
        group = IamGroup.objects.create(tenant=tenant, name=name, path=entities.check_path(path))
        entities.record(origin, "iam_group.create", group, after={"name": name, "path": path})
    return group


def update(group: IamGroup, *, name: str | None, path: str | None, origin: AuditOrigin) -> None:
    siblings, changes = group.tenant.iam_groups.all(), {"name": name, "path": path}
    entities.rename(group, siblings, "group", **changes, limit=MAX_NAME, action="iam_group.update", origin=origin)


def delete(group: IamGroup, *, origin: AuditOrigin) -> None:
    """Delete a group. Raises `InUse` if it has members or policies."""
    with transaction.atomic():
        entities.lock_tenant(group.tenant_id)
        entities.check_no_dependents(group, users=group.apps)
        entities.record(origin, "iam_group.delete", group, before={"name": group.name, "path": group.path})
        group.delete()


def add(group: IamGroup, app: App, *, origin: AuditOrigin, limit: int = MAX_GROUPS_PER_USER) -> None:
    with transaction.atomic():
        entities.lock_tenant(group.tenant_id)
        if group.apps.filter(pk=app.pk).exists():
            return
        if app.iam_groups.count() >= limit:
            raise QuotaExceeded("The number of groups of a user", limit)
        group.apps.add(app)
        entities.record(origin, "iam_group.add", group, after={"user": app.name})
        publish_invalidation(InvalidationKind.APP, app.pk)


def remove(group: IamGroup, app: App, *, origin: AuditOrigin) -> None:
    with transaction.atomic():
        entities.lock_tenant(group.tenant_id)
        group.apps.remove(app)
        entities.record(origin, "iam_group.remove", group, before={"user": app.name})
        publish_invalidation(InvalidationKind.APP, app.pk)
