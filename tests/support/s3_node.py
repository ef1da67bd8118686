"""A real node that all tests in a run share, with clients for boto3 and raw signed requests.

It runs `manage.py anvil_serve` with six stores and two workers on free ports. Tests create new buckets and do not empty
them, because the node's directory is deleted at the end.
"""

from __future__ import annotations

import hashlib
import http.client
import json
import ssl
import time
import uuid
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace
from functools import cached_property, partial
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, quote
from xml.etree import ElementTree

import boto3
import pytest
import requests
from botocore.auth import S3SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.config import Config
from botocore.credentials import Credentials
from botocore.exceptions import ClientError

from tests.support.node_process import RunningNode, running_node
from tests.support.programs.embedding_server import KEY, embedding_server
from tests.support.programs.open_id import OpenIdIssuer
from tests.support.waiting import PATIENCE_SECONDS

SAFE = "-._~"
WEBSITES = "web.test"
"""Domain below which buckets are websites."""
_NAMESPACE = "{http://s3.amazonaws.com/doc/2006-03-01/}"


@dataclass(frozen=True)
class App:
    """An app of a tenant and how it signs; `access_key` "" is nobody."""

    url: str
    region: str
    access_key: str = ""
    secret_key: str = ""
    session_token: str = ""
    timeout_seconds: float = 60.0
    """Of raw requests."""
    tls: ssl.SSLContext | None = None
    """The context for raw requests to an HTTPS URL."""

    def client(self, service: str, authority_file: Path | None = None) -> Any:
        """A boto3 client of another service than S3."""
        return boto3.client(
            service,
            endpoint_url=self.url,
            region_name=self.region,
            aws_access_key_id=self.access_key or None,
            aws_secret_access_key=self.secret_key or None,
            aws_session_token=self.session_token or None,
            verify=authority_file and str(authority_file),
            config=Config(retries={"max_attempts": 0}),
        )

    def with_key(self, issued: Mapping[str, Any]) -> App:
        """The same node for who has this AccessKey or these Credentials, as IAM and STS answer them."""
        token = issued.get("SessionToken", "")
        return App(self.url, self.region, issued["AccessKeyId"], issued["SecretAccessKey"], token)

    def s3(self, **options: Any) -> Any:
        """A boto3 client as its users make it: path style, no retries, default integrity settings."""
        return boto3.client(
            "s3",
            endpoint_url=self.url,
            region_name=self.region,
            aws_access_key_id=self.access_key or None,
            aws_secret_access_key=self.secret_key or None,
            aws_session_token=self.session_token or None,
            config=Config(
                s3={"addressing_style": "path"},
                retries={"max_attempts": 0},
                **({} if self.access_key else {"signature_version": _unsigned()}),
                **options,
            ),
        )

    def raw(
        self,
        method: str,
        path: str,
        query: str = "",
        *,
        headers: Mapping[str, str] | None = None,
        body: bytes = b"",
        wire_body: bytes | None = None,
    ) -> Reply:
        """One request, signed. `wire_body` is sent instead of the `body` that was signed."""
        parameters = dict(parse_qsl(query, keep_blank_values=True))
        lines = signed_headers(self, method, path, parameters, headers=headers or {}, body=body)
        return self.raw_signed(method, path, lines, body if wire_body is None else wire_body, parameters)

    def raw_signed(
        self, method: str, path: str, lines: Mapping[str, str], body: bytes, query: Mapping[str, str] | None = None
    ) -> Reply:
        """One request with these header lines, on a connection of its own."""
        target = quote(path, safe=SAFE + "/")
        if query:
            target += "?" + "&".join(f"{quote(n, safe=SAFE)}={quote(v, safe=SAFE)}" for n, v in query.items())
        connect = partial(http.client.HTTPSConnection, context=self.tls) if self.tls else http.client.HTTPConnection
        connection = connect(self.url.rpartition("//")[2], timeout=self.timeout_seconds)
        try:
            connection.putrequest(method, target, skip_host=True, skip_accept_encoding=True)
            for name, value in lines.items():
                connection.putheader(name, value.encode())
            if body or method in ("PUT", "POST"):
                connection.putheader("Content-Length", str(len(body)))
            connection.endheaders(body or None)
            response = connection.getresponse()
            return Reply(
                response.status, {name.lower(): value for name, value in response.getheaders()}, response.read()
            )
        finally:
            connection.close()


