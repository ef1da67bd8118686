"""Parses the credential scope, signed header list and dates, which header and query signatures share.

Clients repeat the same scope and header list for hours, and the same date for a second, so small bounded caches avoid
nearly all parsing.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from datetime import UTC, datetime
from email.utils import parsedate_to_datetime

from s3gateway.auth.sigv4 import CredentialScope, SignedHeaders
from s3gateway.http.errors import S3Error
from s3gateway.http.memo import Memo

_AMZ_DATE = re.compile(r"(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z", re.ASCII)
_AMZ_PREFIX = b"x-amz-"


def _parse_scope(raw: bytes) -> CredentialScope | None:
    try:
        parts = raw.decode().rsplit("/", 4)
    except UnicodeDecodeError:
        return None
    if len(parts) != 5:
        return None
    access_key, date, region, service, terminator = parts
    if not all((access_key, date, service, terminator)):
        return None  # Only the region may be empty; some SDKs sign that way.
    return CredentialScope(access_key, date, region, service, terminator, "/".join(parts[1:]))


def _parse_signed_headers(raw: bytes) -> SignedHeaders | None:
    names = tuple(raw.split(b";"))
    if not raw or not all(names) or raw != raw.lower():
        return None
    return SignedHeaders(raw, names, frozenset(names))


def _parse_amz_date(text: str) -> float | None:
    match = _AMZ_DATE.fullmatch(text)
    if match is None:
        return None
    try:
        return datetime(*map(int, match.groups()), tzinfo=UTC).timestamp()  # type: ignore[misc, arg-type]
    except ValueError:
        return None


credential_scope: Memo[bytes, CredentialScope | None] = Memo(_parse_scope)
"""Maps a raw credential to its parsed scope, or to None if it is malformed."""
signed_headers: Memo[bytes, SignedHeaders | None] = Memo(_parse_signed_headers)
amz_date_seconds: Memo[str, float | None] = Memo(_parse_amz_date)
"""Maps a timestamp such as `20130524T000000Z` to Unix seconds, or to None if it is malformed."""


def http_date_to_amz(text: str) -> str | None:
    """Convert a `Date` header to the ISO 8601 basic format used for signing, or return None if it is invalid."""
    if _AMZ_DATE.fullmatch(text):
        return text
    try:
        moment = parsedate_to_datetime(text)
        if moment.tzinfo is None:
            moment = moment.replace(tzinfo=UTC)
        return moment.astimezone(UTC).strftime("%Y%m%dT%H%M%SZ")
    except ValueError, TypeError, IndexError, OverflowError:
        return None


def require_signed(names: Iterable[bytes], signed: SignedHeaders) -> None:
    """Raise AccessDenied unless Host and all x-amz-* headers in the request are signed.

    The payload hash header is exempt, because the signature always covers its value.
    """
    known = signed.known
    missing = [
        name for name in names if name.startswith(_AMZ_PREFIX) and name not in known and name != b"x-amz-content-sha256"
    ]
    if b"host" not in known:
        missing.append(b"host")
    if missing:
        raise S3Error(
            "AccessDenied",
            "There were headers present in the request which were not signed",
            fields={"HeadersNotSigned": ", ".join(name.decode("latin-1") for name in missing)},
        )
