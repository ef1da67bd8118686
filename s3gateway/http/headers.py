"""Header values in S3's forms: dates, user metadata, version ids, content headers. Pure.

Shared by the handlers; knows no operation and no status.
"""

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

from dataplane.contracts import NO_HEADERS, NULL_VERSION, ObjectHeaders
from dataplane.errors import MetadataTooLarge
from s3gateway.http.errors import S3Error, invalid_argument
from s3gateway.http.request import S3Request, header_text

Header = tuple[bytes, bytes]

USER_METADATA_PREFIX: Final = b"x-amz-meta-"
_USER_METADATA_PREFIX_BYTES: Final = len(USER_METADATA_PREFIX)

EXTRACT_METADATA: Final = "snowball-auto-extract"
"""With the value `true` this is no metadata: it asks PutObject to unpack an archive."""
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
"""What S3 answers for an object that was stored without a type."""

_DEFAULT_CONTENT_TYPE_HEADER: Final = (b"content-type", DEFAULT_CONTENT_TYPE.encode())
DEFAULT_CONTENT_TYPE_LINES: Final = (_DEFAULT_CONTENT_TYPE_HEADER,)

_ENCODED_WORDS: Final = re.compile(
    r"=\?[A-Za-z0-9_-]+\?[bBqQ]\?[!->@-~]*\?=(?: +=\?[A-Za-z0-9_-]+\?[bBqQ]\?[!->@-~]*\?=)*"
)
_CHARSETS: Final = frozenset(
    ("utf-8", "utf8", "us-ascii", "ascii", "iso-8859-1", "latin-1", "latin1", "iso-8859-15", "windows-1252")
)
"""Of encoded words. Python knows others that run programs of their own (punycode) or make lone surrogates (utf-7)."""
_UNSENDABLE: Final = re.compile(r"[^\x20-\x7e]")
_CONTROL: Final = re.compile(r"[\x00-\x08\x0a-\x1f\x7f]")
_ISO_DATE: Final = re.compile(r"\d{4}-\d{2}-\d{2}T")


@lru_cache(maxsize=4096)
def _http_date_of(epoch_seconds: int) -> bytes:
    return formatdate(epoch_seconds, usegmt=True).encode()


def http_date(moment: datetime) -> bytes:
    """`Fri, 20 Nov 2026 07:00:00 GMT`; fractions of a second are cut off."""
    return _http_date_of(int(moment.timestamp()))


def iso_date(moment: datetime) -> str:
    """`2026-11-20T07:00:00.000Z`, as S3's documents have it."""
    utc = moment.astimezone(UTC)
    return f"{utc:%Y-%m-%dT%H:%M:%S}.{utc.microsecond // 1000:03d}Z"


@lru_cache(maxsize=4096)
def _iso_date_of(epoch_seconds: int) -> str:
    return f"{datetime.fromtimestamp(epoch_seconds, UTC):%Y-%m-%dT%H:%M:%S}.000Z"


def written_date(moment: datetime) -> str:
    """When something was written, as documents say it: to the second, like the Last-Modified of the same object."""
    return _iso_date_of(int(moment.timestamp()))


def parse_http_date(value: str) -> datetime | None:
    """An HTTP date (any of RFC 9110's forms) or an ISO 8601 one; None if it is neither."""
    try:
        moment = datetime.fromisoformat(value) if _ISO_DATE.match(value) else parsedate_to_datetime(value)
        return moment.replace(tzinfo=UTC) if moment.tzinfo is None else moment.astimezone(UTC)
    except (ValueError, TypeError, IndexError, OverflowError):
        return None


def version_header(version_id: str) -> bytes:
    return b"null" if version_id == NULL_VERSION else version_id.encode()


def version_text(version_id: str) -> str:
    return "null" if version_id == NULL_VERSION else version_id


