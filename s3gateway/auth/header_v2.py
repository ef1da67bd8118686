"""Parses the Signature Version 2 header, `Authorization: AWS key:signature`, for clients configured to use it.

The string to sign is the same as for a presigned URL, except that the date replaces the expiry time. See "Signing and
authenticating REST requests (AWS signature version 2)" in the AWS S3 developer guide.
"""

from __future__ import annotations

from email.utils import parsedate_to_datetime
from typing import Final

from s3gateway.auth.presigned_v2 import ClaimV2, reject_unsigned_subresources
from s3gateway.http.errors import S3Error, invalid_argument
from s3gateway.http.request import S3Request

SCHEME: Final = b"AWS "


def parse_header_v2(request: S3Request, authorization: bytes) -> ClaimV2:
    """Parse the header into a claim whose `moment` is the signing time.

    Raises InvalidArgument or AccessDenied for malformed input, and InvalidRequest for a subresource that Version 2 does
    not sign.
    """
    access_key, colon, signature = authorization.removeprefix(SCHEME).strip().decode("latin-1").rpartition(":")
    if not colon or not access_key or not signature:
        raise invalid_argument(
            "Authorization", "AWS", "AWS authorization header is invalid. Expected AwsAccessKeyId:signature"
        )
    reject_unsigned_subresources(request)
    amz_date = request.header(b"x-amz-date")
    date = request.header(b"date") if amz_date is None else amz_date
    # If x-amz-date is present, Date is signed as empty, but botocore signs its value anyway.
    texts = (date or "",) if amz_date is None else ("", request.header(b"date") or "")
    return ClaimV2(access_key, signature, texts, _seconds(date or ""))


def _seconds(date: str) -> int:
    try:
        seconds = int(parsedate_to_datetime(date).timestamp())
    except ValueError, TypeError, IndexError, OverflowError:
        seconds = -1
    if seconds < 0:
        raise S3Error("AccessDenied", "AWS authentication requires a valid Date or x-amz-date header")
    return seconds
