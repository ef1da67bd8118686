"""Parses and formats S3 header values: dates, user metadata, version IDs and content headers."""

from __future__ import annotations

import base64
import re
from collections.abc import Iterable, Mapping
from datetime import UTC, datetime
from email.errors import MessageError
from email.header import decode_header
from email.utils import formatdate, parsedate_to_datetime
from functools import lru_cache
from typing import Final

from dataplane.contracts.objects import NO_HEADERS, NULL_VERSION, ObjectHeaders
from dataplane.errors import MetadataTooLarge
from s3gateway.http.errors import S3Error, invalid_argument
from s3gateway.http.request import S3Request, header_text

Header = tuple[bytes, bytes]

USER_METADATA_PREFIX: Final = b"x-amz-meta-"
_USER_METADATA_PREFIX_BYTES: Final = len(USER_METADATA_PREFIX)

EXTRACT_METADATA: Final = "snowball-auto-extract"
"""The metadata name that makes PutObject unpack an archive if its value is `true`. It is not stored in that case."""
_TOKEN: Final = re.compile(rb"[!#$%&'*+\-.^_`|~0-9A-Za-z]+")

_CONTENT_HEADERS: Final = (
    (b"content-type", "content_type"),
    (b"content-encoding", "content_encoding"),
    (b"content-disposition", "content_disposition"),
    (b"content-language", "content_language"),
    (b"cache-control", "cache_control"),
    (b"expires", "expires"),
    (b"x-amz-website-redirect-location", "website_redirect"),
)

DEFAULT_CONTENT_TYPE: Final = "binary/octet-stream"
"""The content type that S3 reports for an object stored without one."""

_DEFAULT_CONTENT_TYPE_HEADER: Final = (b"content-type", DEFAULT_CONTENT_TYPE.encode())
DEFAULT_CONTENT_TYPE_LINES: Final = (_DEFAULT_CONTENT_TYPE_HEADER,)

_ENCODED_WORDS: Final = re.compile(
    r"=\?[A-Za-z0-9_-]+\?[bBqQ]\?[!->@-~]*\?=(?: +=\?[A-Za-z0-9_-]+\?[bBqQ]\?[!->@-~]*\?=)*"
)
_CHARSETS: Final = frozenset(
    ("utf-8", "utf8", "us-ascii", "ascii", "iso-8859-1", "latin-1", "latin1", "iso-8859-15", "windows-1252")
)
"""The charsets accepted in RFC 2047 encoded words.

Some of Python's other codecs run their own algorithms (punycode) or produce lone surrogates (utf-7).
"""
_NON_PRINTABLE: Final = re.compile(r"[^\x20-\x7e]")
_CONTROL: Final = re.compile(r"[\x00-\x08\x0a-\x1f\x7f]")
_ISO_DATE: Final = re.compile(r"\d{4}-\d{2}-\d{2}T")


@lru_cache(maxsize=4096)
def _http_date_of(epoch_seconds: int) -> bytes:
    return formatdate(epoch_seconds, usegmt=True).encode()


def http_date(moment: datetime) -> bytes:
    """Format an HTTP date such as `Fri, 20 Nov 2026 07:00:00 GMT`, truncating fractions of a second."""
    return _http_date_of(int(moment.timestamp()))


def iso_date(moment: datetime) -> str:
    """Format a timestamp for an S3 XML document, such as `2026-11-20T07:00:00.000Z`."""
    utc = moment.astimezone(UTC)
    return f"{utc:%Y-%m-%dT%H:%M:%S}.{utc.microsecond // 1000:03d}Z"


@lru_cache(maxsize=4096)
def _iso_date_of(epoch_seconds: int) -> str:
    return f"{datetime.fromtimestamp(epoch_seconds, UTC):%Y-%m-%dT%H:%M:%S}.000Z"


def last_modified_text(moment: datetime) -> str:
    """Format a modification time for an XML document, truncated to seconds to match the Last-Modified header."""
    return _iso_date_of(int(moment.timestamp()))


def parse_http_date(value: str) -> datetime | None:
    """Parse a date in any RFC 9110 format or in ISO 8601, or return None if it is invalid."""
    try:
        moment = datetime.fromisoformat(value) if _ISO_DATE.match(value) else parsedate_to_datetime(value)
        return moment.replace(tzinfo=UTC) if moment.tzinfo is None else moment.astimezone(UTC)
    except ValueError, TypeError, IndexError, OverflowError:
        return None


def version_header(version_id: str) -> bytes:
    return b"null" if version_id == NULL_VERSION else version_id.encode()


def version_text(version_id: str) -> str:
    return "null" if version_id == NULL_VERSION else version_id


def requested_version(request: S3Request) -> str | None:
    """Return the query's `versionId` in its stored form, or None if the query has none."""
    query = request.query
    return parse_version_id(query.get("versionId")) if "versionId" in query else None


def parse_version_id(value: str) -> str:
    """Convert a client's version ID, which may be `null`, to its stored form. As in S3, an empty ID is rejected."""
    if not value:
        raise invalid_argument("versionId", "", "Version id cannot be the empty string")
    return NULL_VERSION if value == "null" else value


