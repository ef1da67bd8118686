"""Recognises IAM and STS requests and parses their parameters.

Both services share the S3 port, and a signed request names its service in the credential scope. Parameters arrive in
the query of a GET or POST, or in a form body. See
https://docs.aws.amazon.com/AWSEC2/latest/APIReference/Query-Requests.html.
"""

from __future__ import annotations

import re
from typing import Final

from s3gateway.http.errors import S3Error
from s3gateway.http.request import S3Request, parse_query

FORM: Final = b"application/x-www-form-urlencoded"
MAX_PARAMETERS: Final = 2_000

_SERVICE: Final = re.compile(rb"/(iam|sts)/aws4_request\b")
_PRESIGNED: Final = re.compile(rb"(?:^|&)X-Amz-Credential=[^&]*(?:/|%2F)(iam|sts)(?:/|%2F)aws4_request(?:&|$)", re.I)
_ACTION: Final = re.compile(rb"(?:^|&)Action=")


def service_of(request: S3Request) -> str:
    """Return the service of a request for `/`: "iam", "sts", or "" for S3.

    An unsigned call belongs to STS, since only its calls for web and LDAP identities need no signature.
    """
    if request.method not in ("GET", "POST"):
        return ""
    authorization, query = request.headers.get(b"authorization"), request.raw_query
    match = _PRESIGNED.search(query) if authorization is None else _SERVICE.search(authorization)
    if match is not None:
        return match[1].decode().lower()
    if authorization is not None or b"X-Amz-Credential=" in query:
        return ""
    is_form = request.headers.get(b"content-type", b"").lower().startswith(FORM)
    return "sts" if _ACTION.search(query) or (is_form and request.method == "POST" and not query) else ""


def parse_parameters(query: bytes, body: bytes) -> dict[str, str]:
    """Return the first value of each parameter in the body and query. Raises `S3Error` for invalid form encoding."""
    try:
        pairs = (*parse_query(body, MAX_PARAMETERS).pairs, *parse_query(query, MAX_PARAMETERS).pairs)
    except S3Error as error:
        raise S3Error("InvalidRequest", error.message) from None
    return dict(reversed(pairs))
