"""Loads a table from the catalog as the acting identity, and prepares its metadata for display."""

from __future__ import annotations

import hashlib
import json
from datetime import UTC, datetime
from typing import Any, NamedTuple
from urllib.parse import quote

from anvil.s3.request_signing import Credential, signed_headers
from control.object_access.client import BucketClient, GatewayError
from control.store_access import StoreRequest
from dataplane.tables.documents import Document


class SnapshotSummary(NamedTuple):
    id: str
    time: datetime | None
    operation: str
    refs: list[str]
    records: int | None
    files: int | None
    size_bytes: int | None


def load_metadata(client: BucketClient, namespace: str, name: str) -> Document:
    return dict(_read(client, f"namespaces/{quote(namespace, safe='')}/tables/{quote(name, safe='')}")["metadata"])


def may_list(client: BucketClient, namespace: str) -> bool:
    """Return whether the catalog lets the identity list the tables of a namespace."""
    try:
        _read(client, f"namespaces/{quote(namespace, safe='')}/tables", "pageSize=1")
    except GatewayError as error:
        if error.status not in (403, 404):
            raise
        return False
    return True


def _read(client: BucketClient, resource: str, query: str = "") -> Document:
    path, key = f"/_iceberg/v1/{client.bucket}/{resource}", client.signing_key
    headers = signed_headers(
        Credential(key.access_key, key.secret_key, key.token),
        key.region,
        method="GET",
        path=path,
        query=query,
        headers={"host": "127.0.0.1", "x-amz-content-sha256": hashlib.sha256().hexdigest()},
        now=datetime.now(UTC),
    )
    reply = client.access.send(
        StoreRequest("GET", f"{path}?{query}".rstrip("?"), headers, client_host=client.client_host)
    )
    document: Document = json.loads(reply.body) if reply.headers.get("content-type") == "application/json" else {}
    if reply.status != 200:
        raise GatewayError(reply.status, "", document.get("error", {}).get("message", ""))
    return document


def columns_of(metadata: Document) -> list[Document]:
    schemas = {each.get("schema-id", 0): each for each in metadata.get("schemas") or [metadata["schema"]]}
    schema = schemas.get(metadata.get("current-schema-id", 0), {})
    return [{**column, "type": _type_name(column.get("type"))} for column in schema.get("fields", ())]


def snapshots_of(metadata: Document) -> list[SnapshotSummary]:
    """Return the snapshots, newest first. Their totals are optional, and are those that the writers reported."""
    refs: dict[int, list[str]] = {}
    for name, ref in metadata.get("refs", {}).items():
        refs.setdefault(ref["snapshot-id"], []).append(name)
    found = []
    for snapshot in sorted(metadata.get("snapshots", ()), key=lambda each: each["timestamp-ms"])[::-1]:
        number, summary = snapshot["snapshot-id"], snapshot.get("summary") or {}
        totals = (_count(summary.get(f"total-{name}")) for name in ("records", "data-files", "files-size"))
        time, operation = _time(snapshot["timestamp-ms"]), summary.get("operation", "")
        found.append(SnapshotSummary(str(number), time, operation, refs.get(number, []), *totals))
    return found


def _type_name(kind: Any) -> str:
    match kind:
        case {"element": element}:
            return f"list<{_type_name(element)}>"
        case {"key": key, "value": value}:
            return f"map<{_type_name(key)}, {_type_name(value)}>"
        case {"fields": fields}:
            return "struct<" + ", ".join(f"{each['name']}: {_type_name(each.get('type'))}" for each in fields) + ">"
    return str(kind)


def _count(value: object) -> int | None:
    text = str(value)
    return int(text) if text.isdecimal() and len(text) < 20 else None


def _time(milliseconds: int) -> datetime | None:
    try:
        return datetime.fromtimestamp(milliseconds / 1000, UTC)
    except ValueError, OverflowError, OSError:
        return None