def check_header_size(headers: Mapping[bytes, bytes], limit_bytes: int) -> None:
    """Raise RequestHeaderSectionTooLarge if the names and values together exceed the limit."""
    size_bytes = sum(map(len, headers)) + sum(map(len, headers.values()))
    if size_bytes > limit_bytes:
        fields = {"MaxSizeAllowed": str(limit_bytes), "Size": str(size_bytes)}
        raise S3Error("RequestHeaderSectionTooLarge", fields=fields)


def etag_header(etag: str) -> bytes:
    return b'"%b"' % etag.encode()


# ---------------------------------------------------------------- user metadata


def user_metadata(headers: Mapping[bytes, bytes], limit_bytes: int) -> dict[str, str]:
    """Return the `x-amz-meta-*` headers without their prefix, decoding RFC 2047 words as S3 does.

    Raises `MetadataTooLarge` if the names and values exceed `limit_bytes` in UTF-8, and InvalidArgument for an invalid
    name or for a request to unpack an archive, which is never an object's metadata.
    """
    found: dict[str, str] = {}
    for name, raw in headers.items():
        if name.startswith(USER_METADATA_PREFIX):
            value = header_text(raw)
            found[_metadata_name(name)] = decode_rfc2047(value) if "=?" in value else value
    if EXTRACT_METADATA in found and found[EXTRACT_METADATA].strip().lower() == "true":
        raise invalid_argument(
            f"x-amz-meta-{EXTRACT_METADATA}",
            found[EXTRACT_METADATA],
            "Only a single PutObject unpacks an archive. Send it with `aws s3api put-object`, or remove the metadata "
            f"'{EXTRACT_METADATA}' to store the archive itself.",
        )
    size = len("".join((*found, *found.values())).encode())
    if size > limit_bytes:
        raise MetadataTooLarge(size, limit_bytes)
    return found


@lru_cache(maxsize=512)
def _metadata_name(header: bytes) -> str:
    """Validate a metadata header name and strip its prefix. It is cached because similar objects share names."""
    if _TOKEN.fullmatch(header) is None:  # Forms, archives and query strings can carry any name.
        name = header_text(header)[:256]
        raise invalid_argument(name, "", f"The metadata name {name!r} is not a valid name of an HTTP header.")
    return header_text(header[_USER_METADATA_PREFIX_BYTES:])


def decode_rfc2047(value: str) -> str:
    """Decode a value that consists only of RFC 2047 encoded words. Return other or malformed values unchanged."""
    if _ENCODED_WORDS.fullmatch(value) is None:
        return value
    try:
        words = decode_header(value)
        if any(charset is not None and charset.lower() not in _CHARSETS for _, charset in words):
            return value
        decoded = "".join(
            part if isinstance(part, str) else part.decode(charset or "latin-1") for part, charset in words
        )
    except ValueError, LookupError, MessageError:
        return value
    return value if _CONTROL.search(decoded) else decoded


def encode_rfc2047(value: str) -> str:
    """Encode a value that is not printable ASCII as one RFC 2047 word, so that any HTTP client accepts it."""
    if _NON_PRINTABLE.search(value) is None:
        return value
    return f"=?UTF-8?B?{base64.b64encode(value.encode()).decode()}?="


def user_metadata_headers(metadata: Mapping[str, str]) -> Iterable[Header]:
    for name, value in metadata.items():
        sendable = value if value.isascii() and value.isprintable() else encode_rfc2047(value)
        yield USER_METADATA_PREFIX + name.encode(), sendable.encode("latin-1")


# ---------------------------------------------------------------- content headers


def content_headers(headers: Mapping[bytes, bytes]) -> ObjectHeaders:
    """Return the content headers to store. `aws-chunked` is removed, since it describes only the request's framing."""
    values: dict[str, str] = {}
    for name, attribute in _CONTENT_HEADERS:
        raw = headers.get(name)
        if raw is not None:
            values[attribute] = header_text(raw)
    if not values:
        return NO_HEADERS
    encoding = values.get("content_encoding")
    if encoding is not None and "aws-chunked" in encoding.lower():
        values["content_encoding"] = without_aws_chunked(encoding)
    redirect = values.get("website_redirect")
    if redirect is not None and not redirect.startswith(("/", "http://", "https://")):
        raise S3Error("InvalidRedirectLocation")
    return ObjectHeaders(**values)


def without_aws_chunked(encoding: str) -> str:
    codings = (coding.strip() for coding in encoding.split(","))
    return ",".join(coding for coding in codings if coding and coding.lower() != "aws-chunked")


@lru_cache(maxsize=1024)
def content_header_lines(headers: ObjectHeaders) -> tuple[Header, ...]:
    """Return the response headers for stored content headers. It is cached because most objects share a few sets."""
    if headers == NO_HEADERS:
        return DEFAULT_CONTENT_TYPE_LINES
    lines: list[Header] = []
    for name, attribute in _CONTENT_HEADERS:
        value: str = getattr(headers, attribute)
        if value:
            lines.append((name, safe_header_value(value)))
        elif name == b"content-type":
            lines.append(_DEFAULT_CONTENT_TYPE_HEADER)
    return tuple(lines)


def safe_header_value(value: str) -> bytes:
    """Encode a header value as UTF-8, removing control characters to prevent header injection."""
    return _CONTROL.sub("", value).encode()
