"""Builds request messages from the arguments of the clients' methods."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from anvil.client import protocol as pb
from anvil.client.values import Lease


def put_header(
    bucket: str,
    key: str,
    *,
    if_absent: bool,
    if_etag: str,
    if_version_id: str,
    if_metadata: Mapping[str, str] | None,
    lease: Lease | None,
    idempotency_key: str,
    sha256: bytes,
    content_type: str,
    content_encoding: str,
    content_disposition: str,
    content_language: str,
    cache_control: str,
    metadata: Mapping[str, str] | None,
    tags: Mapping[str, str] | None,
    storage_class: str,
) -> pb.PutObjectHeader:
    return pb.PutObjectHeader(
        bucket=bucket,
        key=key,
        headers=pb.Headers(
            content_type=content_type,
            content_encoding=content_encoding,
            content_disposition=content_disposition,
            content_language=content_language,
            cache_control=cache_control,
        ),
        metadata=metadata,
        tags=tags,
        storage_class=storage_class,
        sha256=sha256,
        idempotency_key=idempotency_key,
        conditions=_conditions(if_absent, if_etag, if_version_id, if_metadata, lease),
    )


def get_request(
    bucket: str, key: str, *, offset: int, length: int | None, version_id: str, if_etag: str
) -> pb.GetObjectRequest:
    """Build a GetObject request.

    Raises `ValueError` if `length` is below 1, because the protocol treats 0 as the rest of the object.
    """
    if length is not None and length < 1:
        raise ValueError(f"length = {length}: ask for at least one byte")
    return pb.GetObjectRequest(
        bucket=bucket, key=key, offset=offset, length=length or 0, version_id=version_id, if_etag=_unquote_etag(if_etag)
    )


def copy_request(
    source: tuple[str, str, str],
    bucket: str,
    key: str,
    *,
    if_source_etag: str,
    if_absent: bool,
    if_etag: str,
    lease: Lease | None,
    storage_class: str,
) -> pb.CopyObjectRequest:
    """Build a CopyObject request. `source` is a tuple of bucket, key and version ID."""
    source_bucket, source_key, source_version_id = source
    return pb.CopyObjectRequest(
        source_bucket=source_bucket,
        source_key=source_key,
        source_version_id=source_version_id,
        if_source_etag=_unquote_etag(if_source_etag),
        bucket=bucket,
        key=key,
        conditions=_conditions(if_absent, if_etag, lease=lease),
        storage_class=storage_class,
    )


def link_request(
    bucket: str, key: str, target_key: str, *, target_version_id: str, if_absent: bool
) -> pb.CreateLinkRequest:
    return pb.CreateLinkRequest(
        bucket=bucket, key=key, target_key=target_key, target_version_id=target_version_id, if_absent=if_absent
    )


def delete_request(  # noqa: PLR0917
    bucket: str,
    key: str,
    version_id: str,
    if_etag: str,
    if_metadata: Mapping[str, str] | None,
    lease: Lease | None,
) -> pb.DeleteObjectRequest:
    conditions = _conditions(etag=if_etag, metadata=if_metadata, lease=lease)
    return pb.DeleteObjectRequest(bucket=bucket, key=key, version_id=version_id, conditions=conditions)


def watch_request(
    bucket: str, prefix: str, *, suffix: str, events: Sequence[str], after: str, initial: bool
) -> pb.WatchRequest:
    if after and initial:
        raise ValueError("give either after, to go on behind a token, or initial, to begin with what there is")
    return pb.WatchRequest(bucket=bucket, prefix=prefix, suffix=suffix, events=events, after=after, initial=initial)


def fence(lease: Lease) -> pb.Fence:
    return pb.Fence(lease=lease.name, token=lease.token)


def _conditions(
    absent: bool = False,
    etag: str = "",
    version_id: str = "",
    metadata: Mapping[str, str] | None = None,
    lease: Lease | None = None,
) -> pb.Conditions | None:
    """Build the conditions of a write. Return None if there are none, which marks the operation as safe to retry."""
    if not (absent or etag or version_id or metadata or lease):
        return None
    return pb.Conditions(
        absent=absent,
        etag=_unquote_etag(etag),
        version_id=version_id,
        metadata=metadata,
        fence=fence(lease) if lease else None,
    )


def _unquote_etag(etag: str) -> str:
    """Strip the quotes that S3 clients include in an ETag."""
    return etag.strip('"')
