"""Creates IAM users and roles on a real node, and waits until changes reach every worker."""

from __future__ import annotations

import json
import uuid
from typing import Any

from tests.support.s3_node import App, S3Node
from tests.support.waiting import wait_until

CONNECTIONS = 12
"""Each meets one of the workers."""


def name(kind: str) -> str:
    """One that no other test has."""
    return f"{kind}-{uuid.uuid4().hex[:12]}"


def document(*statements: dict[str, Any]) -> str:
    return json.dumps({"Version": "2012-10-17", "Statement": list(statements)})


def allow(*actions: str, resource: str | list[str] = "*", **more: Any) -> dict[str, Any]:
    return {"Effect": "Allow", "Action": list(actions), "Resource": resource, **more}


def trust(principal: dict[str, Any], action: str = "sts:AssumeRole", **more: Any) -> str:
    return document({"Effect": "Allow", "Principal": principal, "Action": action, **more})


def new_user(node: S3Node, policy: str = "", *, root: App | None = None) -> tuple[str, App]:
    """Its name, and how it signs. `policy`: an inline one."""
    root = root or node.main
    iam, user = root.client("iam"), name("user")
    iam.create_user(UserName=user)
    if policy:
        iam.put_user_policy(UserName=user, PolicyName="first", PolicyDocument=policy)
    return user, root.with_key(iam.create_access_key(UserName=user)["AccessKey"])


def settles(app: App, method: str, path: str, status: int, query: str = "") -> None:
    """Every worker comes to answer so."""
    for _ in range(CONNECTIONS):
        wait_until(lambda: app.raw(method, path, query).status == status, f"{method} {path} answers {status}")
