"""Makes an old version current by copying it, with the attributes that a plain copy would lose."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Final
from urllib.parse import quote, urlencode

from anvil.s3 import protocol
from anvil.s3.bucket_requests import BucketRequests
from anvil.s3.errors import CommandFailed, FatalError, S3ResponseError
from anvil.s3.protocol import CONTENT_HEADERS, LINK_HEADER, MAX_COPY_BYTES

_STORAGE_HEADERS: Final = (
    "expires",
    "x-amz-storage-class",
    "x-amz-website-redirect-location",
    "x-amz-server-side-encryption",
    "x-amz-server-side-encryption-aws-kms-key-id",
)


def storage_headers(found: Mapping[str, str]) -> dict[str, str]:
    """Return those headers of a HEAD response that a copy keeps only if they are sent again."""
    return {name: found[name] for name in _STORAGE_HEADERS if name in found}


def acl_headers(objects: BucketRequests, key: str, version: str = "") -> dict[str, str]:
    """Return the headers that give a copy the object's ACL. Without them a copy is private."""
    query = {"acl": "", "versionId": version} if version else {"acl": ""}
    try:
        return protocol.read_acl_headers(objects.send("GET", key, query, {"x-anvil-stored-acl": "1"}).body)
    except S3ResponseError as error:
        if error.code in ("NoSuchKey", "NotImplemented") and version:
            return {}  # MinIO has no ACLs, and looks up the current version instead of the requested one.
        if error.http_status != 403 or isinstance(error, FatalError):
            raise
        action = "s3:GetObjectVersionAcl" if version else "s3:GetObjectAcl"
        reason = f"Nothing was changed: to keep the object's ACL, this identity needs {action}."
        raise S3ResponseError(403, error.code, reason) from None


def restore_version(
    objects: BucketRequests, key: str, version: str, *, is_empty: bool, conditions: Mapping[str, str]
) -> None:
    """Copy a version onto its key if the current version meets `conditions`. A link is restored as a link.

    `is_empty` must come from a listing, because HEAD describes a link's target.
    """
    found = _head(objects, key, version)
    acl = acl_headers(objects, key, version)
    if is_empty and LINK_HEADER in found:
        link = {LINK_HEADER: found[LINK_HEADER], **tag_headers(objects, key, version)}
        objects.send("PUT", key, {}, {**link, **acl, **conditions, **protocol.content_md5(b"")})
    elif int(found.get("content-length", 0)) <= MAX_COPY_BYTES:
        source = protocol.copy_source_headers(objects.bucket, key, version)
        objects.send("PUT", key, {}, {**storage_headers(found), **acl, **source, **conditions})
    else:
        headers = storage_headers(found) | metadata_headers(found) | acl | tag_headers(objects, key, version)
        upload = {
            "uploadId": protocol.read_write_result(objects.send("POST", key, {"uploads": ""}, headers).body).upload_id
        }
        try:
            body = _copy_parts(objects, key, version, int(found["content-length"]), upload)
            objects.send("POST", key, upload, conditions, body)
        except BaseException:
            with suppress(CommandFailed):
                objects.send("DELETE", key, upload)
            raise


def version_attributes(objects: BucketRequests, key: str, version: str) -> dict[str, str]:
    """Return the metadata, tags and ACL, in which two versions with the same content can differ."""
    return (
        metadata_headers(_head(objects, key, version))
        | tag_headers(objects, key, version)
        | acl_headers(objects, key, version)
    )


def _head(objects: BucketRequests, key: str, version: str) -> Mapping[str, str]:
    try:
        return objects.send("HEAD", key, {"versionId": version}).headers
    except S3ResponseError as error:
        reason = {
            400: "The version cannot be read. If it is encrypted with SSE-C, copy it with its key.",
            403: "Access to the version is denied. Reading it needs s3:GetObjectVersion.",
            404: "The version no longer exists, or is a link whose target must be restored first.",
        }.get(error.http_status)
        if reason is None or isinstance(error, FatalError):
            raise
        raise S3ResponseError(error.http_status, error.code, reason) from None


def _copy_parts(objects: BucketRequests, key: str, version: str, size: int, upload: Mapping[str, str]) -> bytes:
    """Copy a version with its original part sizes, to keep its ETag. Return the body that completes the upload."""
    source = protocol.copy_source_headers(objects.bucket, key, version)
    parts: list[tuple[int, str, Mapping[str, str]]] = []
    start = 0
    while start < size:
        number = {"partNumber": str(len(parts) + 1)}
        length = int(objects.send("HEAD", key, {"versionId": version, **number}).headers["content-length"])
        span = {"x-amz-copy-source-range": f"bytes={start}-{start + length - 1}"}
        result = protocol.read_write_result(objects.send("PUT", key, {**upload, **number}, source | span).body)
        parts.append((len(parts) + 1, result.etag, {}))
        start += length
    return protocol.complete_upload_body(parts)


def metadata_headers(found: Mapping[str, str]) -> dict[str, str]:
    return {name: value for name, value in found.items() if name in CONTENT_HEADERS or name.startswith("x-amz-meta-")}


def tag_headers(objects: BucketRequests, key: str, version: str = "") -> dict[str, str]:
    query = {"tagging": "", "versionId": version} if version else {"tagging": ""}
    tags = protocol.read_tags(objects.send("GET", key, query).body)
    return {"x-amz-tagging": urlencode(sorted(tags.items()), quote_via=quote)} if tags else {}
