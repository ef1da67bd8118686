"""Tests whether the access key of a backup place can destroy backups, by trying to destroy an empty object there."""

from __future__ import annotations

import secrets
from collections.abc import Mapping
from contextlib import suppress
from typing import Final

from anvil.s3.client import ObjectPath, S3Client
from anvil.s3.connection import BufferedResponse
from anvil.s3.errors import S3ResponseError
from anvil.s3.protocol import content_md5

_VERSION_HEADER: Final = "x-amz-version-id"
_REFUSALS: Final = (400, 403, 405, 501)
"""The statuses of a refused deletion. MinIO answers with 400 for object lock, and Anvil with 501 for a purge."""


def find_deletion_risk(store: S3Client, folder: ObjectPath) -> str | None:
    """Return sentences that say how the key can destroy backups and what to do, or None. Raises `CommandFailed`."""
    probe = ObjectPath(folder.bucket, f"{folder.key}deletion-test-{secrets.token_hex(8)}")
    version = probe._replace(version=store.put(probe, b"", 0, content_md5(b"")).header(_VERSION_HEADER))
    deletion = _try_delete(store, probe)
    if version.version in ("", "null") or not _keeps_version(store, version, deletion):
        return "The bucket keeps no versions. Enable versioning, and deny the key s3:DeleteObjectVersion."
    may_delete = _try_delete(store, version) is not None
    # A retention protects the new version only for a time. It never protects a marker, which shows the key's rights.
    marker = deletion.header(_VERSION_HEADER) if deletion else ""
    if marker and _try_delete(store, probe._replace(version=marker)) and not may_delete:
        may_delete = True
        _try_delete(store, probe)
    if may_delete:
        return "It may delete versions. Deny it s3:DeleteObjectVersion."
    if _try_delete(store, probe, {"x-minio-force-delete": "true"}):
        with suppress(S3ResponseError):  # Other stores may ignore the header, and not let the key read versions.
            if store.find(version) is None:
                return (
                    "The store lets it purge all versions despite a Deny of s3:DeleteObjectVersion. Use a bucket "
                    "that has object lock enabled."
                )
    return None


def _keeps_version(store: S3Client, version: ObjectPath, deletion: BufferedResponse | None) -> bool:
    """Return whether the empty `version` outlasts its key's `deletion`, or an overwrite if that was refused.

    A version ID alone proves nothing, because R2 and Garage give one to every object and keep no versions.
    """
    if deletion is not None:
        return deletion.header("x-amz-delete-marker").lower() == "true"
    try:
        store.put(version._replace(version=""), b"x", 1, content_md5(b"x"))
        return store.head(version)[0].size == 0
    except S3ResponseError as error:
        return error.http_status == 403  # The key may not overwrite objects, or may not read versions.


def _try_delete(
    store: S3Client, place: ObjectPath, headers: Mapping[str, str] | None = None
) -> BufferedResponse | None:
    """Return the response to a deletion, or None if the store refuses it."""
    try:
        return store.connection.request("DELETE", f"/{place}", place.query, headers=headers)
    except S3ResponseError as error:
        if error.http_status not in _REFUSALS:
            raise
        return None
