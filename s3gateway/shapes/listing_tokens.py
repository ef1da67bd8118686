"""Encodes the opaque, versioned continuation tokens of paginated listings.

A token holds the position of the next page and the kind of listing. It has no secret or server state, so it works
across restarts and nodes. Forging one only selects a different starting key.
"""

from __future__ import annotations

import base64
import zlib
from typing import Final

from dataplane.errors import InvalidContinuationToken
from dataplane.runtime.url_safe_base64 import decode_url_safe

_VERSION: Final = b"1"
_MAX_TOKEN_CHARACTERS: Final = 4096
"""The maximum length of a token. A 1,024-byte key produces about 1,400 characters."""

OBJECTS: Final = b"o"
BUCKETS: Final = b"b"
DOCUMENTS: Final = b"d"


def encode_token(kind: bytes, after: str) -> str:
    """Encode a token that resumes after a key, name or common prefix. `kind` is `OBJECTS`, `BUCKETS` or `DOCUMENTS`."""
    body = _VERSION + kind + after.encode()
    return base64.urlsafe_b64encode(zlib.crc32(body).to_bytes(4, "big") + body).decode().rstrip("=")


def decode_token(kind: bytes, token: str) -> str:
    """Return the position in a token. Raises `InvalidContinuationToken` if it is malformed or of another kind."""
    if not token or len(token) > _MAX_TOKEN_CHARACTERS:
        raise InvalidContinuationToken
    try:
        raw = decode_url_safe(token)
        after = raw[6:].decode()
    except ValueError:
        raise InvalidContinuationToken from None
    if raw[4:6] != _VERSION + kind or "\x00" in after or zlib.crc32(raw[4:]).to_bytes(4, "big") != raw[:4]:
        raise InvalidContinuationToken
    return after
