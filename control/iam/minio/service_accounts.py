"""Admin operations on service accounts: additional keys of a user, each with an optional policy and expiry."""

from __future__ import annotations

import json
import secrets
from datetime import UTC, datetime
from typing import Any, Final

from django.db.models import QuerySet

from control.iam.keys import LONG_TERM_KEY_PREFIX, new_key_id
from control.iam.minio.call import AdminCall, parse_status, without_empty
from control.iam.minio.policies import attached_names
from control.models import App, Credential, IamGroup
from control.services.accounts import credentials
from control.services.iam import minio_policies
from dataplane.access.minio_admin import DENY_EVERYTHING, AdminAction, effective_policy, policy_document, statements_of
from dataplane.access.policy.principals import ROOT_APP
from dataplane.contracts.identity import PrincipalKind
from dataplane.contracts.minio_admin import MinioAdminError
from dataplane.errors import AccessDenied, AlreadyExists, InvalidArgument, NoSuchResource

NO_EXPIRY: Final = datetime.fromtimestamp(0, UTC)
_TEXT_FIELDS: Final = {"Name": "name", "Comment": "description", "Description": "description"}
_MAX_LISTED: Final = 20_000
_LIST_TYPES: Final = ("all", "svcacc-only", "sts-only", "users-only")


def add_service_account(call: AdminCall) -> dict[str, Any]:
    fields = call.fields
    app = _authorized_user(call, fields.text("targetUser"))
    if app is None:
        raise NoSuchResource("user", fields.text("targetUser"))
    settings = _settings(call, "")
    try:
        issued = credentials.issue(
            app,
            key_ring=call.key_ring,
            origin=call.origin,
            access_key=fields.text("accessKey") or new_key_id(LONG_TERM_KEY_PREFIX),
            secret_key=fields.text("secretKey") or secrets.token_hex(20),
            service_account=settings,
        )
    except AlreadyExists as error:
        message = f"The access key {error.name!r} is already taken. Choose another one."
        raise MinioAdminError(400, "XMinioIAMServiceAccountNotAllowed", message) from error
    credentials.set_enabled(issued.credential, enabled=parse_status(fields.text("status") or "on"), origin=call.origin)
    expiration = issued.credential.expires_at or NO_EXPIRY
    return {"credentials": {"accessKey": issued.access_key, "secretKey": issued.secret_key, "expiration": expiration}}


def update_service_account(call: AdminCall) -> None:
    """Change the fields that the request has. A policy without statements and the year 1970 remove those limits."""
    row = credentials.update_service_account(_authorized_account(call), _settings(call, "new"), origin=call.origin)
    secret = call.fields.text("newSecretKey")
    if secret and not credentials.has_secret(row, secret, key_ring=call.key_ring):
        credentials.reset_secret(row, key_ring=call.key_ring, origin=call.origin, secret_key=secret)
    if status := call.fields.text("newStatus"):
        credentials.set_enabled(row, enabled=parse_status(status), origin=call.origin)


def delete_service_account(call: AdminCall) -> None:
    credentials.delete(_authorized_account(call), origin=call.origin)


def service_account_info(call: AdminCall) -> dict[str, Any]:
    row = _authorized_account(call)
    return {
        **_describe(row, _user_name(call, row.app)),
        "policy": row.minio_policy or _implied_policy(call, row.app),
        **without_empty(expiration=row.expires_at),
        **call.revision_fields(row.pk, row),
    }


def access_key_info(call: AdminCall) -> dict[str, Any]:
    """Describe a service account in the form that newer versions of mc request."""
    kind = {"AccessKey": call.parameter("accessKey"), "userType": "Service Account", "userProvider": "builtin"}
    return service_account_info(call) | kind


def list_service_accounts(call: AdminCall) -> dict[str, Any]:
    app = _authorized_user(call, call.parameter("user"))
    return {"accounts": None if app is None else _list(call, app) or None}


