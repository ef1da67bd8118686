"""Admin operations on users. A MinIO user is an app that has an access key with the app's name."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from django.db.models import F, QuerySet

from control.compiled_query import CompiledQuery
from control.iam.minio.call import AdminCall, parse_status, without_empty
from control.models import AdminUser, App, BucketAccess, Credential, IamGroup, IamPolicy
from control.services.accounts import apps, credentials
from control.services.iam import minio_policies, users
from dataplane.access.key_rules import validate_secret_key, validate_user_name
from dataplane.access.policy.principals import ROOT_APP
from dataplane.contracts.identity import PrincipalKind
from dataplane.contracts.minio_admin import MinioAdminError
from dataplane.errors import AlreadyExists, InvalidArgument


def add_user(call: AdminCall) -> None:
    """Create a user, or set the secret and status of an existing one."""
    name, secret = call.parameter("accessKey"), call.fields.text("secretKey")
    enabled = parse_status(call.fields.text("status") or "disabled")
    key = _user_key.first(call.principal.tenant_id, name)
    if key is None:
        call.require("CreateUser", "CreateAccessKey", UserName=name)
    else:
        call.require("CreateAccessKey", "UpdateAccessKey", UserName=name, own=name == call.principal.access_key)
    validate_user_name(name)
    validate_secret_key(secret)
    if key is None:
        key = _create(call, name, secret)
    elif not credentials.has_secret(key, secret, key_ring=call.key_ring):
        credentials.reset_secret(key, key_ring=call.key_ring, origin=call.origin, secret_key=secret)
    _set_enabled(call, key.app, enabled=enabled)


def _create(call: AdminCall, name: str, secret: str) -> Credential:
    try:
        app = users.create(call.tenant.pk, name, path="/", tags={}, boundary=None, origin=call.origin)
        issued = credentials.issue(app, key_ring=call.key_ring, origin=call.origin, access_key=name, secret_key=secret)
    except AlreadyExists as error:
        raise MinioAdminError(403, "XMinioInvalidIAMCredentials", str(error)) from error
    return issued.credential


def user_info(call: AdminCall) -> dict[str, Any]:
    name = call.parameter("accessKey")
    call.require(UserName=name, own=name == call.principal.access_key)
    app = call.user(name)
    result = _describe(app, _policies_of(app.pk), _groups_of(app.pk))
    if call.request.is_anvil_client:
        key = _user_key.first(app.tenant_id, name)
        result |= call.revision_fields(app.pk, key)
        result["anvilHasOtherAccess"] = (
            app.boundary is not None
            or app.grants.exists()
            or app.inline_policies.exists()
            or BucketAccess.objects.filter(app=app).exists()
            or app.credentials.count() > int(key is not None)
        )
    return result


def list_users(call: AdminCall) -> dict[str, Any]:
    call.require()
    rows = call.iam.users.prefetch_related("policies", "iam_groups")
    keys = {key.app_id: key for key in _user_keys(call.principal.tenant_id)} if call.request.is_anvil_client else {}
    return {
        app.name: _describe(app, app.policies.all(), app.iam_groups.all())
        | call.revision_fields(app.pk, keys.get(app.pk))
        for app in rows.iterator(chunk_size=200)
    }


def set_user_status(call: AdminCall) -> None:
    _set_enabled(call, _other_user(call), enabled=parse_status(call.parameter("status")))


def remove_user(call: AdminCall) -> None:
    """Delete a user with its keys, service accounts, attachments and memberships."""
    app = _other_user(call)
    _reject_member(app)
    apps.delete(app, origin=call.origin)


def _set_enabled(call: AdminCall, app: App, *, enabled: bool) -> None:
    _reject_member(app)
    apps.set_enabled(app, enabled=enabled, origin=call.origin)
    if enabled:  # The user's key may have been disabled separately, through another interface.
        for key in app.credentials.filter(access_key=app.name, service_account=False, enabled=False):
            credentials.set_enabled(key, enabled=True, origin=call.origin)


def _user_keys(tenant_id: int) -> QuerySet[Credential]:
    """Return the access keys that have the name of their user."""
    keys = Credential.objects.filter(app__tenant_id=tenant_id, access_key=F("app__name"), service_account=False)
    return keys.exclude(access_key=ROOT_APP).order_by()


@CompiledQuery
def _user_key(tenant_id: int, name: str) -> QuerySet[Credential]:
    return _user_keys(tenant_id).filter(access_key=name)


@CompiledQuery
def _policies_of(app_id: int) -> QuerySet[IamPolicy]:
    return IamPolicy.objects.filter(apps=app_id).order_by()


@CompiledQuery
def _groups_of(app_id: int) -> QuerySet[IamGroup]:
    return IamGroup.objects.filter(apps=app_id).order_by("name")


@CompiledQuery
def _members_with(app_id: int) -> QuerySet[AdminUser, int]:
    return AdminUser.objects.filter(app_id=app_id, credential=None).values_list("pk", flat=True)[:1]


def _other_user(call: AdminCall) -> App:
    name = call.parameter("accessKey")
    call.require(UserName=name)
    app = call.user(name)
    if call.principal.kind is not PrincipalKind.ROLE and app.pk == call.principal.app_id:
        raise InvalidArgument("user", name, "users cannot remove themselves or change their own status.")
    return app


def _reject_member(app: App) -> None:
    if _members_with(app.pk):
        raise InvalidArgument("user", app.name, "it belongs to a console account. Change that account in the console.")


def _describe(app: App, policies: Iterable[IamPolicy], groups: Iterable[IamGroup]) -> dict[str, Any]:
    return without_empty(
        policyName=",".join(sorted(map(minio_policies.name_of, policies))),
        status="enabled" if app.enabled else "disabled",
        memberOf=[group.name for group in groups],
        updatedAt=app.created_at,
    )
