"""Percent-encodes and decodes strings according to S3's rules.

The unreserved characters are `A-Z a-z 0-9 - . _ ~`. All others become %XX with uppercase digits. In a query, `+` means
a space.
"""

from __future__ import annotations

import re
from urllib.parse import quote, quote_from_bytes, unquote_to_bytes

from s3gateway.http.errors import S3Error

_BROKEN_ESCAPE = re.compile(rb"%(?![0-9A-Fa-f]{2})")


def decode(raw: bytes) -> str:
    """Decode percent-encoded bytes to text. Raises `InvalidURI` for a malformed escape or invalid UTF-8."""
    if b"%" in raw:
        if _BROKEN_ESCAPE.search(raw) is not None:
            raise S3Error("InvalidURI")
        raw = unquote_to_bytes(raw)
    try:
        return raw.decode()
    except UnicodeDecodeError:
        raise S3Error("InvalidURI") from None


def decode_query_component(raw: bytes) -> str:
    return decode(raw.replace(b"+", b" ") if b"+" in raw else raw)


def encode(text: str) -> str:
    """Percent-encode a query name or value. Use `encode_path` to preserve `/`, as `encoding-type=url` requires."""
    return quote(text, safe="-._~")


def encode_path(text: str) -> str:
    return quote(text, safe="/-._~")


def canonical_path(raw: bytes) -> bytes:
    """Re-encode a path according to S3's rules, however the client encoded it."""
    return quote_from_bytes(unquote_to_bytes(raw), safe="/-._~").encode()


def canonical_component(raw: bytes) -> bytes:
    return quote_from_bytes(unquote_to_bytes(raw.replace(b"+", b" ")), safe="-._~").encode()
