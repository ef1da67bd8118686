"""A minimal client of MinIO's admin API. It uses PBKDF2 for encrypted bodies, which keeps tests fast."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any
from urllib.parse import urlencode

from control.iam.minio.table import ROUTES
from dataplane.crypto.sealed_body import SealAlgorithm, open_body, seal_body
from tests.support.identities import document, name
from tests.support.s3_node import App

BY_PATH = {route.path: route for route in ROUTES.values()}
SECRET = "a secret"


def attempt(caller: App, path: str, body: Any = None, /, **query: str) -> tuple[int, Any]:
    """Return the status and the decoded body of a call."""
    route, data = BY_PATH[path], b"" if body is None else json.dumps(body).encode()
    if route.sealed_request:
        data = seal_body(caller.secret_key, data, SealAlgorithm.PBKDF2_AES_GCM)
    headers = {"x-anvil-sealed-kind": "2", "content-type": "application/octet-stream"}
    reply = caller.raw(route.method, f"/minio/admin/v3/{path}", urlencode(query), headers=headers, body=data)
    data = open_body(caller.secret_key, reply.body) if route.sealed_response and reply.status == 200 else reply.body
    return reply.status, json.loads(data) if data else None


def admin(caller: App, path: str, body: Any = None, /, **query: str) -> Any:
    """Return the result of a call that must succeed."""
    status, result = attempt(caller, path, body, **query)
    assert status == BY_PATH[path].status, (path, result)
    return result


def policy(*statements: dict[str, Any]) -> Any:
    return json.loads(document(*statements))


def add_user(root: App, *statements: dict[str, Any], user: str = "") -> App:
    """Create a user. Any statements become an attached policy with the user's name."""
    user = user or name("user")
    admin(root, "add-user", {"secretKey": SECRET, "status": "enabled"}, accessKey=user)
    if statements:
        admin(root, "add-canned-policy", policy(*statements), name=user)
        admin(root, "idp/builtin/policy/attach", {"user": user, "policies": [user]})
    return replace(root, access_key=user, secret_key=SECRET)


def add_service_account(caller: App, **fields: Any) -> App:
    issued = admin(caller, "add-service-account", fields)["credentials"]
    return App(caller.url, caller.region, issued["accessKey"], issued["secretKey"])
