"""Finds the access key that a request names, whether or not its signature is valid."""

from __future__ import annotations

import re
from typing import Final

from s3gateway.http.errors import S3Error
from s3gateway.http.request import S3Request, header_text

_IN_HEADER: Final = re.compile(rb"Credential=([^/,\s]+)|^AWS ([^:]+):")


def attempted_key(request: S3Request) -> str:
    """Return the unverified access key in the Authorization header or the presigned URL, or ""."""
    if match := _IN_HEADER.search(request.headers.get(b"authorization", b"")):
        return header_text(match[1] or match[2])
    try:
        return request.query.get("X-Amz-Credential").partition("/")[0] or request.query.get("AWSAccessKeyId")
    except S3Error:
        return ""
