"""IAM operations on access keys, which are the credentials of apps. Without a user name they apply to the caller."""

from __future__ import annotations

import secrets

from control.iam.call import Call, Result
from control.models import App, Credential
from control.services.accounts import credentials
from dataplane.errors import InvalidArgument, NoSuchResource, QuotaExceeded

MAX_KEYS = 2
"""The maximum number of access keys per user, as on AWS. The native API allows more."""
_ENABLED = {"Active": True, "Inactive": False}
LASTING_KEY = "AKIA"
TEMPORARY_KEY = "ASIA"
"""The ID prefix of temporary credentials, which are encrypted into their session token instead of being stored."""
_LETTERS = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"


def new_key_id(prefix: str) -> str:
    """Return a random 20-character access key ID, as on AWS. `prefix` is `LASTING_KEY` or `TEMPORARY_KEY`."""
    return prefix + "".join(secrets.choice(_LETTERS) for _ in range(16))


def _described(app: App, row: Credential) -> Result:
    status = "Active" if row.enabled else "Inactive"
    return {"UserName": app.name, "AccessKeyId": row.access_key, "Status": status, "CreateDate": row.created_at}


def create_access_key(call: Call) -> Result:
    app = call.user_or_caller()
    if app.credentials.count() >= MAX_KEYS:
        raise QuotaExceeded("The number of access keys of a user", MAX_KEYS)
    issued = credentials.issue(
        app,
        key_ring=call.deployment.key_ring,
        origin=call.origin,
        access_key=new_key_id(LASTING_KEY),
        secret_key=secrets.token_hex(20),
    )
    issued.credential.refresh_from_db()
    return {"AccessKey": {**_described(app, issued.credential), "SecretAccessKey": issued.secret_key}}


def list_access_keys(call: Call) -> Result:
    app = call.user_or_caller()
    found, rest = call.page(Credential.objects.filter(app=app), by="access_key")
    return {"AccessKeyMetadata": [_described(app, row) for row in found], **rest}


def update_access_key(call: Call) -> None:
    status = call.text("Status")
    if status not in _ENABLED:
        raise InvalidArgument("status", status[:64], "it is Active or Inactive.")
    credentials.set_enabled(_key(call), enabled=_ENABLED[status], origin=call.origin)


def delete_access_key(call: Call) -> None:
    credentials.delete(_key(call), origin=call.origin)


def _key(call: Call) -> Credential:
    app, access_key = call.user_or_caller(), call.text("AccessKeyId")
    found: Credential | None = app.credentials.filter(access_key=access_key).first()
    if found is None:
        raise NoSuchResource("access key", access_key)
    return found
