"""Parses Signature Version 4 presigned URLs, which are valid for up to seven days."""

from __future__ import annotations

import re
from collections.abc import Container, Mapping

from anvil.s3.signature import ALGORITHM
from s3gateway.auth.claims import amz_date_seconds, credential_scope, require_signed, signed_headers
from s3gateway.auth.payload import PayloadKind
from s3gateway.auth.sigv4 import SignatureClaim
from s3gateway.http.errors import S3Error
from s3gateway.http.request import S3Request

_EXPIRES = "X-Amz-Expires"
_REQUIRED = (
    "X-Amz-Algorithm",
    "X-Amz-Credential",
    "X-Amz-Signature",
    "X-Amz-Date",
    "X-Amz-SignedHeaders",
    _EXPIRES,
)
_AUTHENTICATION = frozenset(name.lower() for name in (*_REQUIRED, "X-Amz-Security-Token", "X-Amz-Content-Sha256"))
_NOT_HOISTED = ("x-amz-checksum-", "x-amz-sdk-")
_RESTRICTIVE = frozenset(("if-match", "if-none-match", "if-modified-since", "if-unmodified-since", "range"))
"""The query parameters that restrict a request. An unsigned header of the same name cannot override them."""
_DESCRIPTIVE = frozenset(
    ("cache-control", "content-disposition", "content-encoding", "content-language", "content-type", "expires")
)
"""The query parameters that describe the object. A header of the same name takes precedence."""
_MD5 = "content-md5"
_EMPTY_MD5 = "1B2M2Y8AsgTpgAmY7PhCfg=="
_NUMBER = re.compile(r"-?[0-9]{1,18}")


def is_presigned(request: S3Request) -> bool:
    """Return whether the query has a SigV4 signature, algorithm or credential parameter."""
    if b"X-Amz-" not in request.raw_query:
        return False
    query = request.query
    return "X-Amz-Signature" in query or "X-Amz-Algorithm" in query or "X-Amz-Credential" in query


def parse_presigned(request: S3Request, max_expires_seconds: int, default_expires: str = "") -> SignatureClaim:
    """Parse the signature parameters of a URL. Raises AuthorizationQueryParametersError with the reason.

    `default_expires` is the default lifetime in seconds. If it is "", `X-Amz-Expires` is required.
    """
    query = request.query
    if not all(name in query or (default_expires and name == _EXPIRES) for name in _REQUIRED):
        raise query_parameters_error(
            "Query-string authentication version 4 requires the X-Amz-Algorithm, X-Amz-Credential, X-Amz-Signature, "
            "X-Amz-Date, X-Amz-SignedHeaders, and X-Amz-Expires parameters."
        )
    if query.get("X-Amz-Algorithm") != ALGORITHM:
        raise query_parameters_error(f'X-Amz-Algorithm only supports "{ALGORITHM}"')
    scope = credential_scope[query.get("X-Amz-Credential").encode()]
    if scope is None:
        raise query_parameters_error(
            "Error parsing the X-Amz-Credential parameter; the Credential is mal-formed; expecting "
            '"<YOUR-AKID>/YYYYMMDD/REGION/SERVICE/aws4_request".'
        )
    headers = signed_headers[query.get("X-Amz-SignedHeaders").encode()]
    if headers is None:
        raise query_parameters_error("X-Amz-SignedHeaders must be a list of lower-case header names.")
    amz_date = query.get("X-Amz-Date")
    signed_at = amz_date_seconds[amz_date]
    if signed_at is None:
        raise query_parameters_error("X-Amz-Date must be in the ISO8601 Long Format \"yyyyMMdd'T'HHmmss'Z'\"")
    expires_seconds = _expires(query.get(_EXPIRES, default_expires), max_expires_seconds)
    require_signed(request.headers, headers)
    declared = query.get("X-Amz-Content-Sha256").encode() or request.headers.get(b"x-amz-content-sha256", b"").strip()
    return SignatureClaim(
        scope=scope,
        signed_headers=headers,
        signature=query.get("X-Amz-Signature"),
        amz_date=amz_date,
        signed_at=signed_at,
        payload_hash=declared or PayloadKind.UNSIGNED.value.encode(),
        query=without_signature(request.raw_query),
        expires_seconds=expires_seconds,
    )


def without_signature(raw_query: bytes) -> bytes:
    return b"&".join(item for item in raw_query.split(b"&") if not item.startswith(b"X-Amz-Signature="))


def hoisted_headers(
    request: S3Request, signed: Container[bytes], *, without: Container[str] = ()
) -> Mapping[bytes, bytes]:
    """Return the request's headers merged with those that the signer moved into the query string.

    S3 treats parameters such as If-None-Match, Content-Type, x-amz-acl and x-amz-meta-* as headers. It ignores
    checksums, because a signer that has no body yet adds the checksum of an empty one. `signed` holds the headers that
    the signature covers. `without` holds lowercase names that have another meaning in this query.
    """
    headers = dict(request.headers)
    for name, value in request.query.pairs:
        lower = name.lower()
        if lower in without:
            continue
        if lower in _RESTRICTIVE or (lower == _MD5 and value != _EMPTY_MD5):
            if lower.encode() not in signed or lower.encode() not in headers:
                headers[lower.encode()] = value.encode()
        elif lower in _DESCRIPTIVE or (
            lower.startswith("x-amz-") and lower not in _AUTHENTICATION and not lower.startswith(_NOT_HOISTED)
        ):
            headers.setdefault(lower.encode(), value.encode())
    return headers


def query_parameters_error(message: str, **fields: str) -> S3Error:
    return S3Error("AuthorizationQueryParametersError", message, fields=fields)


def _expires(text: str, limit_seconds: int) -> int:
    if _NUMBER.fullmatch(text) is None:
        raise query_parameters_error("X-Amz-Expires should be a number")
    seconds = int(text)
    if seconds < 0:
        raise query_parameters_error("X-Amz-Expires must be non-negative")
    if seconds > limit_seconds:
        raise query_parameters_error(
            "X-Amz-Expires must be less than a week (in seconds); that is, the given X-Amz-Expires must be less than "
            f"{limit_seconds} seconds"
        )
    return seconds
