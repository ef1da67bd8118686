"""Parses and verifies Signature Version 2 presigned URLs (HMAC-SHA1), which boto3 still generates by default.

Version 2 does not sign the host, the body or newer query parameters. A request that uses an unsigned subresource is
rejected with an error that names it. See the section on query strings in "Signing and authenticating REST requests (AWS
signature version 2)" in the AWS S3 developer guide. docs/decisions explains why Version 2 is accepted.
"""

from __future__ import annotations

import base64
import hmac
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from itertools import product

from s3gateway.auth.presigned import hoisted_headers
from s3gateway.http.errors import S3Error
from s3gateway.http.percent import canonical_path, decode_query_component
from s3gateway.http.request import S3Request
from s3gateway.routing.table import OPERATIONS

SIGNED_PARAMETERS = frozenset(
    (
        "accelerate",
        "acl",
        "analytics",
        "cors",
        "defaultObjectAcl",
        "delete",
        "inventory",
        "lifecycle",
        "location",
        "logging",
        "metrics",
        "notification",
        "object-lock",
        "partNumber",
        "policy",
        "replication",
        "requestPayment",
        "response-cache-control",
        "response-content-disposition",
        "response-content-encoding",
        "response-content-language",
        "response-content-type",
        "response-expires",
        "restore",
        "select",
        "select-type",
        "storageClass",
        "tagging",
        "torrent",
        "uploadId",
        "uploads",
        "versionId",
        "versioning",
        "versions",
        "website",
    )
)
"""The query parameters that Version 2 signs, as listed in botocore."""

UNSIGNED_SUBRESOURCES = frozenset(row.subresource for row in OPERATIONS if row.subresource) - SIGNED_PARAMETERS
"""The subresources that Version 2 does not sign.

The holder of a URL could add or remove one to change the operation.
"""

_REQUIRED = ("AWSAccessKeyId", "Expires", "Signature")
_REQUIRED_NAMES = frozenset(name.lower() for name in _REQUIRED)
_AMZ_PREFIX = "x-amz-"
_HOISTED_HEADERS = frozenset(("content-md5", "content-type"))
_COVERED_HEADERS = frozenset(name.encode() for name in _HOISTED_HEADERS)
_NUMBER = re.compile(r"[0-9]{1,12}")


@dataclass(frozen=True, slots=True)
class ClaimV2:
    """A request's Version 2 signature, parsed but not yet verified."""

    access_key: str
    signature: str
    """The signature as sent. A valid one is 20 bytes in base64."""
    timestamp_candidates: tuple[str, ...]
    """The candidates for the signed time string, which is a URL's expiry time or a request's date."""
    moment: int
    """The expiry time or date in Unix seconds."""


def is_presigned_v2(request: S3Request) -> bool:
    """Return whether the query has a `Signature` or `AWSAccessKeyId` parameter, even if others are missing."""
    raw = request.raw_query
    if b"Signature=" not in raw and b"AWSAccessKeyId=" not in raw:
        return False
    return "Signature" in request.query or "AWSAccessKeyId" in request.query


def parse_presigned_v2(request: S3Request) -> ClaimV2:
    """Parse the Version 2 parameters of a URL.

    Raises AccessDenied if they are missing or malformed, and InvalidRequest for a subresource that Version 2 does not
    sign.
    """
    query = request.query
    if not all(query.get(name) for name in _REQUIRED):
        raise S3Error(
            "AccessDenied", "Query-string authentication requires the Signature, Expires and AWSAccessKeyId parameters"
        )
    expires = query.get("Expires")
    if _NUMBER.fullmatch(expires) is None:
        raise S3Error("AccessDenied", f"Invalid date (should be seconds since epoch): {expires}")
    reject_unsigned_subresources(request)
    # Some clients do not escape the plus signs in base64, which are then decoded as spaces.
    return ClaimV2(query.get("AWSAccessKeyId"), query.get("Signature").replace(" ", "+"), (expires,), int(expires))


