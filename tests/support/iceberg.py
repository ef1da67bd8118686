"""A plain HTTP client of the Iceberg catalog, and builders for its requests.

If `ICEBERG_OPENAPI` names a copy of Apache's `rest-catalog-open-api.yaml`, every response is validated against it.
"""

from __future__ import annotations

import json
import os
import re
import secrets
import time
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlencode

import jsonschema
import yaml

from tests.support.s3_node import App, Reply

SCHEMA: Final = {"type": "struct", "fields": [{"id": 1, "name": "id", "type": "long", "required": False}]}
TABLES: Final = "namespaces/sales/tables"
ORDERS: Final = f"{TABLES}/orders"


@dataclass(frozen=True)
class Catalog:
    """A client that signs with the app's key, unless `headers` has a bearer token."""

    app: App
    bucket: str
    headers: dict[str, str] = field(default_factory=dict)

    def send(self, method: str, target: str, body: Any = None) -> Reply:
        path, _, query = target.partition("?")
        path = path if path.startswith("/") else f"/v1/{self.bucket}/{path}"
        data = body if isinstance(body, bytes) else b"" if body is None else json.dumps(body).encode()
        headers = {"X-Iceberg-Access-Delegation": "vended-credentials", **self.headers}
        reply = self.app.raw(method, f"/_iceberg{path}", query, headers=headers, body=data)
        _validate(method, path, reply)
        return reply

    def call(self, method: str, target: str, body: Any = None) -> Any:
        reply = self.send(method, target, body)
        assert reply.status < 300, reply.body
        return json.loads(reply.body or "null")

    def error(self, method: str, target: str, body: Any = None) -> str:
        """Return the status, type and message of a request that must fail."""
        reply = self.send(method, target, body)
        assert reply.status >= 400, reply.body[:1000]
        return "{code} {type}: {message}".format(**json.loads(reply.body)["error"])

    def create(self, name: str = "orders", **fields: Any) -> Any:
        self.send("POST", "namespaces", {"namespace": ["sales"]})
        return self.call("POST", TABLES, {"name": name, "schema": SCHEMA, **fields})

    def with_token(self, token: str = "") -> Catalog:
        token = token or json.loads(self.request_token().body)["access_token"]
        return Catalog(App(self.app.url, self.app.region), self.bucket, {"Authorization": f"Bearer {token}"})

    def request_token(self, **overrides: str) -> Reply:
        app = self.app
        form = {"grant_type": "client_credentials", "client_id": app.access_key, "client_secret": app.secret_key}
        return Catalog(App(app.url, app.region), "").send(
            "POST", "/v1/oauth/tokens", urlencode(form | overrides).encode()
        )

    @staticmethod
    def vended(response: Any) -> App:
        config = response["storage-credentials"][0]["config"]
        names = ("endpoint", "region", "access-key-id", "secret-access-key", "session-token")
        return App(*(config[f"s3.{name}"] for name in names))


def identifier(name: str, namespace: str = "sales") -> dict[str, Any]:
    return {"namespace": [namespace], "name": name}


def updates(*items: dict[str, Any]) -> dict[str, Any]:
    return {"requirements": [], "updates": list(items)}


def set_properties(properties: dict[str, str]) -> dict[str, Any]:
    return updates({"action": "set-properties", "updates": properties})


def append(table: Any, branch: str = "main") -> dict[str, Any]:
    """Return a commit that adds a snapshot to a loaded table. The catalog never opens its manifest list."""
    metadata, number = table["metadata"], secrets.randbits(62)
    parent = metadata.get("refs", {}).get(branch, {}).get("snapshot-id")
    sequence = metadata.get("last-sequence-number", 0) + 1
    added = {"records": 1000, "data-files": 1, "files-size": 4096}
    snapshot = {
        "snapshot-id": number,
        **({"parent-snapshot-id": parent} if parent else {}),
        "sequence-number": sequence,
        "timestamp-ms": time.time_ns() // 1_000_000,
        "manifest-list": f"{metadata['location']}/metadata/snap-{number}.avro",
        "schema-id": 0,
        "summary": {
            "operation": "append",
            **{f"added-{name}": str(count) for name, count in added.items()},
            **{f"total-{name}": str(count * sequence) for name, count in added.items()},
        },
    }
    return {
        "requirements": [{"type": "assert-ref-snapshot-id", "ref": branch, "snapshot-id": parent}],
        "updates": [
            {"action": "add-snapshot", "snapshot": snapshot},
            {"action": "set-snapshot-ref", "ref-name": branch, "type": "branch", "snapshot-id": number},
        ],
    }


def staged_commit(table_uuid: str, location: str) -> dict[str, Any]:
    """Return the commit that creates a table with `SCHEMA`."""
    return {
        "requirements": [{"type": "assert-create"}],
        "updates": [
            {"action": "assign-uuid", "uuid": table_uuid},
            {"action": "add-schema", "schema": SCHEMA},
            {"action": "set-current-schema", "schema-id": -1},
            {"action": "add-spec", "spec": {"fields": []}},
            {"action": "set-location", "location": location},
        ],
    }


def path_of(location: str) -> str:
    return location.removeprefix("s3:/")


@cache
def _description() -> Any:
    return yaml.safe_load(Path(os.environ["ICEBERG_OPENAPI"]).read_text())


def _validate(method: str, path: str, reply: Reply) -> None:
    if not os.environ.get("ICEBERG_OPENAPI"):
        return
    paths, components = _description()["paths"], _description()["components"]
    template = next(each for each in paths if re.fullmatch(re.sub(r"\{[\w-]+\}", "[^/]+", each), path))
    responses = {str(status): each for status, each in paths[template][method.lower()]["responses"].items()}
    # An endpoint that the configuration does not list has no specified response, so it must only be a valid error.
    response = responses["400" if reply.status == 406 else str(reply.status)]
    if "$ref" in response:
        response = components["responses"][response["$ref"].rpartition("/")[2]]
    if method == "HEAD" or "content" not in response:
        assert not reply.body
    else:
        schema = {**response["content"][reply.headers["content-type"]]["schema"], "components": components}
        jsonschema.Draft202012Validator(schema).validate(json.loads(reply.body))
