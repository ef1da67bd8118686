"""Header values: dates, metadata, tags, conditions, checksums, ranges. What is taken in can be given out again."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Callable
from datetime import UTC, datetime

from dataplane.contracts.checksums import ChecksumType
from dataplane.errors import InvalidRange, MetadataTooLarge
from s3gateway.auth.claims import http_date_to_amz
from s3gateway.body.checksums import declared_checksum, parse_content_md5, parse_object_checksum, upload_checksum
from s3gateway.http.errors import S3Error
from s3gateway.http.headers import (
    content_header_lines,
    content_headers,
    http_date,
    iso_date,
    parse_http_date,
    user_metadata,
    user_metadata_headers,
)
from s3gateway.http.preconditions import check_read, delete_conditions, parse_etags, read_conditions, write_conditions
from s3gateway.http.ranges import parse_copy_range, parse_range
from s3gateway.http.request import header_text
from s3gateway.shapes.acl import parse_grant_headers
from s3gateway.shapes.attributes import parse_attribute_names
from s3gateway.shapes.tagging import parse_tag_header, parse_tagging, tagging_document
from s3gateway.xml.reader import parse
from tests.fuzz.source import Source
from tests.fuzz.target import Target

NOW = datetime(2026, 11, 20, 7, 0, tzinfo=UTC)
LIMIT = 2048
_CONTROL = re.compile(r"[\x00-\x1f\x7f]")
"""Encoded for the reply, and not decoded again where a client sends it back as it came."""


def _check_lines(lines: list[tuple[bytes, bytes]]) -> None:
    for _, value in lines:
        assert not set(value) & {0, 10, 13}, f"{value!r} would add a line to a reply"


def _date(value: bytes) -> None:
    moment = parse_http_date(header_text(value))
    if moment is not None:
        assert moment.utcoffset() == UTC.utcoffset(None)
        iso_date(moment)
        again = parse_http_date(http_date(moment).decode())
        assert moment.year < 1000 or again == moment.replace(microsecond=0)
    http_date_to_amz(header_text(value))


def _metadata(value: bytes) -> None:
    try:
        found = user_metadata({b"x-amz-meta-a": value}, LIMIT)
        with contextlib.suppress(S3Error):  # The name is not that of a header.
            found = user_metadata({b"x-amz-meta-" + value[:20].lower(): b"1"}, LIMIT) | found
    except MetadataTooLarge:
        return
    for name, text in found.items():
        assert not name or (name.isascii() and name.isprintable() and " " not in name)
        assert len(name.encode()) + len(text.encode()) <= LIMIT
    lines = list(user_metadata_headers({"a": found["a"]}))
    _check_lines(lines)
    if not _CONTROL.search(found["a"]):
        assert user_metadata(dict(lines), 1 << 20)["a"] in (found["a"], found["a"].strip())


def _content(value: bytes) -> None:
    names = (b"content-type", b"content-encoding", b"cache-control", b"expires", b"x-amz-website-redirect-location")
    for name in names:
        try:
            stored = content_headers({name: value})
        except S3Error as error:
            assert error.code == "InvalidRedirectLocation", error
        else:
            _check_lines(list(content_header_lines(stored)))


def _tags(value: bytes) -> None:
    try:
        tags = parse_tag_header(value)
    except S3Error as error:
        assert error.code in ("InvalidTag", "InvalidArgument"), error
        return
    assert len(tags) <= 10
    assert parse_tagging(parse(tagging_document(tags))) == tags


def _conditions(value: bytes) -> None:
    assert len(parse_etags(header_text(value))) <= 64
    for names in ((b"if-match",), (b"if-none-match",), (b"if-match", b"if-modified-since"), (b"if-unmodified-since",)):
        conditions = read_conditions(dict.fromkeys(names, value))
        assert conditions is not None
        try:
            check_read(conditions, etag="abc", last_modified=NOW, now=NOW)
        except Exception as error:
            assert type(error).__name__ in ("PreconditionFailed", "NotModified"), error
    for read in (
        lambda: write_conditions({b"if-match": value}),
        lambda: write_conditions({b"if-none-match": value}),
        lambda: delete_conditions({b"x-amz-if-match-last-modified-time": value}),
        lambda: delete_conditions({b"x-amz-if-match-size": value, b"if-match": value}),
    ):
        try:
            read()
        except S3Error as error:
            assert error.code in ("NotImplemented", "InvalidArgument"), error


def _checksums(value: bytes) -> None:
    text = header_text(value)
    name, _, rest = text.partition(":")
    for read in (
        lambda: declared_checksum({f"x-amz-checksum-{name}": rest}),
        lambda: declared_checksum({}, trailer_header=name, sdk_algorithm=rest),
        lambda: parse_content_md5(text),
        lambda: upload_checksum(name, rest),
        lambda: parse_object_checksum(f"x-amz-checksum-{name}", rest, ChecksumType.COMPOSITE),
        lambda: parse_attribute_names(text),
        lambda: parse_grant_headers({b"x-amz-grant-read": value}),
    ):
        try:
            read()
        except S3Error as error:
            refusals = ("InvalidRequest", "BadDigest", "InvalidDigest", "InvalidArgument", "MalformedACLError")
            assert error.code in refusals, error


KINDS: tuple[Callable[[bytes], None], ...] = (_date, _metadata, _content, _tags, _conditions, _checksums)


def run_header(data: bytes) -> None:
    """`which, value`."""
    source = Source(data)
    source.choose(KINDS)(source.rest())


def run_range(data: bytes) -> None:
    """`size, value` of Range and x-amz-copy-source-range."""
    source = Source(data)
    size = source.integer(source.byte() % 6)
    header = header_text(source.rest())
    try:
        interval = parse_range(header, size)
    except InvalidRange as error:
        assert error.actual_size_bytes == size
        interval = None
    if interval is not None:
        start, stop = interval
        assert 0 <= start < stop <= size
        assert parse_range(f"bytes={start}-{stop - 1}", size) == interval
    try:
        start, stop = parse_copy_range(header, size)
    except S3Error as error:
        assert error.code == "InvalidArgument", error
    else:
        assert 0 <= start < stop <= size
        assert header == f"bytes={header[6:].partition('-')[0]}-{header.rpartition('-')[2]}"


def _header_seeds() -> list[bytes]:
    return [
        b"\x00Fri, 20 Nov 2026 07:00:00 GMT",
        b"\x002026-11-20T07:00:00.000Z",
        b"\x00Friday, 20-Nov-26 07:00:00 GMT",
        b"\x01plain",
        b"\x01=?UTF-8?B?w6R0w6g=?= =?iso-8859-1?Q?=E4?=",
        b"\x02/redirect",
        b"\x02aws-chunked, gzip",
        b"\x03a=1&b=%20x&c",
        b'\x04"abc", W/"def" , ghi',
        b"\x04*",
        b"\x04" + b"12345678901234567890",
        b"\x05crc32:DUoRhQ==",
        b"\x05sha256:FULL_OBJECT",
        b"\x051B2M2Y8AsgTpgAmY7PhCfg==",
    ]


TARGETS = (
    Target(
        "header",
        run_header,
        _header_seeds,
        (b"=?utf-8?q?", b"?=", b"GMT", b"-0000", b"+2359", b"W/", b"9999-12-31T", b"0001-01-01T", b"utf-7", b"Z"),
    ),
    Target(
        "range",
        run_range,
        lambda: [
            b"\x01\x64bytes=0-9",
            b"\x01\x64bytes=-5",
            b"\x02\x01\x00bytes=5-",
            b"\x00bytes=0-0",
            b"\x01\x09bytes=9-",
        ],
        (b"bytes=", b"-", b"18446744073709551615", b",0-1"),
    ),
)
