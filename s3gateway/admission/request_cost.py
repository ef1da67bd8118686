"""Classifies requests for fair scheduling."""

from __future__ import annotations

from collections.abc import Hashable
from typing import Final

from s3gateway.http.request import S3Request

COSTLY_OPERATIONS: Final = frozenset(
    {
        "DeleteObjects",
        "ListBuckets",
        "ListMultipartUploads",
        "ListObjects",
        "ListObjectsV2",
        "ListObjectVersions",
        "ListParts",
        "SearchObjects",
    }
)
"""The operations that can handle thousands of rows. Even a listing of one key may skip any number of delete markers."""


def request_kind(operation: str, bucket: str, request: S3Request) -> Hashable:
    """Return a value that is equal for requests of similar cost, so that an app's short listings pass its long ones."""
    if operation not in COSTLY_OPERATIONS:
        return operation
    return operation, bucket, request.query.find("max-keys"), bool(request.query.find("delimiter"))