def _unsigned() -> Any:
    from botocore import UNSIGNED

    return UNSIGNED


@dataclass(frozen=True)
class Reply:
    status: int
    headers: Mapping[str, str]
    body: bytes

    @property
    def xml(self) -> ElementTree.Element:
        root = ElementTree.fromstring(self.body)
        for element in root.iter():
            element.tag = element.tag.removeprefix(_NAMESPACE)
        return root

    @property
    def code(self) -> str:
        """S3 Control's is one element deeper."""
        return (self.xml.findtext(".//Code") or "") if b"<Error>" in self.body else ""


class _Signer(S3SigV4Auth):
    def __init__(self, app: App, payload: str) -> None:
        super().__init__(Credentials(app.access_key, app.secret_key, app.session_token or None), "s3", app.region)
        self._payload = payload

    def payload(self, request: AWSRequest) -> str:
        return self._payload


def signed_headers(
    app: App, method: str, path: str, query: Mapping[str, str], *, headers: Mapping[str, str], body: bytes = b""
) -> dict[str, str]:
    host = app.url.rpartition("//")[2]
    lines = {name: value for name, value in headers.items() if name.lower() != "x-amz-content-sha256"}
    if not app.access_key:
        return {"Host": host, **dict(headers)}
    payload = headers.get("X-Amz-Content-SHA256") or hashlib.sha256(body).hexdigest()
    request = AWSRequest(method, f"http://{host}{quote(path, safe=SAFE + '/')}", lines, body, dict(query))
    _Signer(app, payload).add_auth(request)
    return {"Host": host, **dict(request.headers.items())}


@dataclass(frozen=True)
class S3Node:
    """The node, its first app, an app of another tenant, and nobody."""

    process: RunningNode
    main: App
    other: App
    nobody: App
    open_id: OpenIdIssuer

    def manage(self, *arguments: str) -> Any:
        return json.loads(self.process.manage(*arguments, "--format", "json"))

    def make_public(self, bucket: str) -> None:
        """Lets anyone read its objects; returns when every worker says so (each connection meets one of them)."""
        self.process.manage("buckets_set_public_access", "--bucket", bucket, "--allow", "true")
        deadline = time.monotonic() + PATIENCE_SECONDS
        seen = 0
        while seen < 16:
            public = self.main.raw("GET", f"/{bucket}", "policyStatus").xml.findtext("IsPublic") == "true"
            seen = seen + 1 if public else 0
            assert time.monotonic() < deadline, f"{bucket} did not become public on every worker"

    def add_app(self, tenant: str, *grants: tuple[str, str]) -> App:
        """Create an app with these (action, resource) grants. REST avoids the start-up time of a command for each."""
        issued = self._post("apps", {"tenant": tenant, "name": f"app-{uuid.uuid4().hex[:8]}"}, self._token)
        for action, resource in grants:
            self._post("grants", {"app": issued["app_id"], "action": action, "resource": resource}, self._token)
        return App(self.process.url, self.process.region, issued["client_id"], issued["client_secret"])

    def audit_entries(self, **filters: str) -> list[dict[str, Any]]:
        """Return the newest audit entries that match the REST API's filters."""
        return list(self.rest_get("audit", **filters).json()["results"])

    def rest_get(self, resource: str, **parameters: str) -> requests.Response:
        url = f"http://127.0.0.1:{self.process.admin_port}/api/v1/{resource}/"
        return requests.get(
            url, parameters, headers={"Authorization": f"Token {self._token}"}, timeout=PATIENCE_SECONDS
        )

    @cached_property
    def _token(self) -> str:
        known = self.process.credentials
        return self._post("token", {"username": known["ANVIL_ADMIN_USER"], "password": known["ANVIL_ADMIN_PASSWORD"]})[
            "token"
        ]

    def _post(self, resource: str, fields: Mapping[str, Any], token: str = "") -> Any:
        url = f"http://127.0.0.1:{self.process.admin_port}/api/v1/{resource}/"
        headers = {"Authorization": f"Token {token}"} if token else {}
        response = requests.post(url, json=fields, headers=headers, timeout=PATIENCE_SECONDS)
        assert response.ok, f"{url}: {response.text}"
        return response.json()


