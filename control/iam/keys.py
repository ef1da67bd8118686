"""IAM operations on access keys, which are the credentials of apps. Without a user name they apply to the caller."""

from __future__ import annotations

import secrets

from control.iam.call import IamCall, IamResult
from control.models import App, Credential
from control.services.accounts import credentials
from dataplane.errors import InvalidArgument, NoSuchResource, QuotaExceeded

MAX_KEYS = 2
"""The maximum number of access keys per user, as on AWS. The native API allows more."""
_ENABLED = {"Active": True, "Inactive": False}
LONG_TERM_KEY_PREFIX = "AKIA"
TEMPORARY_KEY_PREFIX = "ASIA"
"""The ID prefix of temporary credentials, which are encrypted into their session token instead of being stored."""
_LETTERS = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"


def new_key_id(prefix: str) -> str:
    """Return a random 20-character access key ID, as on AWS.

    `prefix` is `LONG_TERM_KEY_PREFIX` or `TEMPORARY_KEY_PREFIX`.
    """
    return prefix + "".join(secrets.choice(_LETTERS) for _ in range(16))


def _describe_key(app: App, row: Credential) -> IamResult:
    status = "Active" if row.enabled else "Inactive"
    return {"UserName": app.name, "AccessKeyId": row.access_key, "Status": status, "CreateDate": row.created_at}


def create_access_key(call: IamCall) -> IamResult:
    app = call.user_or_caller()
    if app.credentials.filter(service_account=False).count() >= MAX_KEYS:
        raise QuotaExceeded("The number of access keys of a user", MAX_KEYS)
    issued = credentials.issue(
        app,
        key_ring=call.deployment.key_ring,
        origin=call.origin,
        access_key=new_key_id(LONG_TERM_KEY_PREFIX),
        secret_key=secrets.token_hex(20),
    )
    issued.credential.refresh_from_db()
    return {"AccessKey": {**_describe_key(app, issued.credential), "SecretAccessKey": issued.secret_key}}


def list_access_keys(call: IamCall) -> IamResult:
    app = call.user_or_caller()
    found, pagination = call.page(Credential.objects.filter(app=app), by="access_key")
    return {"AccessKeyMetadata": [_describe_key(app, row) for row in found], **pagination}


def update_access_key(call: IamCall) -> None:
    status = call.text("Status")
    if status not in _ENABLED:
        raise InvalidArgument("status", status[:64], "it is Active or Inactive.")
    credentials.set_enabled(_key(call), enabled=_ENABLED[status], origin=call.origin)


def delete_access_key(call: IamCall) -> None:
    credentials.delete(_key(call), origin=call.origin)


def _key(call: IamCall) -> Credential:
    app, access_key = call.user_or_caller(), call.text("AccessKeyId")
    found: Credential | None = app.credentials.filter(access_key=access_key).first()
    if found is None:
        raise NoSuchResource("access key", access_key)
    return found
