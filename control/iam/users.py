"""IAM operations on users. Every app except `root` is an IAM user."""

from __future__ import annotations

from control.iam.call import Call, Result, tag_list
from control.models import App, IamPolicy
from control.services.iam import users
from dataplane.access.policy.principals import ROOT_APP, principal_arn, unique_id


def described(call: Call, app: App) -> Result:
    """Return the fields of a user that appear in listings."""
    return {
        "Path": app.path,
        "UserName": app.name,
        "UserId": unique_id("AIDA", app.pk),
        "Arn": call.arn("user", app),
        "CreateDate": app.created_at,
    }


def boundary(call: Call, policy: IamPolicy | None) -> Result:
    if policy is None:
        return {}
    arn = call.arn("policy", policy)
    return {"PermissionsBoundary": {"PermissionsBoundaryType": "Policy", "PermissionsBoundaryArn": arn}}


def _whole(call: Call, app: App) -> Result:
    tags = {"Tags": tag_list(app.tags)} if app.tags else {}
    return {"User": {**described(call, app), **boundary(call, app.boundary), **tags}}


def create_user(call: Call) -> Result:
    app = users.create(
        call.tenant.pk,
        call.text("UserName"),
        path=call.find("Path") or "/",
        tags=call.tags(),
        boundary=call.policy("PermissionsBoundary") if call.find("PermissionsBoundary") else None,
        origin=call.origin,
    )
    app.refresh_from_db()
    return _whole(call, app)


def get_user(call: Call) -> Result:
    app = call.user_or_caller()
    if app.name == ROOT_APP:
        return {"User": {"UserId": call.account, "Arn": principal_arn(call.principal), "CreateDate": app.created_at}}
    return _whole(call, app)


def list_users(call: Call) -> Result:
    found, rest = call.page(call.users.filter(path__startswith=call.path_prefix()))
    return {"Users": [described(call, app) for app in found], **rest}


def update_user(call: Call) -> None:
    users.update(call.user(), name=call.find("NewUserName"), path=call.find("NewPath"), origin=call.origin)


def delete_user(call: Call) -> None:
    users.delete(call.user(), origin=call.origin)


def tag_user(call: Call) -> None:
    app = call.user()
    users.set_tags(app, {**app.tags, **call.tags()}, origin=call.origin)


def untag_user(call: Call) -> None:
    app, gone = call.user(), call.texts("TagKeys")
    users.set_tags(app, {key: value for key, value in app.tags.items() if key not in gone}, origin=call.origin)


def list_user_tags(call: Call) -> Result:
    return call.page_of_tags(call.user().tags)