@pytest.fixture(scope="session")
def s3_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[S3Node]:
    # Tests are its only neighbours: some of them come through a proxy, some play one.
    folder = tmp_path_factory.mktemp("node")
    with OpenIdIssuer() as open_id, embedding_server() as embeddings:
        options = {
            "TRUSTED_PROXIES": "127.0.0.1",
            "S3_WEBSITE_DOMAINS": WEBSITES,
            "OIDC_PLAIN_HTTP_ISSUERS": open_id.url,
            "EMBEDDINGS_URL": embeddings.url,
            "EMBEDDINGS_KEY": KEY,
        }
        with running_node(folder, stores=6, workers=2, options=options) as process:
            main = App(process.url, process.region, process.access_key, process.secret_key)
            node = S3Node(process, main, main, App(process.url, process.region), open_id)
            node.manage("tenants_create", "--name", "other")
            yield replace(node, other=node.add_app("other", ("*", "*")))


def make_key(node: S3Node, tenant: str = "default", name: str = "") -> dict[str, Any]:
    """A named encryption key as `keys_create` shows it, and its `arn`."""
    name = name or f"key-{uuid.uuid4().hex[:8]}"
    made = node.manage("keys_create", "--tenant-name", tenant, "--name", name)
    return {**made, "arn": f"arn:aws:kms:{node.process.region}:{tenant}:key/{made['key_id']}"}


@pytest.fixture(scope="session")
def key(s3_node: S3Node) -> dict[str, Any]:
    """An encryption key of the first app's tenant."""
    return make_key(s3_node)


@pytest.fixture(scope="session")
def s3(s3_node: S3Node) -> Any:
    """boto3 as the node's first app."""
    return s3_node.main.s3()


@pytest.fixture
def new_bucket(s3: Any) -> Callable[..., str]:
    """Makes a bucket of its own name; keyword arguments go to CreateBucket."""

    def make(**arguments: Any) -> str:
        name = f"test-{uuid.uuid4().hex}"
        s3.create_bucket(Bucket=name, **arguments)
        return name

    return make


@pytest.fixture
def bucket(new_bucket: Callable[..., str]) -> str:
    return new_bucket()


@pytest.fixture
def versioned(s3: Any, new_bucket: Callable[..., str]) -> str:
    name = new_bucket()
    s3.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})
    return name


@pytest.fixture
def target(s3: Any, new_bucket: Callable[..., str]) -> str:
    """Another versioned bucket."""
    name = new_bucket()
    s3.put_bucket_versioning(Bucket=name, VersioningConfiguration={"Status": "Enabled"})
    return name


@pytest.fixture
def locked(new_bucket: Callable[..., str]) -> str:
    """A bucket with object lock."""
    return new_bucket(ObjectLockEnabledForBucket=True)


def refusal(call: Callable[..., Any], **arguments: Any) -> tuple[int, str]:
    """(status, code) of the error that a boto3 call ends in."""
    with pytest.raises(ClientError) as caught:
        call(**arguments)
    response = caught.value.response
    return response["ResponseMetadata"]["HTTPStatusCode"], response["Error"]["Code"]