def list_access_keys(call: AdminCall) -> dict[str, Any]:
    """List the service accounts of several users. Temporary credentials are not stored, so none are listed."""
    list_type, names = call.parameter("listType") or "all", call.parameters("users") or [""]
    if list_type not in _LIST_TYPES:
        raise InvalidArgument("listType", list_type[:64], f"use one of {', '.join(_LIST_TYPES)}.")
    if call.parameter("all") == "true":
        try:
            call.require("ListUsers", action=AdminAction.LIST_USERS)
        except AccessDenied:
            raise AccessDenied("Access Denied.") from None  # After this exact message, mc asks for the caller's keys.
        names = list(_visible_users(call).values_list("name", flat=True))
    found, total = {}, 0
    for app in filter(None, (_authorized_user(call, name) for name in names)):
        accounts = _list(call, app) if list_type in ("all", "svcacc-only") else []
        if (total := total + len(accounts)) > _MAX_LISTED:
            raise InvalidArgument("users", len(names), f"they have more than {_MAX_LISTED} keys. Name fewer users.")
        if accounts or list_type in ("all", "users-only"):
            found[_user_name(call, app)] = {"serviceAccounts": accounts or None, "stsKeys": None}
    return found


def _settings(call: AdminCall, prefix: str) -> dict[str, Any]:
    """Return the settings in the request by column name. The fields of an update have the prefix `new`."""
    fields = call.fields
    settings: dict[str, Any] = {
        column: fields.text(prefix + name) for name, column in _TEXT_FIELDS.items() if fields.has(prefix + name)
    }
    if (expiration := fields.timestamp(f"{prefix}Expiration")) is not None:
        settings["expires_at"] = expiration if expiration > NO_EXPIRY else None
    if (document := fields.document(f"{prefix}Policy")) is not None:
        text = json.dumps(document)
        if document.get("Statement") or document.keys() - {"Version", "Statement", "ID", "Id"}:
            settings |= {"policy": effective_policy(text), "minio_policy": text}
        elif document.get("Version") and not prefix:  # At MinIO, a new account with such a policy may do nothing.
            settings |= {"policy": DENY_EVERYTHING, "minio_policy": policy_document()}
        else:
            settings |= {"policy": "", "minio_policy": ""}
    return settings


def _caller_app_id(call: AdminCall) -> int:
    return call.principal.app_id if call.principal.kind is PrincipalKind.USER else 0


def _visible_users(call: AdminCall) -> QuerySet[App]:
    """Return the apps whose keys the caller could manage. As in IAM, only the root user manages its own keys."""
    return call.iam.users | call.tenant.apps.filter(pk=_caller_app_id(call))


def _authorized_user(call: AdminCall, name: str) -> App | None:
    """Return the named user, or the caller for an empty name or one of the caller's access keys."""
    caller = call.tenant.apps.filter(pk=_caller_app_id(call))
    if name:
        app = _visible_users(call).filter(name=name).first() or caller.filter(credentials__access_key=name).first()
    else:
        app = caller.first()
    call.require(UserName=name if app is None else app.name, own=app is not None and app.pk == _caller_app_id(call))
    return app


def _authorized_account(call: AdminCall) -> Credential:
    access_key = call.parameter("accessKey")
    row = Credential.objects.filter(app__in=_visible_users(call), service_account=True, access_key=access_key).first()
    if row is None:
        call.require(own=True)
        raise NoSuchResource("service account", access_key)
    call.require(UserName=row.app.name, own=row.app_id == _caller_app_id(call))
    return row


def _user_name(call: AdminCall, app: App) -> str:
    """Return the name that MinIO's clients know. They know the root user by its access key."""
    if app.name != ROOT_APP:
        return app.name
    keys = list(app.credentials.filter(service_account=False).values_list("access_key", flat=True))
    return call.principal.access_key if call.principal.access_key in keys else next(iter(keys), app.name)


def _list(call: AdminCall, app: App) -> list[dict[str, Any]]:
    parent = _user_name(call, app)
    return [
        {**_describe(row, parent), "accessKey": row.access_key, "expiration": row.expires_at or NO_EXPIRY}
        for row in app.credentials.filter(service_account=True).defer("policy").iterator(chunk_size=100)
    ]


def _describe(row: Credential, parent: str) -> dict[str, Any]:
    return {
        "parentUser": parent,
        "accountStatus": "on" if row.is_usable else "off",
        "impliedPolicy": not row.minio_policy,
        **without_empty(name=row.name, description=row.description),
    }


def _implied_policy(call: AdminCall, app: App) -> str:
    """Return the policies that are attached to the user and its groups, as one document."""
    owners: list[App | IamGroup] = [app, *app.iam_groups.all()]
    names = sorted({name for owner in owners for name in attached_names(owner)})
    statements = [item for name in names for item in statements_of(minio_policies.text_of(call.tenant, name))]
    return policy_document(*statements) if statements else json.dumps({"Version": "", "Statement": None})