def named_version(request: S3Request) -> str | None:
    """The version that the query names, as it is stored; None where it names none."""
    query = request.query
    return parse_version_id(query.get("versionId")) if "versionId" in query else None


def parse_version_id(value: str) -> str:
    """The stored id of what a client calls `null` or by its id; an empty one is refused as S3 does."""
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
    """The `x-amz-meta-*` headers, names without the prefix; RFC 2047 words are decoded as S3 does.

    The request to unpack an archive is never stored: a tool that copies the object would send it to another store.
    Raises `MetadataTooLarge` beyond `limit_bytes` of names and values in UTF-8, and InvalidArgument for a bad name.
    """
    found: dict[str, str] = {}
    for name, raw in headers.items():
        if name.startswith(USER_METADATA_PREFIX):
            value = header_text(raw)
            found[_metadata_name(name)] = decode_words(value) if "=?" in value else value
    if EXTRACT_METADATA in found and found[EXTRACT_METADATA].strip().lower() == "true":
        del found[EXTRACT_METADATA]
    size = len("".join((*found, *found.values())).encode())
    if size > limit_bytes:
        raise MetadataTooLarge(size, limit_bytes)
    return found


@lru_cache(maxsize=512)
def _metadata_name(header: bytes) -> str:
    """Without the prefix. Objects of one kind share their names."""
    if _TOKEN.fullmatch(header) is None:  # Forms, archives and query strings can carry any name.
        name = header_text(header)[:256]
        raise invalid_argument(name, "", f"The metadata name {name!r} is not a valid name of an HTTP header.")
    return header_text(header[_USER_METADATA_PREFIX_BYTES:])


def decode_words(value: str) -> str:
    """Decodes a value that is nothing but RFC 2047 encoded words; any other, and a broken one, stays as it is."""
    if _ENCODED_WORDS.fullmatch(value) is None:
        return value
    try:
        words = decode_header(value)
        if any(charset is not None and charset.lower() not in _CHARSETS for _, charset in words):
            return value
        decoded = "".join(
            part if isinstance(part, str) else part.decode(charset or "latin-1") for part, charset in words
        )
    except (ValueError, LookupError, MessageError):
        return value
    return value if _CONTROL.search(decoded) else decoded


def encode_words(value: str) -> str:
    """A value that is not printable ASCII becomes one RFC 2047 word, so that any HTTP client can take it."""
    if _UNSENDABLE.search(value) is None:
        return value
    return f"=?UTF-8?B?{base64.b64encode(value.encode()).decode()}?="


def user_metadata_headers(metadata: Mapping[str, str]) -> Iterable[Header]:
    for name, value in metadata.items():
        sendable = value if value.isascii() and value.isprintable() else encode_words(value)
        yield USER_METADATA_PREFIX + name.encode(), sendable.encode("latin-1")


# ---------------------------------------------------------------- content headers


def content_headers(headers: Mapping[bytes, bytes]) -> ObjectHeaders:
    """The content headers that S3 keeps; `aws-chunked` is framing and no encoding of the object."""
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
    kept = (coding.strip() for coding in encoding.split(","))
    return ",".join(coding for coding in kept if coding and coding.lower() != "aws-chunked")


@lru_cache(maxsize=1024)
def content_header_lines(headers: ObjectHeaders) -> tuple[Header, ...]:
    """What a GET sends for the stored content headers; most objects of a store share a few."""
    if headers == NO_HEADERS:
        return DEFAULT_CONTENT_TYPE_LINES
    lines: list[Header] = []
    for name, attribute in _CONTENT_HEADERS:
        value: str = getattr(headers, attribute)
        if value:
            lines.append((name, sendable(value)))
        elif name == b"content-type":
            lines.append(_DEFAULT_CONTENT_TYPE_HEADER)
    return tuple(lines)


def sendable(value: str) -> bytes:
    """As header bytes: UTF-8 as it came, control characters taken out (no header can be smuggled in)."""
    return _CONTROL.sub("", value).encode()
