"""Converts the pax records of a tar entry, in minio-go's format, to headers for the entry's object.

Records are part of the request body, so a proxy cannot filter them. They may therefore describe the object, but never
the request's address, transport, signature or operation.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from functools import lru_cache
from typing import Final

from s3gateway.http.errors import invalid_argument, not_implemented

_RECORD_PREFIX: Final = "minio.metadata."
_VERSION_RECORD: Final = "minio.versionId"
_OBJECT_HEADERS: Final = frozenset(
    b"""
    cache-control content-disposition content-encoding content-language content-md5 content-type expires
    if-match if-none-match
    x-amz-acl x-amz-storage-class x-amz-tagging x-amz-website-redirect-location x-amz-write-offset-bytes
    """.split()
)
_OBJECT_HEADER_PREFIXES: Final = (
    b"x-amz-meta-",
    b"x-amz-checksum-",
    b"x-amz-grant-",
    b"x-amz-object-lock-",
    b"x-amz-server-side-encryption",
)
_CONTROL: Final = re.compile(rb"[\x00-\x08\x0a-\x1f\x7f]")


def entry_headers(records: Mapping[str, str]) -> dict[bytes, bytes]:
    """Return the headers that describe the entry's object. Other records are ignored, as unknown headers are."""
    if records.get(_VERSION_RECORD):
        raise not_implemented(f"{_VERSION_RECORD} in an archive")
    found = {name: value.encode().strip(b" \t") for record, value in records.items() if (name := _header_of(record))}
    if _CONTROL.search(b"".join((*found, *found.values()))):
        name, value = next(pair for pair in found.items() if _CONTROL.search(b"".join(pair)))
        raise invalid_argument(name.decode()[:256], value.decode()[:256], "A header cannot hold control characters.")
    return found


@lru_cache(maxsize=512)
def _header_of(record: str) -> bytes:
    """Return the header that a record sets, or b"". The entries of an archive usually repeat the same names."""
    name = record[len(_RECORD_PREFIX) :].lower().encode() if record.startswith(_RECORD_PREFIX) else b""
    return name if name in _OBJECT_HEADERS or name.startswith(_OBJECT_HEADER_PREFIXES) else b""
