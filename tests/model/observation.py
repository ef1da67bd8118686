"""Reads everything that a deployment holds through S3 and the Iceberg catalog, in the model's terms."""

from __future__ import annotations

import base64
import hashlib
import http.client
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import Any
from urllib.parse import urlencode
from xml.etree.ElementTree import Element

from tests.model.reference import BUCKETS, LAKE, TABLE, Name, State, Version, Versions, current, digest_of, require
from tests.support.iceberg import ORDERS, Catalog, path_of
from tests.support.s3_node import App, Reply

TABLE_FILES = "orders/data/"
"""The folder of the files that clients write for the table. The catalog's own files are not modelled."""
_PAGE = 17
_CUSTOMER_KEY = bytes(range(32))


def md5_of(body: bytes) -> str:
    return base64.b64encode(hashlib.md5(body, usedforsecurity=False).digest()).decode()


def key_headers(version: Version, prefix: str = "x-amz-") -> dict[str, str]:
    """Return the SSE-C headers that the version needs."""
    values = {"algorithm": "AES256", "key": base64.b64encode(_CUSTOMER_KEY).decode(), "key-md5": md5_of(_CUSTOMER_KEY)}
    names = {f"{prefix}server-side-encryption-customer-{name}": value for name, value in values.items()}
    return names if version.has_customer_key else {}


def call(app: App, method: str, path: str, query: str = "", body: str = "", **options: Any) -> Reply:
    """Send a request that must succeed."""
    headers = {**options.pop("headers", {}), **({"content-md5": md5_of(body.encode())} if body else {})}
    reply = app.raw(method, path, query, headers=headers, body=body.encode(), **options)
    require(reply.status < 300, f"{method} {path}?{query} failed with {reply.status}: {reply.body[:300]!r}")
    return reply


def observe(app: App) -> dict[Name, Versions]:
    listed = {name: versions for bucket in BUCKETS for name, versions in list_versions(app, bucket).items()}
    with ThreadPoolExecutor(8) as threads:
        reads = {name: [threads.submit(_read, app, name, each) for each in listed[name]] for name in listed}
    seen = {name: tuple(read.result() for read in versions) for name, versions in reads.items()}
    _compare_listings(app, listed)
    return seen | {TABLE: (Version(note=snapshot_ids(load_table(app))),)}


def list_versions(app: App, bucket: str) -> dict[Name, Versions]:
    """Return the versions with the attributes that a listing has."""
    found: dict[Name, Versions] = {}
    markers = {"key-marker": "NextKeyMarker", "version-id-marker": "NextVersionIdMarker"}
    for entry in _entries(app, bucket, {"versions": ""}, markers):
        if entry.tag in ("Version", "DeleteMarker"):
            name = Name(bucket, entry.findtext("Key", ""))
            require((entry.findtext("IsLatest") == "true") == (name not in found), f"IsLatest is wrong for {name}.")
            version = Version(
                id=entry.findtext("VersionId", ""),
                etag=entry.findtext("ETag", ""),
                is_marker=entry.tag == "DeleteMarker",
                size=int(entry.findtext("Size", "0")),
                storage_class=entry.findtext("StorageClass", "STANDARD"),
            )
            found[name] = (*found.get(name, ()), version)
    return found


def load_table(app: App) -> Any:
    table = Catalog(app, LAKE).call("GET", ORDERS)
    call(app, "GET", path_of(table["metadata-location"]))
    return table


def snapshot_ids(table: Any) -> str:
    snapshots = sorted(table["metadata"].get("snapshots", []), key=lambda each: each["sequence-number"])
    return " ".join(str(each["snapshot-id"]) for each in snapshots)


def list_uploads(app: App) -> dict[str, Name]:
    """Return the keys of the open multipart uploads by their IDs."""
    return {
        upload.findtext("UploadId", ""): Name(bucket, upload.findtext("Key", ""))
        for bucket in BUCKETS
        for upload in call(app, "GET", f"/{bucket}", "uploads").xml.iter("Upload")
    }


def _entries(app: App, bucket: str, query: Mapping[str, str], markers: Mapping[str, str]) -> Iterator[Element]:
    query = {**query, "max-keys": str(_PAGE), "prefix": TABLE_FILES if bucket == LAKE else ""}
    while True:
        page = call(app, "GET", f"/{bucket}", urlencode(query)).xml
        yield from page
        if page.findtext("IsTruncated") != "true":
            return
        query |= {parameter: page.findtext(element, "") for parameter, element in markers.items()}


def _compare_listings(app: App, listed: State) -> None:
    """Require that ListObjectsV2 shows exactly the current versions, in order."""
    for bucket in BUCKETS:
        entries = _entries(app, bucket, {"list-type": "2"}, {"continuation-token": "NextContinuationToken"})
        found = [(each.findtext("Key"), each.findtext("ETag")) for each in entries if each.tag == "Contents"]
        expected = sorted(
            (name.key, each[0].etag) for name, each in listed.items() if name[0] == bucket and current(each)
        )
        require(found == expected, f"The two listings of {bucket} differ: {found} and {expected}")


def _read(app: App, name: Name, version: Version) -> Version:
    if version.is_marker:
        return version
    path, query = f"/{name.bucket}/{name.key}", f"versionId={version.id}"
    version = replace(version, has_customer_key=app.raw("HEAD", path, query).status == 400)
    try:
        reply: Reply | None = app.raw("GET", path, query, headers=key_headers(version))
    except http.client.IncompleteRead, ConnectionResetError:
        reply = None
    is_lost = reply is None or reply.status == 503
    if reply is None or is_lost:
        reply = call(app, "HEAD", path, query, headers=key_headers(version))
    headers = reply.headers
    require(reply.status == 200, f"GET {path}?{query} failed with {reply.status}: {reply.body[:300]!r}")
    require(headers["etag"] == version.etag, f"{path} has the ETag {headers['etag']}, but is listed as {version}.")
    has_tags = is_lost or "x-amz-tagging-count" in headers
    return replace(
        version,
        digest=digest_of(reply.body),
        note=headers.get("x-amz-meta-note", ""),
        tag=call(app, "GET", path, f"tagging&{query}").xml.findtext(".//Value", "") if has_tags else "",
        has_legal_hold=headers.get("x-amz-object-lock-legal-hold") == "ON",
        has_retention="x-amz-object-lock-mode" in headers,
        is_lost=is_lost,
    )
