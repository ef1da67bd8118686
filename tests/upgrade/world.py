"""A node with the people who use it: first of the released version, then of this one, on the same data and ports."""

from __future__ import annotations

import functools
import json
import secrets
import urllib.request
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from tests.integration.node.conftest import Node
from tests.support.node_process import Software
from tests.support.ports import free_ports
from tests.support.programs.open_id import OpenIdIssuer
from tests.support.programs.webhook_receiver import Receiver
from tests.support.s3_node import App

WEBSITES = "web.test"
OTHER_TENANT = "other"
START_SECONDS = 240.0
"""With migrations, on a machine that may be busy with other tests."""


class World:
    """`start(software)`, then everything else; `stop()` and `start` again to upgrade."""

    def __init__(
        self, directory: Path, stores: int, open_id: OpenIdIssuer, receiver: Receiver, *, clustered: bool = False
    ) -> None:
        """`clustered`: the node is the only member of a cluster."""
        self.clustered = clustered
        self.open_id = open_id
        self.receiver = receiver
        self.storage = [directory / f"d{number}" for number in range(1, stores + 1)]
        api, admin, cluster = free_ports(3)
        self._options = {
            "STORAGE_PATH": ",".join(map(str, self.storage)),
            "API_LISTEN_ADDR": f"127.0.0.1:{api}",
            "ADMIN_LISTEN_ADDR": f"127.0.0.1:{admin}",
            "CLUSTER_LISTEN_ADDR": f"/ip4/127.0.0.1/udp/{cluster}/quic-v1",
            "ENABLE_MDNS": "false",
            "WORKERS": "1",
            "S3_WEBSITE_DOMAINS": WEBSITES,
            "OIDC_PLAIN_HTTP_ISSUERS": open_id.url,
        }
        if clustered:
            self._options["CLUSTER_SECRET"] = secrets.token_hex(32)
        self.url = f"http://127.0.0.1:{api}"
        self.admin_url = f"http://127.0.0.1:{admin}"
        self._node: Node | None = None
        self._token = ""

    @property
    def node(self) -> Node:
        assert self._node is not None
        return self._node

    def start(self, software: Software) -> None:
        self._node = Node(self.storage[0], self._options, software=software)
        self.node.wait_ready(START_SECONDS)

    def stop(self) -> None:
        assert self.node.stop() == 0, self.node.log_text()

    def end(self) -> None:
        if self._node is not None:
            self._node.kill()

    # -- who uses it

    @property
    def main(self) -> App:
        given = self.node.credentials
        return App(self.url, given["AWS_REGION"], given["AWS_ACCESS_KEY_ID"], given["AWS_SECRET_ACCESS_KEY"])

    @functools.cached_property
    def s3(self) -> Any:
        """boto3 as the node's first app."""
        return self.main.s3()

    def app(self, issued: Mapping[str, Any]) -> App:
        """As `apps_create` printed it."""
        return App(self.url, self.main.region, issued["client_id"], issued["client_secret"])

    def manage(self, *arguments: str) -> Any:
        done = self.node.command(*arguments, "--format", "json", check=False)
        assert done.returncode == 0, f"{arguments}: {done.stderr[-2000:]}"
        return json.loads(done.stdout)

    def token(self) -> str:
        """Of the REST API, for the first console user."""
        given = self.node.credentials
        named = {"username": given["ANVIL_ADMIN_USER"], "password": given["ANVIL_ADMIN_PASSWORD"]}
        token: str = self.rest("POST", "/api/v1/token/", named, token="")["token"]
        return token

    @property
    def grants_path(self) -> str:
        """The REST path of grants, which had another name in the first release."""
        schema = (self.node.software.root / "docs/reference/openapi.yaml").read_text()
        return "/api/v1/grants/" if "/api/v1/grants/" in schema else "/api/v1/policies/"

    def rest(self, method: str, path: str, body: Any = None, *, token: str | None = None) -> Any:
        """`path` may be a whole URL, as `next` of a page is."""
        if token is None:
            self._token = token = self._token or self.token()
        headers = {"Content-Type": "application/json", **({"Authorization": f"Token {token}"} if token else {})}
        data = None if body is None else json.dumps(body).encode()
        url = path if path.startswith("http") else self.admin_url + path
        asked = urllib.request.Request(url, data, headers, method=method)
        with urllib.request.urlopen(asked, timeout=60) as reply:
            text = reply.read()
        return json.loads(text) if text else None
