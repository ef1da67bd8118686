"""Recognises S3 Control requests, which share S3's endpoint and signature, and extracts their bucket.

Their paths start with an API version and end with an ARN. SDKs put the account ID before the host name and in a header.
That header distinguishes them from requests to a bucket that is named like the version. See
https://docs.aws.amazon.com/AmazonS3/latest/API/API_control_ListTagsForResource.html.
"""

from __future__ import annotations

import re
from typing import Final

from s3gateway.http.errors import invalid_argument, not_implemented
from s3gateway.http.percent import decode
from s3gateway.http.request import S3Request, header_text
from s3gateway.routing.addressing import check_bucket_name

NAMESPACE: Final = "http://awss3control.amazonaws.com/doc/2018-08-20/"

_ACCOUNT: Final = b"x-amz-account-id"
_VERSION: Final = b"/v20180820/"
_TAGS: Final = b"/v20180820/tags/"
_ARN: Final = re.compile(r"arn:[a-z-]+:s3:[^:/]*:[^:/]*:(?P<name>.+)", re.ASCII | re.DOTALL)


def is_control_request(request: S3Request) -> bool:
    return request.raw_path.startswith(_VERSION) and _ACCOUNT in request.headers


def control_request_bucket(request: S3Request) -> str:
    """Return the bucket named by a tagging request. Raises `S3Error` for any other operation or resource."""
    if not request.raw_path.startswith(_TAGS):
        raise not_implemented(f"S3 Control's {request.method} {header_text(request.raw_path)}")
    arn = decode(request.raw_path.removeprefix(_TAGS))
    match = _ARN.fullmatch(arn)
    if match is None:
        raise invalid_argument("resourceArn", arn, "The ARN is not well formed: arn:aws:s3:::<bucket> is meant.")
    name = match["name"].removeprefix("bucket/")
    if "/" in name:
        raise not_implemented(f"Tags of another resource than a bucket ({arn})")
    return check_bucket_name(name)
