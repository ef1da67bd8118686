"""A second tenant, whose rights must stay the same through every step, including restores and recoveries."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

from tests.model.deployment import Deployment
from tests.model.observation import call
from tests.model.reference import BUCKETS, PLAIN, TABLE, State, current, require
from tests.support.s3_node import App

_TENANT, _OWN_BUCKET = "second", "second-tenant"


class SecondTenant:
    """It owns a bucket, and a policy lets it read the tags in one bucket of the first tenant, except for one key."""

    def __init__(self, deployment: Deployment, denied_key: str) -> None:
        deployment.rest("POST", "tenants/", name=_TENANT)
        self._issued = deployment.rest("POST", "apps/", tenant=_TENANT, name="reader")
        deployment.rest("POST", "grants/", app=self._issued["app_id"], action="*", resource="*")
        self._denied_key, owner = denied_key, deployment.apps[0]
        call(self._app(owner), "PUT", f"/{_OWN_BUCKET}")
        policy = {"Version": "2012-10-17", "Statement": [_statement("Allow", "*"), _statement("Deny", denied_key)]}
        call(owner, "PUT", f"/{PLAIN}", "policy", json.dumps(policy))

    def check(self, owner: App, state: State) -> None:
        app = self._app(owner)
        listed = [name.text for name in call(app, "GET", "/").xml.iter("Name")]
        require(listed == [_OWN_BUCKET], f"The second tenant lists the buckets {listed}.")
        _require_status(owner, f"/{_OWN_BUCKET}", "", 403)
        for bucket in BUCKETS:
            _require_status(app, f"/{bucket}", "", 403)
        for name, versions in state.items():
            if name != TABLE and current(versions):
                is_shared = name.bucket == PLAIN and name.key != self._denied_key
                _require_status(app, f"/{name.bucket}/{name.key}", "tagging", 200 if is_shared else 403)
                _require_status(app, f"/{name.bucket}/{name.key}", "", 403)

    def _app(self, owner: App) -> App:
        return replace(owner, access_key=self._issued["client_id"], secret_key=self._issued["client_secret"])


def _statement(effect: str, key: str) -> dict[str, Any]:
    principal, resource = {"AWS": f"arn:aws:iam::{_TENANT}:root"}, f"arn:aws:s3:::{PLAIN}/{key}"
    return {"Effect": effect, "Principal": principal, "Action": "s3:GetObjectTagging", "Resource": resource}


def _require_status(app: App, path: str, query: str, expected: int) -> None:
    status = app.raw("GET", path, query).status
    require(status == expected, f"GET {path}?{query} from another tenant gets {status} instead of {expected}.")
