"""Creates, updates and deletes IAM users. An IAM user is an app, created without a credential."""

from __future__ import annotations

from collections.abc import Mapping

from django.db import transaction

from control.models import App, IamPolicy, Role
from control.services.iam import entities
from control.services.names import reuse
from control.services.origin import AuditOrigin
from dataplane.access.policy.former_names import HeldName, NameKind
from dataplane.access.policy.principals import ROOT_APP
from dataplane.errors import AlreadyExists

MAX_USERS = 5_000
MAX_NAME = 64


def create(
    tenant_id: int, name: str, *, path: str, tags: Mapping[str, str], boundary: IamPolicy | None, origin: AuditOrigin
) -> App:
    entities.check_name(name, "userName", MAX_NAME)
    _check_reserved(name)
    with transaction.atomic():
        tenant = entities.lock_tenant(tenant_id)
        entities.check_name_available(tenant.apps.all(), "user", name)
        entities.check_quota(tenant.apps.all(), "users", MAX_USERS)
        checked = {"path": entities.check_path(path), "tags": entities.check_tags(tags)}
        app = App.objects.create(tenant=tenant, name=name, boundary=boundary, **checked)
        reuse.claim(HeldName(NameKind.APP, tenant.name, name), origin=origin)
        entities.record(origin, "app.create", app, after={"name": name, **checked, "boundary": _name_of(boundary)})
    return app


def update(app: App, *, name: str | None, path: str | None, origin: AuditOrigin) -> None:
    if name is not None:
        _check_reserved(name)
    siblings, changes = app.tenant.apps.all(), {"name": name, "path": path}
    with transaction.atomic():
        entities.lock_and_reload(app, "name")
        former = HeldName(NameKind.APP, app.tenant.name, app.name)
        entities.rename(app, siblings, "user", **changes, limit=MAX_NAME, action="app.update", origin=origin)
        if app.name != former.name:
            reuse.release(former, origin=origin)
            reuse.claim(former._replace(name=app.name), origin=origin)


def set_tags(app: App, tags: Mapping[str, str], *, origin: AuditOrigin) -> None:
    with transaction.atomic():
        entities.lock_and_reload(app, "tags")
        before, app.tags = app.tags, entities.check_tags(tags)
        app.save(update_fields=["tags"])
        entities.record(origin, "app.update", app, before={"tags": before}, after={"tags": app.tags})
        entities.invalidate(app)


def delete(app: App, *, origin: AuditOrigin) -> None:
    """Delete an IAM user.

    As in AWS, this raises `InUse` if the user has keys, groups or policies, whereas `apps.delete` cascades.
    """
    with transaction.atomic():
        entities.lock_tenant(app.tenant_id)
        members = app.console_users.filter(role=Role.MEMBER, credential=None)
        entities.check_no_dependents(app, credentials=app.credentials, groups=app.iam_groups, members=members)
        entities.record(origin, "app.delete", app, before={"name": app.name, "path": app.path})
        entities.invalidate(app)
        app.delete()
        reuse.release(HeldName(NameKind.APP, app.tenant.name, app.name), origin=origin)


def _check_reserved(name: str) -> None:
    if name.lower() == ROOT_APP:
        raise AlreadyExists("user", name)


def _name_of(policy: IamPolicy | None) -> str | None:
    return None if policy is None else policy.name
