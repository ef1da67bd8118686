"""Creates identities through MinIO's admin API, and measures what a key may do on MinIO or Anvil."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from typing import Any, NamedTuple

from anvil.s3.client import S3Client
from anvil.s3.connection import S3Connection
from anvil.s3.endpoints import Endpoint
from anvil.s3.protocol import content_md5
from anvil.s3.request_signing import Credential
from anvil_cli.s3_import.minio_admin import MinioAdminClient
from tests.support.s3_node import App

TAGS = b"<Tagging><TagSet><Tag><Key>team</Key><Value>red</Value></Tag></TagSet></Tagging>"
UNTIL = "2099-01-01T00:00:00Z"
UNKNOWN_VERSION = "11111111-1111-4111-8111-111111111111"


def rule(effect: str, actions: str, resources: str = "*", **elements: Any) -> dict[str, Any]:
    """Build a statement from space-separated S3 actions and resources, both without their prefixes."""
    named = {
        "Action": [f"s3:{name}" for name in actions.split()],
        "Resource": [f"arn:aws:s3:::{name}" for name in resources.split()],
    }
    return {"Effect": effect, **{name: values for name, values in named.items() if values}, **elements}


def document(*statements: dict[str, Any]) -> dict[str, Any]:
    return {"Version": "2012-10-17", "Statement": list(statements)}


def secret_of(name: str) -> str:
    return f"s3cret-of-{name}"


class AdminSession(MinioAdminClient):
    """Administers either server. minio-py would spend 150 ms on each sealed body."""

    def __init__(self, app: App, store: S3Client) -> None:
        super().__init__(store)
        self.app = app

    def key(self, name: str, secret: str = "") -> App:
        return replace(self.app, access_key=name, secret_key=secret or secret_of(name))

    def policy(self, name: str, *statements: dict[str, Any]) -> None:
        self.request("PUT", "add-canned-policy", {"name": name}, json.dumps(document(*statements)).encode())

    def user(self, name: str, policies: str = "", *, secret: str = "") -> None:
        body = self.seal({"secretKey": secret or secret_of(name), "status": "enabled"})
        self.request("PUT", "add-user", {"accessKey": name}, body)
        if policies:
            self.set_policies(name, policies)

    def set_status(self, name: str, status: str) -> None:
        self.request("PUT", "set-user-status", {"accessKey": name, "status": status})

    def set_policies(self, name: str, policies: str, *, is_group: bool = False) -> None:
        query = {"userOrGroup": name, "policyName": policies, "isGroup": str(is_group).lower()}
        self.request("PUT", "set-user-or-group-policy", query)

    def group(self, name: str, *members: str, policies: str = "", remove: bool = False) -> None:
        body = json.dumps({"group": name, "members": members, "isRemove": remove}).encode()
        self.request("PUT", "update-group-members", body=body)
        if policies:
            self.set_policies(name, policies, is_group=True)

    def account(self, name: str, parent: str = "", /, **fields: Any) -> None:
        body = self.seal({"accessKey": name, "secretKey": secret_of(name), "targetUser": parent, **fields})
        self.request("PUT", "add-service-account", body=body)

    def update_account(self, name: str, **fields: Any) -> None:
        self.request("POST", "update-service-account", {"accessKey": name}, self.seal(fields))


@contextmanager
def admin_session(app: App) -> Iterator[AdminSession]:
    connection = S3Connection(Endpoint(app.url, app.region, Credential(app.access_key, app.secret_key)))
    try:
        yield AdminSession(app, S3Client(connection))
    finally:
        connection.close_all()


class Probe(NamedTuple):
    method: str
    url: str
    body: bytes = b""
    headers: Mapping[str, str] = {}

    def is_allowed(self, app: App) -> bool:
        path, _, query = self.url.partition("?")
        headers = {**self.headers, **(content_md5(self.body) if self.body else {})}
        reply = app.raw(self.method, path, query, headers=headers, body=self.body)
        assert reply.status < 500, (self, reply)
        if self.url == "/":  # Anvil answers an anonymous request with its health status.
            return b"<ListAllMyBucketsResult" in reply.body
        # DeleteObjects reports refusals with status 200.
        return reply.status != 403 and not any(code in reply.body for code in (b"AccessDenied", b"InvalidAccessKeyId"))


def bucket_probes(bucket: str) -> dict[str, Probe]:
    """Return requests that do not change access to a bucket that is versioned and not empty."""
    versioning = b"<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
    settings = ("versions", "uploads", "location", "policy", "acl", "versioning", "object-lock", "lifecycle")
    return {
        "list buckets": Probe("GET", "/"),
        "list groups": Probe("GET", "/minio/admin/v3/groups"),
        "head bucket": Probe("HEAD", f"/{bucket}"),
        "create bucket": Probe("PUT", f"/{bucket}"),
        "create locked bucket": Probe("PUT", f"/{bucket}", headers={"x-amz-bucket-object-lock-enabled": "true"}),
        "delete bucket": Probe("DELETE", f"/{bucket}"),
        "list": Probe("GET", f"/{bucket}?list-type=2&max-keys=1"),
        "list folder": Probe("GET", f"/{bucket}?prefix=open/&max-keys=1"),
        "list folder versions": Probe("GET", f"/{bucket}?versions&prefix=open/&max-keys=1"),
        **{f"get bucket {name}": Probe("GET", f"/{bucket}?{name}") for name in settings},
        "put bucket versioning": Probe("PUT", f"/{bucket}?versioning", versioning),
        "put bucket policy": Probe("PUT", f"/{bucket}?policy", b"{"),
        "put bucket acl": Probe("PUT", f"/{bucket}?acl", headers={"x-amz-acl": "private"}),
    }


def object_probes(bucket: str, key: str, version: str) -> dict[str, Probe]:
    """Return requests for an object that has `TAGS`, in a bucket with object lock. They write only next to it."""
    path, versioned = f"/{bucket}/{key}", f"versionId={version}"
    retention = f"<Retention><Mode>GOVERNANCE</Mode><RetainUntilDate>{UNTIL}</RetainUntilDate></Retention>"
    deletion = f"<Delete><Object><Key>{key}</Key><VersionId>{UNKNOWN_VERSION}</VersionId></Object></Delete>"
    uploads = {
        "put": {},
        "put with tags": {"x-amz-tagging": "team=red"},
        "put private": {"x-amz-acl": "private"},
        "put with hold": {"x-amz-object-lock-legal-hold": "ON"},
        "put with retention": {"x-amz-object-lock-mode": "GOVERNANCE", "x-amz-object-lock-retain-until-date": UNTIL},
    }
    return {
        "get": Probe("GET", path),
        "get with referer": Probe("GET", path, headers={"referer": "https://shop.example/"}),
        "get version": Probe("GET", f"{path}?{versioned}"),
        "head missing": Probe("HEAD", f"{path}-missing"),
        "get attributes": Probe("GET", f"{path}?attributes", headers={"x-amz-object-attributes": "ETag"}),
        **{f"get {name}": Probe("GET", f"{path}?{name}") for name in ("tagging", "acl", "retention", "legal-hold")},
        "get version tagging": Probe("GET", f"{path}?tagging&{versioned}"),
        "put tagging": Probe("PUT", f"{path}?tagging", TAGS),
        "put version tagging": Probe("PUT", f"{path}?tagging&{versioned}", TAGS),
        "put retention": Probe("PUT", f"{path}?retention", retention.encode()),
        "put hold": Probe("PUT", f"{path}?legal-hold", b"<LegalHold><Status>ON</Status></LegalHold>"),
        **{name: Probe("PUT", f"{path}-new", b"x", headers) for name, headers in uploads.items()},
        "copy": Probe("PUT", f"{path}-new", headers={"x-amz-copy-source": path}),
        "start upload": Probe("POST", f"{path}-new?uploads"),
        "list parts": Probe("GET", f"{path}-new?uploadId=x"),
        "abort upload": Probe("DELETE", f"{path}-new?uploadId=x"),
        "delete": Probe("DELETE", f"{path}-new"),
        "delete version": Probe("DELETE", f"{path}?versionId={UNKNOWN_VERSION}"),
        "delete versions": Probe("POST", f"/{bucket}?delete", deletion.encode()),
    }
