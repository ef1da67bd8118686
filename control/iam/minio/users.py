"""Admin operations on users. A MinIO user is an app that has an access key with the app's name."""

from __future__ import annotations

from typing import Any

from django.db.models import F, QuerySet

from control.iam.minio.call import AdminCall, parse_status, without_empty
from control.iam.minio.policies import attached_names
from control.models import App, BucketAccess, Credential
from control.services.accounts import apps, credentials
from control.services.iam import users
from dataplane.access.key_rules import validate_secret_key, validate_user_name
from dataplane.contracts.identity import PrincipalKind
from dataplane.contracts.minio_admin import MinioAdminError
from dataplane.errors import AlreadyExists, InvalidArgument


def add_user(call: AdminCall) -> None:
    """Create a user, or set the secret and status of an existing one."""
    name, secret = call.parameter("accessKey"), call.fields.text("secretKey")
    enabled = parse_status(call.fields.text("status") or "disabled")
    key = _user_keys(call).filter(access_key=name).first()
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
    app, key = call.user(name), _user_keys(call).filter(access_key=name).first()
    result = _describe(app) | call.revision_fields(app.pk, key)
    if call.request.is_anvil_client:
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
    keys = {key.app_id: key for key in _user_keys(call)}
    return {
        app.name: _describe(app) | call.revision_fields(app.pk, keys.get(app.pk))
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


def _user_keys(call: AdminCall) -> QuerySet[Credential]:
    """Return the access keys that have the name of their user."""
    return Credential.objects.filter(app__in=call.iam.users, access_key=F("app__name"), service_account=False)


def _other_user(call: AdminCall) -> App:
    name = call.parameter("accessKey")
    call.require(UserName=name)
    app = call.user(name)
    if call.principal.kind is not PrincipalKind.ROLE and app.pk == call.principal.app_id:
        raise InvalidArgument("user", name, "users cannot remove themselves or change their own status.")
    return app


def _reject_member(app: App) -> None:
    if app.console_users.filter(credential=None).exists():
        raise InvalidArgument("user", app.name, "it belongs to a console account. Change that account in the console.")


def _describe(app: App) -> dict[str, Any]:
    return without_empty(
        policyName=",".join(attached_names(app)),
        status="enabled" if app.enabled else "disabled",
        memberOf=[group.name for group in app.iam_groups.all()],
        updatedAt=app.created_at,
    )
