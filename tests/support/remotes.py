"""Remotes of the shared node's first tenant. They are made through the REST API, which is faster than a command."""

from __future__ import annotations

import uuid
from functools import cache
from typing import Any

import requests

from tests.support.s3_node import S3Node


@cache
def _token(url: str, user: str, password: str) -> str:
    reply = requests.post(f"{url}/token/", data={"username": user, "password": password}, timeout=60)
    return str(reply.json()["token"])


def rest(node: S3Node, method: str, path: str, body: Any = None) -> Any:
    url, given = f"http://127.0.0.1:{node.process.admin_port}/api/v1", node.process.credentials
    headers = {"Authorization": f"Token {_token(url, given['ANVIL_ADMIN_USER'], given['ANVIL_ADMIN_PASSWORD'])}"}
    reply = requests.request(method, f"{url}/{path}", json=body, headers=headers, timeout=60)
    assert reply.ok, reply.text
    return reply.json() if reply.content else None


class Remote:
    """`store` has a `url`, an `access_key` and a `secret_key`."""

    def __init__(self, node: S3Node, store: Any, name: str = "") -> None:
        self._node = node
        self.name = name or f"remote-{uuid.uuid4().hex[:8]}"
        given = {"url": store.url, "access_key": store.access_key, "secret_key": store.secret_key}
        rest(node, "POST", "remotes/", {"tenant": "default", "name": self.name, **given})

    def arn(self, bucket: str) -> str:
        return f"arn:minio:replication::{self.name}:{bucket}"

    def update(self, **fields: Any) -> None:
        rest(self._node, "PATCH", f"remotes/default/{self.name}/", fields)

    def delete(self) -> None:
        rest(self._node, "DELETE", f"remotes/default/{self.name}/")
