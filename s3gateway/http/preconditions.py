"""Parses If-* headers and evaluates the preconditions of reads.

Write preconditions are only parsed here, and are evaluated by the committing transaction. The precedence follows both
RFC 9110, section 13, and the GetObject reference.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import datetime
from typing import Final

from dataplane.contracts.objects import NO_CONDITIONS, ReadConditions, WriteConditions
from dataplane.errors import NotModified, PreconditionFailed
from s3gateway.http.errors import S3Error, invalid_argument, not_implemented
from s3gateway.http.headers import parse_http_date
from s3gateway.http.request import header_text

_ETAG: Final = re.compile(r'(?:W/)?(?:"([^"]*)"|([^\s",]+))')
_GAP: Final = re.compile(r"[\s,]*")
_SPACE: Final = re.compile(r"\s*")
_MAX_ETAGS: Final = 64
"""The maximum number of ETags parsed from one header. Clients send one, and caches send a few."""

_MAX_SIZE: Final = 2**63 - 1
"""The value to which size conditions are clamped. It matches no object, and the database can still compare it."""

IF_MATCH: Final = b"if-match"
IF_NONE_MATCH: Final = b"if-none-match"
IF_MODIFIED_SINCE: Final = b"if-modified-since"
IF_UNMODIFIED_SINCE: Final = b"if-unmodified-since"
COPY_SOURCE_PREFIX: Final = b"x-amz-copy-source-"
RENAME_SOURCE_PREFIX: Final = b"x-amz-rename-source-"
"""The prefix of the four If-* headers when they apply to the source of a rename."""


def parse_etags(value: str) -> tuple[str, ...]:
    """Parse a list such as `"a", W/"b", c` or `*` into at most 64 unquoted ETags, skipping malformed items.

    The list is scanned manually, because a single regular expression takes quadratic time on some values.
    """
    if value.strip() == "*":
        return ("*",)
    found: list[str] = []
    position = _skip(_GAP, value, 0)
    while position < len(value) and len(found) < _MAX_ETAGS:
        match = _ETAG.match(value, position)
        if match is not None:
            position = _skip(_SPACE, value, match.end())
            if value[position : position + 1] in (",", ""):
                found.append(match[1] if match[1] is not None else match[2])
        comma = value.find(",", position)
        if comma < 0:
            break
        position = _skip(_GAP, value, comma)
    return tuple(found)


def _skip(pattern: re.Pattern[str], value: str, position: int) -> int:
    """Return the position after a match of `pattern`, which may be empty."""
    match = pattern.match(value, position)
    return position if match is None else match.end()


def read_conditions(headers: Mapping[bytes, bytes], prefix: bytes = b"") -> ReadConditions | None:
    """Parse the preconditions of a read, or return None if there are none.

    With a `prefix`, parse those on the source of a copy or rename. As HTTP requires, an invalid date is ignored.
    """
    match, none_match = headers.get(prefix + IF_MATCH), headers.get(prefix + IF_NONE_MATCH)
    modified, unmodified = headers.get(prefix + IF_MODIFIED_SINCE), headers.get(prefix + IF_UNMODIFIED_SINCE)
    if match is None and none_match is None and modified is None and unmodified is None:
        return None
    return ReadConditions(
        if_match=None if match is None else parse_etags(header_text(match)),
        if_none_match=None if none_match is None else parse_etags(header_text(none_match)),
        if_modified_since=None if modified is None else parse_http_date(header_text(modified)),
        if_unmodified_since=None if unmodified is None else parse_http_date(header_text(unmodified)),
    )


def check_read(conditions: ReadConditions, *, etag: str, last_modified: datetime, now: datetime) -> None:
    """Evaluate the preconditions of a read. Raises `PreconditionFailed` (412) or `NotModified` (304)."""
    changed_at = last_modified.replace(microsecond=0)
    if conditions.if_match is not None:
        if not _matches(conditions.if_match, etag):
            raise PreconditionFailed("If-Match")
    elif conditions.if_unmodified_since is not None and changed_at > conditions.if_unmodified_since:
        raise PreconditionFailed("If-Unmodified-Since")
    if conditions.if_none_match is not None:
        if _matches(conditions.if_none_match, etag):
            raise NotModified(etag, last_modified.timestamp())
        return
    since = conditions.if_modified_since
    # A future date is ignored (RFC 9110 13.1.3). Otherwise, a client with a fast clock would miss changes.
    if since is not None and since <= now and changed_at <= since:
        raise NotModified(etag, last_modified.timestamp())


def check_source(
    conditions: ReadConditions, prefix: bytes, *, etag: str, last_modified: datetime, now: datetime
) -> None:
    """Evaluate the preconditions on a copy or rename source. Any failure raises `PreconditionFailed`, never a 304."""
    try:
        check_read(conditions, etag=etag, last_modified=last_modified, now=now)
    except PreconditionFailed as error:
        raise PreconditionFailed(f"{prefix.decode()}{error.condition}") from None
    except NotModified:
        name = "If-None-Match" if conditions.if_none_match is not None else "If-Modified-Since"
        raise PreconditionFailed(f"{prefix.decode()}{name}") from None


def write_conditions(headers: Mapping[bytes, bytes]) -> WriteConditions:
    """Parse If-Match and If-None-Match for PutObject, CopyObject and CompleteMultipartUpload.

    AWS supports `If-None-Match: *` and `If-Match` with one ETag. Anvil also supports `If-Match: *` and `If-None-Match`
    with one ETag, with their HTTP meaning.
    """
    match, none_match = headers.get(IF_MATCH), headers.get(IF_NONE_MATCH)
    if match is None and none_match is None:
        return NO_CONDITIONS
    unwanted = None if none_match is None else _one_etag("If-None-Match", header_text(none_match))
    return WriteConditions(
        if_match=None if match is None else _one_etag("If-Match", header_text(match)),
        if_none_match=unwanted == "*",
        if_none_match_etag=None if unwanted == "*" else unwanted,
    )


def _one_etag(name: str, value: str) -> str:
    etags = parse_etags(value)
    if len(etags) != 1:
        found = f"{value[:100]!r} has {len(etags)} valid ETags" if value.strip() else "is empty"
        advice = f"The value {found}. Send one ETag, or omit the header."
        raise not_implemented(f"{name} with a value other than * or one ETag", advice)
    return etags[0]


def delete_conditions(headers: Mapping[bytes, bytes]) -> WriteConditions:
    """Parse If-Match, x-amz-if-match-last-modified-time and x-amz-if-match-size for DeleteObject."""
    match, modified = headers.get(IF_MATCH), headers.get(b"x-amz-if-match-last-modified-time")
    size = headers.get(b"x-amz-if-match-size")
    if match is None and modified is None and size is None:
        return NO_CONDITIONS
    return WriteConditions(
        if_match=None if match is None else parse_one_etag(header_text(match)),
        if_match_last_modified=None if modified is None else parse_condition_date(header_text(modified)),
        if_match_size=None if size is None else parse_condition_size(header_text(size)),
    )


def parse_one_etag(value: str) -> str:
    """Return a single ETag or `*` without quotes. Any other value is returned unchanged and matches nothing."""
    etags = parse_etags(value)
    return etags[0] if len(etags) == 1 else value


def parse_condition_date(value: str) -> datetime:
    moment = parse_http_date(value)
    if moment is None:
        raise _invalid_condition("x-amz-if-match-last-modified-time", value, "is not a date")
    return moment


def parse_condition_size(value: str) -> int:
    if not (value.isascii() and value.isdecimal() and len(value) <= 20):
        raise _invalid_condition("x-amz-if-match-size", value, "is not a size in bytes")
    return min(int(value), _MAX_SIZE)


def _matches(wanted: tuple[str, ...], etag: str) -> bool:
    return etag in wanted or wanted == ("*",)


def _invalid_condition(name: str, value: str, reason: str) -> S3Error:
    return invalid_argument(name, value, f"{name} {reason}.")