def reject_unsigned_subresources(request: S3Request) -> None:
    """Raise InvalidRequest if the query has a subresource that Version 2 does not sign."""
    uncovered = UNSIGNED_SUBRESOURCES & request.query.names
    if uncovered:
        raise S3Error(
            "InvalidRequest",
            f"Signature Version 2 does not cover the parameter {min(uncovered)}. Please use AWS4-HMAC-SHA256.",
        )


def hoisted_headers_v2(request: S3Request) -> Mapping[bytes, bytes]:
    """Return the headers merged with those in a Version 2 query. `Expires` is the URL's expiry time, not a header."""
    return hoisted_headers(request, _COVERED_HEADERS, without=_REQUIRED_NAMES)


def verify_v2(request: S3Request, claim: ClaimV2, secret_key: str, virtual_bucket: str) -> None:
    """Verify that `claim` is a signature of `request` with `secret_key`.

    `virtual_bucket` is the bucket named by the Host header, or "". Raises SignatureDoesNotMatch with the computed
    string to sign.
    """
    headers = _signed_headers(request)
    kind = b"%b\n%b\n%b\n" % (
        request.method.encode(),
        headers.get(b"content-md5", b"").strip(),
        headers.get(b"content-type", b"").strip(),
    )
    amz_headers, queries = _amz_headers(headers), _signed_queries(request.raw_query)
    first = b""
    for path in _paths(request.raw_path, virtual_bucket):
        for moment, parameters in product(claim.timestamp_candidates, queries):
            text = b"%b%b\n%b%b%b" % (kind, moment.encode(), amz_headers, path, parameters)
            computed = base64.b64encode(hmac.digest(secret_key.encode(), text, "sha1"))
            if hmac.compare_digest(computed, claim.signature.encode()):
                return
            first = first or text
    raise S3Error(
        "SignatureDoesNotMatch",
        fields={
            "AWSAccessKeyId": claim.access_key,
            "StringToSign": first.decode("utf-8", "replace"),
            "SignatureProvided": claim.signature,
            "StringToSignBytes": first.hex(" "),
        },
    )


def _signed_headers(request: S3Request) -> Mapping[bytes, bytes]:
    """Return the headers merged with those that the signer moved into the query. Actual headers take precedence."""
    headers = dict(request.headers)
    for name, value in request.query.pairs:
        lower = name.lower()
        if lower.startswith(_AMZ_PREFIX) or lower in _HOISTED_HEADERS:
            headers.setdefault(lower.encode(), value.encode())
    return headers


def _amz_headers(headers: Mapping[bytes, bytes]) -> bytes:
    prefix = _AMZ_PREFIX.encode()
    return b"".join(b"%b:%b\n" % (name, headers[name].strip()) for name in sorted(headers) if name.startswith(prefix))


def _signed_queries(raw_query: bytes) -> list[bytes]:
    """Return the canonical queries that the client may have signed, such as `?acl&versionId=1`.

    Parameters are sorted by name, values are decoded, and a name without `=` stays bare. minio-go sends `?acl=` but
    signs `?acl`, which has the same meaning.
    """
    items = []
    for item in raw_query.split(b"&"):
        name, equals, value = item.partition(b"=")
        decoded = decode_query_component(name)
        if decoded in SIGNED_PARAMETERS:
            items.append((decoded, equals + decode_query_component(value).encode()))
    items.sort(key=lambda pair: pair[0])
    as_sent = b"&".join(name.encode() + rest for name, rest in items)
    bare = b"&".join(name.encode() + (b"" if rest == b"=" else rest) for name, rest in items)
    return [b"?" + query for query in dict.fromkeys((as_sent, bare))] if items else [b""]


def _paths(raw_path: bytes, virtual_bucket: str) -> Iterator[bytes]:
    """Yield the equivalent bucket-qualified paths that the client may have signed, as sent and in S3's encoding.

    A path that names only a bucket is usually signed with a trailing slash, but often sent without one.
    """
    prefix = f"/{virtual_bucket}".encode() if virtual_bucket else b""
    if not prefix and raw_path.count(b"/") == 1 and raw_path != b"/":
        yield raw_path + b"/"
    yield prefix + raw_path
    canonical = canonical_path(raw_path)
    if canonical != raw_path:
        yield prefix + canonical
